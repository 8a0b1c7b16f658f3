/** How a record notes the work of a machine that an edit or an import has kept from beginning. */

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
