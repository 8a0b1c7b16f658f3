/** Warns once for each type that the events of its children reach no consumer group. */

import { isBuiltIn, parentOf, typeOf } from '#actors/model/address.ts'
import { warnOnce } from '#actors/options/option-names.ts'
import type { CommitListener, ShardOptions } from '#runtime/core/engine/index.ts'
import { hasGroups } from './unread-events.ts'

/** While there is no group, the journal is searched for one at most this often. */
const RECHECK_MS = 60_000

export function childEventWarning({ journal, clock, logger, member }: ShardOptions): CommitListener {
  const nextCheckAt = new Map<string, number>()
  return {
    committed({ published }) {
      for (const { address, event } of published) {
        if (parentOf(address) === undefined || isBuiltIn(address)) continue
        const type = typeOf(address)
        if (clock.elapsed() < (nextCheckAt.get(type) ?? 0)) continue
        // In a cluster the groups may be in other shards.
        const mayHaveGroups = member !== undefined || hasGroups(journal)
        nextCheckAt.set(type, mayHaveGroups ? Number.POSITIVE_INFINITY : clock.elapsed() + RECHECK_MS)
        if (!mayHaveGroups) continue
        const message = `the events of a child of '${type}' reach no consumer group: if a group needs them, emit them from the root, or run the child with starts()`
        warnOnce(message, message, { actor: address, event: event.type }, logger)
      }
    },
  }
}
