/** Decides when an actor with `keep` gets a further snapshot, and how far its history may therefore exceed `keep`. */

import type { Behavior } from '#actors/model/definition.ts'
import { entriesApart, periodOf } from '#actors/model/keep.ts'
import { type ActorRecord, ITEM_BYTES, itemCount } from '#actors/model/record.ts'
import { SNAPSHOT_BYTES_PER_ENTRY } from '../actor-instance.ts'

export type Keep = NonNullable<Behavior['keep']>

const SLACK_MS_MIN = 3_600_000

/** @param before the actor's record before the step */
export function isSnapshotDueForKeep(
  record: ActorRecord,
  before: ActorRecord | undefined,
  keep: Keep,
): boolean {
  if (record.seq % intervalOf(record, keep) === 0) return true
  if (keep.ms === undefined || before === undefined || record.seq <= (keep.entries ?? 1)) return false
  return periodOf(record.at, keep.ms) > periodOf(before.at, keep.ms)
}

/**
 * The slack that the manual states: entries may stay `ms` longer than `keep` says, and a history may have that many
 * `entries` that are older still. Both are twice the distance between snapshots, since a snapshot is taken at the end
 * of its commit.
 */
export function slackOf(record: ActorRecord, keep: Keep): Required<Keep> {
  return { entries: 2 * intervalOf(record, keep), ms: Math.max(SLACK_MS_MIN, (keep.ms ?? 0) / 4) }
}

/** The entries between two snapshots. A snapshot is written in full, so the interval doubles as the record grows. */
function intervalOf(record: ActorRecord, keep: Keep): number {
  const bytes = record.state.length + itemCount(record) * ITEM_BYTES.least
  let every = entriesApart(keep.entries)
  while (every * SNAPSHOT_BYTES_PER_ENTRY < bytes) every *= 2
  return every
}
