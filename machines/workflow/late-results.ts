/**
 * Keeps stopped code that has got a late result from ending as if it had not been stopped.
 *
 * A stopped saga gets the result of its running call, since the `undo` for that call may be on the next line. The code
 * then runs up to its next step, as it would have if the stop had come a moment later. But there may be no next step.
 * Suppose a saga ends with `yield* confirm(); isBooked = true`, and loses a `race` during `confirm`:
 * 1. The code gets the result, sets `isBooked`, and returns. The saga is refunded, so the variable would be wrong.
 * 2. A generator cannot be halted between two statements, nor taken back. So the scheduler throws an `Overrun`.
 * 3. workflow-logic.ts discards the body, restores it by a replay, and repeats the entry with a halt.
 * 4. With that halt, the code goes no further than to the last `undo` that it has reached in step 1. Without such an
 *    `undo`, it does not get the result. The entry records the halt, so a replay needs no second try.
 *
 * An error that the code throws after a late result is an overrun too, since it would turn the stop into a failure.
 */

export class Overrun extends Error {
  /** The number of compensations that the run had added when its code ended. */
  readonly undosAdded: number

  constructor(undosAdded: number) {
    super('stopped code has run to its end after a late result')
    this.undosAdded = undosAdded
  }
}
