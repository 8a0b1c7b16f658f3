/** Prometheus metrics of sources. In a cluster, only the member that reads a source reports it. */

import { Gauge, type Registry } from 'prom-client'
import type { SourceView } from '#actors/contract/system.ts'
import type { Clock } from '#actors/ports/clock.ts'

export class SourceMetrics {
  readonly #sources: { view(): SourceView | undefined; readonly clock: Clock }[] = []

  constructor(registry: Registry) {
    const gauge = (
      name: string,
      help: string,
      read: (view: SourceView, now: number) => number | undefined,
    ): void => {
      const collect = (): void => {
        metric.reset()
        for (const source of this.#sources) {
          const view = source.view()
          const value = view && read(view, source.clock.now())
          if (view !== undefined && value !== undefined) metric.set({ source: view.name }, value)
        }
      }
      const metric = new Gauge({ name, help, labelNames: ['source'], registers: [registry], collect })
    }
    gauge(
      'perdure_source_lag_messages',
      'Messages of the stream that have not taken effect yet',
      ({ lag }) => lag,
    )
    gauge(
      'perdure_source_lag_seconds',
      'Age of the oldest message that is being delivered',
      ({ oldestAt }, now) => Math.max(0, now - (oldestAt ?? now)) / 1000,
    )
    gauge(
      'perdure_source_stalled',
      'Whether the source keeps failing, or waits for an operator',
      ({ problem }) => Number(problem !== undefined),
    )
    gauge(
      'perdure_source_missed_messages',
      'Messages that were removed from the stream unread, at most, since the source began',
      ({ missed }) => missed,
    )
  }

  /** @param view undefined while another member reads the source */
  add(view: () => SourceView | undefined, clock: Clock): void {
    this.#sources.push({ view, clock })
  }
}
