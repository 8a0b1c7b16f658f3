/** Delays reads and commands until the earlier subscriptions to their actor are established, since they may travel on different connections. */

import type { PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { Sequencer } from '#actors/util/sequencer.ts'
import { nothing } from '#runtime/core/handle/wait.ts'

interface Waiter {
  readonly since: number
  reject(error: unknown): void
}

export class Barrier {
  readonly #actors = new Sequencer()
  readonly #waiters = new Map<Address, Set<Waiter>>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Delays later calls until `opening` has ended. */
  closeUntil(address: Address, opening: Promise<unknown>): void {
    this.#actors.hold(address, opening)
  }

  isClosed(address: Address): boolean {
    return this.#actors.has(address)
  }

  /** Resolves once everything that began before this call is established. @throws what `failOverdue` is given */
  async passed(address: Address): Promise<void> {
    if (!this.isClosed(address)) return
    const { turn, leave } = this.#actors.enter(address)
    const waiters = this.#waiters.getOrInsert(address, new Set())
    const waiter: Waiter = { since: this.#clock.elapsed(), reject: nothing }
    waiters.add(waiter)
    try {
      await new Promise((resolve, reject) => {
        waiter.reject = reject
        void turn?.then(resolve)
      })
    } finally {
      leave()
      waiters.delete(waiter)
      if (waiters.size === 0) this.#waiters.delete(address)
    }
  }

  /** Like `passed`, but waits for as long as it takes. */
  async established(address: Address): Promise<void> {
    await this.#actors.passed(address)
  }

  /** Fails the calls that have waited for at least `waitMs`. Call it while the runtime is still away. */
  failOverdue(address: Address, waitMs: number, error: PerdureError): void {
    const now = this.#clock.elapsed()
    for (const { since, reject } of this.#waiters.get(address) ?? []) if (now - since >= waitMs) reject(error)
  }
}
