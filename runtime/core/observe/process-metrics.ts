/** Prometheus metrics of the process: memory, garbage collection, and the lag of the event loop. */

import { monitorEventLoopDelay } from 'node:perf_hooks'
import { collectDefaultMetrics, Gauge, Registry } from 'prom-client'

/**
 * The lag is how late a timer with this interval fires. prom-client's own timer would wake an idle process 100 times a
 * second. Node's `samplePerIteration` needs no timer, but reports the sleep after a new connection as lag.
 */
const LAG_SAMPLE_MS = 1_000

let processRegistry: Registry | undefined

/** The listeners of these metrics cannot be removed, so all runtimes of a process share them. */
export function processMetrics(): Registry {
  if (processRegistry === undefined) {
    processRegistry = new Registry()
    // prom-client cannot leave a metric out, so its timer gets the longest possible interval.
    collectDefaultMetrics({ register: processRegistry, eventLoopMonitoringPrecision: 2 ** 31 - 1 })
    replaceLagStatistics(processRegistry)
  }
  return processRegistry
}

/** prom-client's statistics include the timer's interval, which is too long here to be ignored. */
function replaceLagStatistics(registry: Registry): void {
  const intervals = monitorEventLoopDelay({ resolution: LAG_SAMPLE_MS })
  intervals.enable()
  const lagOf = (intervalNs: number): number => Math.max(0, intervalNs - LAG_SAMPLE_MS * 1e6)
  const statistics = Object.entries({
    min: () => lagOf(intervals.min),
    max: () => lagOf(intervals.max),
    mean: () => lagOf(intervals.mean),
    stddev: () => intervals.stddev,
    p50: () => lagOf(intervals.percentile(50)),
    p90: () => lagOf(intervals.percentile(90)),
    p99: () => lagOf(intervals.percentile(99)),
  })
  const gauges = statistics.map(([statistic, readNs], index) => {
    const name = `nodejs_eventloop_lag_${statistic}_seconds`
    const help = `The ${statistic} of the event loop's lag since the last scrape, sampled once a second.`
    registry.removeSingleMetric(name)
    // The first gauge collects for all of them, since that empties the histogram.
    return {
      readNs,
      gauge: new Gauge({ name, help, registers: [registry], ...(index === 0 && { collect }) }),
    }
  })
  function collect(): void {
    // A scrape that comes before the next sample gets the previous values.
    if (intervals.count === 0) return
    for (const { gauge, readNs } of gauges) gauge.set(readNs() / 1e9)
    intervals.reset()
  }
}
