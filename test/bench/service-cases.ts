/** The cases of `against` that run the order service. Each measures for `--seconds`, after a warm-up. */
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { BenchOptions } from './bench.ts'
import type { Figures } from './loads/cases.ts'
import { measureOrdinaryDay } from './ordinary-day.ts'
import { RunningSetup, SETUPS } from './service-setup.ts'
import { Latencies } from './statistics.ts'

/** Lets the work that follows a start or the last order end, before a process counts as idle. */
const REST_MS = 8_000
/** The interval that Prometheus' example configuration has. */
const SCRAPE_MS = 15_000

interface ServiceCase {
  readonly setup: string
  readonly warmUpOrders: number
  measure(running: RunningSetup, seconds: number): Promise<Figures>
}

export const SERVICE_CASES: Readonly<Record<string, ServiceCase>> = {
  // At two orders a second, a longer warm-up hardly lowers the CPU time.
  'ordinary-day': { setup: 'ordinary-day', warmUpOrders: 500, measure: measureOrdinaryDay },
  'idle-member': { setup: 'member', warmUpOrders: 10, measure: measureIdle },
  'idle-scraped': { setup: 'embedded', warmUpOrders: 10, measure: measureScraped },
  'service-verdict': { setup: 'embedded', warmUpOrders: 6_000, measure: measureVerdicts },
  'service-verdict-webhooks': { setup: 'ordinary-day', warmUpOrders: 6_000, measure: measureVerdicts },
}

export async function measureServiceCase(name: string, options: BenchOptions): Promise<Figures> {
  const { setup, warmUpOrders, measure } = SERVICE_CASES[name]!
  await using running = new RunningSetup(SETUPS[setup]!)
  await running.start(options)
  await running.placeAtFullLoad(Math.ceil(warmUpOrders * (options.scale ?? 1)), 1)
  return await measure(running, options.seconds)
}

async function measureVerdicts(running: RunningSetup, seconds: number): Promise<Figures> {
  await delay(REST_MS)
  const latencies = new Latencies()
  for (const ms of await running.placeAtRate(50, seconds)) latencies.note(ms)
  return { p50Ms: latencies.percentile(50), p99Ms: latencies.percentile(99) }
}

async function measureScraped(running: RunningSetup, seconds: number): Promise<Figures> {
  const service = running.services[0]!
  await service.metrics()
  const scraping = setInterval(() => service.metrics(), SCRAPE_MS)
  try {
    return await measureIdle(running, seconds)
  } finally {
    clearInterval(scraping)
  }
}

async function measureIdle({ services, nats }: RunningSetup, seconds: number): Promise<Figures> {
  const pid = services[0]!.pid!
  const serverPid = nats?.servers[0]?.pid
  const read = () => ({
    cpuMsPerSecond: cpuMsOf(pid),
    wakeUpsPerSecond: wakeUpsOf(pid),
    ...(serverPid !== undefined && { natsCpuMsPerSecond: cpuMsOf(serverPid) }),
  })
  await delay(REST_MS)
  const before: Figures = read()
  await delay(1_000 * seconds)
  return Object.fromEntries(
    Object.entries(read()).map(([name, now]) => [name, (now - before[name]!) / seconds]),
  )
}

/** The CPU time of a process's present threads. Linux counts it in nanoseconds here, and in 10 ms elsewhere. */
function cpuMsOf(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`)
  const times = threads.map(id =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'), 10),
  )
  return times.reduce((sum, ns) => sum + ns) / 1e6
}

/** How often the main thread has gone to sleep. */
function wakeUpsOf(pid: number): number {
  return Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1])
}
