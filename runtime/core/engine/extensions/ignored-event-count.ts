/** Counts, for `doctor`, the events that commit/ignored-events.ts has reported since this process owns the shard. */

import type { IgnoredEarlyEvents } from '#actors/contract/system.js'
import type { Extension } from '../commit/extension.js'
import type { OpenCommit } from '../commit/open-commit.js'

export class IgnoredEvents implements Extension {
  early: IgnoredEarlyEvents | undefined

  dispatch({ ignoredEarly }: OpenCommit): void {
    if (ignoredEarly !== undefined)
      this.early = { ...ignoredEarly, count: ignoredEarly.count + (this.early?.count ?? 0) }
  }
}
