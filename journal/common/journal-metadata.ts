/**
 * Metadata that a journal keeps beside entries and records: its position in the cluster's log, the consumed offsets of
 * the shard's inboxes, and lost attempts. Each field keeps its value until a commit replaces it.
 */
import type { Commit, InboxPosition, Loss } from '../../actors/model/commit.js'
import type { LogPosition } from '../../actors/ports/journal.js'

export interface JournalMetadata {
  readonly log: LogPosition | undefined
  readonly taken: readonly InboxPosition[]
  readonly losses: readonly Loss[]
}

/** For a journal that was never in a cluster and has no lost attempts. */
export const emptyMetadata: JournalMetadata = { log: undefined, taken: [], losses: [] }

/** The metadata after a commit. Returns `before` itself if the commit changes none of it. */
export function metadataAfter(
  before: JournalMetadata,
  { taken = [], losses }: Pick<Commit, 'taken' | 'losses'>,
  log: LogPosition | undefined,
): JournalMetadata {
  if (log === undefined && taken.length === 0 && losses === undefined) return before
  const moved = new Map(before.taken.map(one => [one.inbox, one]))
  for (const one of taken) moved.set(one.inbox, one)
  return { log: log ?? before.log, taken: [...moved.values()], losses: losses ?? before.losses }
}
