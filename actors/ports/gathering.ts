/**
 * Lets concurrent callers finish their own preparations, and then go on together, so that they can share a costly step.
 */

import type { Clock } from './clock.ts'

/** A round ends without the missing callers if none of them arrives in this time. */
const STALL_MS = 5_000

interface Round {
  /** The preparations that the round still waits for. Later ones are not added, so a steady flow cannot prolong it. */
  readonly missing: Set<Promise<unknown>>
  readonly waiting: (() => void)[]
  cancelTimer?: () => void
}

export class Gathering {
  readonly #clock: Pick<Clock, 'after'>
  readonly #preparing = new Set<Promise<unknown>>()
  #round: Round | undefined

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  /** Settles like the preparation, once the others have ended too. A caller that is alone does not wait. */
  join<Result>(preparation: Promise<Result>): Promise<Result> {
    this.#preparing.add(preparation)
    return preparation.finally(() => new Promise<void>(resume => this.#arrive(preparation, resume)))
  }

  #arrive(preparation: Promise<unknown>, resume: () => void): void {
    // The first caller to arrive opens a round, which waits for all preparations that are running now. The caller's own
    // is added in case an earlier round has given up on it, and removed it from `#preparing`.
    const round: Round = this.#round ?? { missing: new Set(this.#preparing).add(preparation), waiting: [] }
    this.#round = round
    this.#preparing.delete(preparation)
    round.waiting.push(resume)
    // A caller that the round was not waiting for goes on with the others, but does not restart the timer.
    if (!round.missing.delete(preparation)) return
    round.cancelTimer?.()
    if (round.missing.size === 0) this.#end(round)
    else round.cancelTimer = this.#clock.after(STALL_MS, () => this.#end(round))
  }

  #end({ missing, waiting }: Round): void {
    // Forget the preparations that hang, so that they delay no further round.
    for (const preparation of missing) this.#preparing.delete(preparation)
    this.#round = undefined
    for (const resume of waiting) resume()
  }
}
