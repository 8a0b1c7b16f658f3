/**
 * Tells a connection that is behind in reading from one whose server has stalled. Replies are late on both. But a
 * server answers a ping after everything that it has queued, so on a connection that is behind, other messages keep
 * arriving while a ping stays unanswered.
 */
import type { NatsConnection } from '@nats-io/transport-node'

interface Pingable {
  readonly nc: NatsConnection
  ping(): Promise<void>
}

export class Backlog {
  readonly #connection: Pingable
  #isPingOpen = false
  #bytesAtLastCheck = 0
  #hasReceivedBytes = false

  constructor(connection: Pingable) {
    this.#connection = connection
  }

  /** Whether the last check has found that queued messages are still arriving. */
  get isBeingRead(): boolean {
    return this.#isPingOpen && this.#hasReceivedBytes
  }

  /** Call this regularly while replies are late. The first call sends the ping, and later ones can find a backlog. */
  check(): void {
    const { inBytes } = this.#connection.nc.stats()
    this.#hasReceivedBytes = this.#isPingOpen && inBytes > this.#bytesAtLastCheck
    this.#bytesAtLastCheck = inBytes
    if (!this.#isPingOpen) void this.#ping()
  }

  async #ping(): Promise<void> {
    this.#isPingOpen = true
    await this.#connection.ping()
    this.#isPingOpen = false
  }
}
