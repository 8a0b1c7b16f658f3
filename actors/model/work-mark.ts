/** How a record notes the work of a machine that an edit or an import has kept from beginning. */

/** An `invoke` or `after` of an active state that is not running (machines/statechart/migration/work-marks.ts). */
export interface WorkMark {
  readonly kind: 'invoke' | 'after'
  readonly id: string
  /** The path of its state, as JSON. */
  readonly state: string
  /** What it is recognized by in another state. */
  readonly name: string
  /** Only `unbegun` work may be begun. `removed` work had ended when an edit removed it, and `unclear` work may be such work that has come back. */
  readonly status: 'unbegun' | 'removed' | 'unclear'
}
