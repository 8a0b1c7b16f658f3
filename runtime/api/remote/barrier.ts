/**
 * Delays calls about an actor until earlier ones have got far enough, since they may travel on different connections: reads and commands
 * until a subscription is established, and commands until a read has its response.
 */

import type { PerdureError } from '../../../actors/errors/errors.js'
import type { Address } from '../../../actors/model/address.js'
import type { Clock } from '../../../actors/ports/clock.js'
import { nothing } from '../../core/handle/wait.js'

interface Waiter {
  readonly since: number
  reject(error: unknown): void
}

export class Barrier {
  readonly #open = new Map<Address, Set<Promise<void>>>()
  readonly #waiters = new Map<Address, Set<Waiter>>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Delays later calls until `opening` has settled. */
  closeUntil(address: Address, opening: Promise<unknown>): void {
    const openings = this.#open.get(address) ?? new Set()
    this.#open.set(address, openings)
    const done = () => {
      openings.delete(over)
      if (openings.size === 0 && this.#open.get(address) === openings) this.#open.delete(address)
    }
    const over: Promise<void> = opening.then(done, done)
    openings.add(over)
  }

  isClosed(address: Address): boolean {
    return this.#open.has(address)
  }

  /** Resolves once everything that began before this call is established. @throws what `failOverdue` is given */
  async passed(address: Address): Promise<void> {
    const openings = this.#open.get(address)
    if (openings === undefined) return
    const waiters = this.#waiters.get(address) ?? new Set()
    this.#waiters.set(address, waiters)
    const waiter: Waiter = { since: this.#clock.elapsed(), reject: nothing }
    waiters.add(waiter)
    try {
      await new Promise((resolve, reject) => {
        waiter.reject = reject
        void Promise.all(openings).then(resolve)
      })
    } finally {
      waiters.delete(waiter)
      if (waiters.size === 0) this.#waiters.delete(address)
    }
  }

  /** Like `passed`, but waits for as long as it takes. */
  async established(address: Address): Promise<void> {
    await Promise.all(this.#open.get(address) ?? [])
  }

  /** Fails the calls that have waited that long, since the runtime is still away. */
  failOverdue(address: Address, waitMs: number, error: PerdureError): void {
    const now = this.#clock.elapsed()
    for (const { since, reject } of this.#waiters.get(address) ?? []) if (now - since >= waitMs) reject(error)
  }
}
