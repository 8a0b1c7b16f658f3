/**
 * Lets stopped code run with a late result only as far as it needs that result for an `undo`.
 *
 * A stopped saga gets the result of its running call, since the `undo` for that call may be on the next line. But any
 * other statement there must not run. Suppose a saga has `yield* confirm(); isBooked = true`, and loses a `race` during
 * `confirm`. The saga is refunded, so the code around it would ship an unpaid order.
 *
 * Only running the code shows whether an `undo` follows, and a generator cannot be taken back. So there are two tries:
 * 1. The code gets the result, and runs up to its next step or its end. If a branch within the saga returns, the code
 *    that waits for that branch runs on too. The scheduler then throws an `Overrun`.
 * 2. workflow-logic.ts discards the body, restores it by a replay, and repeats the entry with a halt.
 * 3. With that halt, the code goes no further than to the last `undo` that it has reached in step 1. Without such an
 *    `undo`, it does not get the result. The entry records the halt, so a replay needs only this second try.
 */

export class Overrun extends Error {
  /** The number of compensations that the run had added at the end of the first try. */
  readonly undosAdded: number

  constructor(undosAdded: number) {
    super('stopped code has run on with a late result')
    this.undosAdded = undosAdded
  }
}
