/**
 * Tells the consumer groups of a copied journal that it was restored. Its positions are used again, so what a consumer in another process
 * has read of the original must not count: the group would pass over the new events at those positions.
 */
import type { Address } from '../../actors/model/address.js'
import type { Command } from '../../actors/model/command.js'
import { hasEarlierSchema, openJournal } from '../../journal/index.js'
import { NO_MOVE } from '../features/consumer-groups/group-actor.js'
import { groupsIn } from '../features/consumer-groups/unread-events.js'
import { commitOffline } from '../shard/offline-operations.js'
import { mintCommandId } from '../util/command-id.js'
import type { RebuildDeps } from './rebuild.js'

export async function markGroupsRestored(
  path: string,
  { holder, clock, limits }: RebuildDeps,
): Promise<void> {
  const marks = groupsAt(path).map((target): Command => {
    const commandId = mintCommandId()
    return { kind: 'message', commandId, target, event: { ...NO_MOVE, restore: commandId }, unheard: true }
  })
  if (marks.length === 0) return
  const journal = openJournal({ path, holder })
  try {
    await commitOffline({ pending: [...marks, ...journal.pending()] }, { journal, clock, limits })
  } finally {
    journal.close()
  }
}

function groupsAt(path: string): Address[] {
  // Writing would migrate it, and the release that made it must still be able to run it.
  if (hasEarlierSchema(path)) return []
  const journal = openJournal({ path, readOnly: true })
  try {
    return journal.logPosition === undefined ? [...groupsIn(journal, 'active')] : []
  } finally {
    journal.close()
  }
}
