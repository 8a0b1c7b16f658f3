/** Prometheus metrics about the application's outbox. A runtime without an outbox has no series of them. */

import { Gauge, type Registry } from 'prom-client'

export interface OutboxLevels {
  readonly table: string
  readonly sincePollMs: number
  /** The latest that the database has reported. */
  readonly backlog: { readonly pending: number; readonly oldestMs: number } | undefined
}

export class OutboxMetrics {
  /** Set by the relay. Never rejects. */
  read: (() => Promise<OutboxLevels>) | undefined
  readonly #pending: Gauge
  readonly #oldest: Gauge
  readonly #pollAge: Gauge

  constructor(registry: Registry) {
    const gauge = (name: string, help: string) =>
      new Gauge({ name, help, labelNames: ['table'], registers: [registry] })
    this.#pending = gauge(
      'perdure_outbox_pending_rows',
      'Committed rows of the outbox that are not delivered',
    )
    this.#oldest = gauge('perdure_outbox_oldest_seconds', 'Age of the oldest undelivered row of the outbox')
    this.#pollAge = gauge(
      'perdure_outbox_poll_age_seconds',
      'Time since the last successful poll of the outbox; it also grows while another store delivers it',
    )
  }

  async refresh(): Promise<void> {
    if (this.read === undefined) return
    const { table, sincePollMs, backlog } = await this.read()
    this.#pollAge.set({ table }, sincePollMs / 1000)
    if (backlog === undefined) return
    this.#pending.set({ table }, backlog.pending)
    this.#oldest.set({ table }, backlog.oldestMs / 1000)
  }
}
