/** Selects actors: for lists and counts, and as the condition of a command. */
import type { Where } from './attributes.js'

export interface ListFilter {
  /** Leave out children. */
  readonly roots?: boolean
  readonly type?: string
  /** A state's path `a.b`; also matches states below it. */
  readonly state?: string
  readonly tag?: string
  readonly status?: 'active' | 'done' | 'error' | 'stopped'
  readonly version?: string
  /** Only quarantined actors, or only others. */
  readonly quarantined?: boolean
  /** Only actors with an activity that failed and will be retried, or only others. */
  readonly retrying?: boolean
  /** Last entry at or before that time, in ms since 1970. */
  readonly idleSince?: number
  readonly where?: Where
}
