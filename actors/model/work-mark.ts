/**
 * A machine begins the `invoke` and `after` of a state when it enters that state. If an edit of the machine adds such
 * work to a state that is active already, or an actor is imported from a snapshot of XState, the work does not begin.
 * The actor's record notes it with a mark.
 */

/** An `invoke` or `after` of an active state that is not running (machines/statechart/migration/work-marks.ts). */
export interface WorkMark {
  readonly kind: 'invoke' | 'after'
  readonly id: string
  /** The path of its state, as JSON. */
  readonly state: string
  /** The name by which the work is recognized if an edit moves it to another state. */
  readonly name: string
  /**
   * - `unbegun`: the work has never started. Only such work may be begun.
   * - `removed`: the work had already ended when an edit removed it.
   * - `unclear`: it may be removed work that a later edit has brought back.
   */
  readonly status: 'unbegun' | 'removed' | 'unclear'
}
