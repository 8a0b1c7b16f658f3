/**
 * Delays the start of attempts while a member's lease is overdue. Another member may own the shard then, but more often
 * the lease is renewed a little later.
 *
 * Invariant: once something waits, nothing begins before it.
 */

import type { ShardOptions } from '../ports/shard-options.ts'

type LeaseWaitOptions = Pick<ShardOptions, 'clock' | 'limits' | 'isStillOwned'>

export class LeaseWait {
  readonly #options: LeaseWaitOptions
  readonly #waiting = new Set<() => void>()
  #isClosed = false

  constructor(options: LeaseWaitOptions) {
    this.#options = options
  }

  /** Whether nothing may begin now. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0 || this.#options.isStillOwned?.() === false
  }

  /** Calls `resume` once the lease holds. */
  add(resume: () => void): void {
    if (this.#isClosed) return
    if (this.#waiting.size === 0) this.#checkLater()
    this.#waiting.add(resume)
  }

  /** Ends the wait without resuming anything. The shard's next owner begins those attempts. */
  close(): void {
    this.#isClosed = true
    this.#waiting.clear()
  }

  /** Polls for the renewal of the lease, since another thread renews it and sends no notice. */
  #checkLater(): void {
    const { clock, limits, isStillOwned } = this.#options
    clock.after(limits.clusterRetryMs, () => {
      if (this.#isClosed) return
      if (isStillOwned?.() === false) return this.#checkLater()
      const waiting = [...this.#waiting]
      this.#waiting.clear()
      for (const resume of waiting) resume()
    })
  }
}
