/** Prometheus metrics about queued and limited activities, for the shards of this process. Without a queue its label is empty. */
import { Gauge, Histogram, type Registry } from 'prom-client'
import type { Backlog, QueuedActivity } from '../../engine/queues/messages.js'

export class QueueMetrics {
  readonly #waiting: Gauge
  readonly #running: Gauge
  readonly #oldest: Gauge
  readonly #wait: Histogram

  /** @param buckets in seconds */
  constructor(registry: Registry, buckets: number[]) {
    const metric = (name: string, help: string) => ({
      name,
      help,
      labelNames: ['queue', 'src'],
      registers: [registry],
    })
    this.#waiting = new Gauge(metric('perdure_queue_waiting', 'Attempts that wait for a worker or a limit'))
    this.#running = new Gauge(
      metric('perdure_queue_running', 'Attempts that have left the queue and not ended'),
    )
    this.#oldest = new Gauge(
      metric('perdure_queue_oldest_seconds', 'How long the first attempt in the queue has waited'),
    )
    this.#wait = new Histogram({
      ...metric('perdure_queue_wait_seconds', 'How long attempts waited until they began'),
      buckets,
    })
  }

  claimed(activity: QueuedActivity, waitedMs: number): void {
    this.#wait.observe(labelsOf(activity), waitedMs / 1000)
  }

  set(backlogs: readonly Backlog[]): void {
    for (const gauge of [this.#waiting, this.#running, this.#oldest]) gauge.reset()
    // The longest wait is set last.
    for (const { activity, waiting, running, waitedMs } of [...backlogs].sort(
      (a, b) => a.waitedMs - b.waitedMs,
    )) {
      const labels = labelsOf(activity)
      this.#waiting.inc(labels, waiting)
      this.#running.inc(labels, running)
      this.#oldest.set(labels, waitedMs / 1000)
    }
  }
}

function labelsOf({ queue = '', src }: QueuedActivity): Record<string, string> {
  return { queue, src }
}
