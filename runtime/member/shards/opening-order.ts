/**
 * Schedules the opening of journals. Opening one blocks the thread that also steps commands, so only one is opened in each round of the
 * event loop, and none while a shard is being taken over.
 */
import type { Clock } from '../../../actors/ports/clock.js'

export class OpeningOrder {
  readonly #clock: Clock
  readonly #urgent = new Set<Promise<unknown>>()
  #last = Promise.resolve()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when the caller may open a journal. */
  turn(): Promise<void> {
    this.#last = this.#last
      .then(() => Promise.allSettled(this.#urgent))
      .then(() => new Promise(resolve => this.#clock.soon(resolve)))
    return this.#last
  }

  /** Opens no journals until the work is done. */
  before<T>(work: Promise<T>): Promise<T> {
    const done = work.finally(() => this.#urgent.delete(done))
    this.#urgent.add(done)
    return done
  }

  /** Resolves when nobody waits to open a journal. */
  async over(): Promise<void> {
    for (let seen: unknown; seen !== this.#last; await seen) seen = this.#last
  }
}
