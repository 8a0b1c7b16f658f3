/** `/metrics`: those of the runtime, the service's counters, and the open cases. */
import type { Runtime } from 'perdure'
import { Gauge, Registry } from 'prom-client'
import { counters } from '../common/counters.ts'
import { readCaseQueue } from '../staff/case-queue.ts'

/** How long the metrics of the cases are cached. With many cases, each kind takes a query. */
const freshMs = 5_000
/**
 * A case's order is named in a label only from this age on, since each value of a label is a new series in Prometheus.
 */
const namedFromSeconds = 3_600

export function metricsOf(runtime: Runtime): () => Promise<string> {
  let cases = { at: 0, text: Promise.resolve('') }
  return async () => {
    // While a shard is away, the runtime's metrics matter most, so they do not wait for the cases or fail with them.
    if (Math.abs(Date.now() - cases.at) > freshMs) {
      const late = new Promise<string>(resolve => setTimeout(resolve, freshMs / 2, '').unref())
      cases = { at: Date.now(), text: Promise.race([caseMetrics(runtime).catch(() => ''), late]) }
    }
    return [await runtime.metrics(), await counters.metrics(), await cases.text].join('\n')
  }
}

async function caseMetrics(runtime: Runtime): Promise<string> {
  const registry = new Registry()
  const gauge = (name: string, help: string, labelNames: string[]) =>
    new Gauge({ name, help, labelNames, registers: [registry] })
  const open = gauge('orders_open_cases', 'Cases that wait for the staff.', ['kind'])
  const waited = gauge('orders_oldest_case_seconds', 'How long the oldest case has waited.', [
    'kind',
    'order',
  ])
  const { counts, findOldest } = await readCaseQueue(runtime)
  for (const [kind, count] of counts) open.set({ kind }, count)
  const oldest = await Promise.all([...counts].map(([kind, count]) => (count > 0 ? findOldest(1, kind) : [])))
  for (const { kind, orderId, since } of oldest.flat()) {
    const seconds = Math.max(0, Math.round((Date.now() - since) / 1000))
    // Prometheus treats an empty label as no label.
    waited.set({ kind, order: seconds < namedFromSeconds ? '' : orderId }, seconds)
  }
  return await registry.metrics()
}
