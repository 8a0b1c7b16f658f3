/**
 * Supports the groups that were stored before format 6, and the replay of their entries. In a cluster, the *older
 * consumers* of that time read the stream `EVENTS`, and knew nothing of actors that are behind.
 *
 * A consumer that finds such a group stores a *cut*: an offset in each shard's journal, after all that the group has
 * read. The group *drains* the stream of the events before the cut, and then continues in the journals.
 */
import { isAfter, isOfStream, type LoggedEvent, shardIn, startOfLog } from '#actors/ports/event-log.ts'
import type { GroupState, Sync } from './group-state.ts'

/** For how long after its last `SYNC` an older consumer counts as being at work. */
const AT_WORK_MS = 60_000

/** Whether an older consumer may be at work. A group without `legacy` has not noted yet who its consumers are. */
export function hasOlderConsumer({ legacy }: GroupState, now: number): boolean {
  return legacy === undefined || (legacy.syncedAt !== undefined && now < legacy.syncedAt + AT_WORK_MS)
}

/** A new group that begins at the end of the stream has passed all earlier events, so its cut must come after them. */
export function withStartInStream(state: GroupState, now: number): GroupState {
  const { offset } = state
  return isOfStream(offset) && offset !== startOfLog(offset) ? { ...state, legacy: { readAt: now } } : state
}

/** Whether the group can store a cut, and has none. */
export function lacksCut({ legacy, shards, offset }: GroupState): boolean {
  return legacy !== undefined && shards === undefined && isOfStream(offset)
}

/** Whether an event of the stream is left to the journals. */
export function isAfterCut({ shards }: GroupState, { entry }: Pick<LoggedEvent, 'entry'>): boolean {
  if (entry === undefined) return false
  const cut = shards?.[shardIn(entry) ?? -1]
  return cut !== undefined && !isAfter(cut, entry)
}

/** Whether the group reads only the stream, and may not have come to the events of that time. */
export function mayAwaitInStream({ shards, readAt, legacy }: GroupState, at: number): boolean {
  return shards === undefined && at > (readAt ?? legacy?.readAt ?? 0)
}

/**
 * Returns true for a new group that can still be given to the stream, in case its first consumer is an older one. A
 * group whose type is not exported has no offset in the stream.
 */
function mayReadStream({ syncedAt, offset }: GroupState): boolean {
  return syncedAt === undefined && isOfStream(offset)
}

/** Notes who has sent the `SYNC`, and stores its cut unless the group has read on meanwhile. */
export function withConsumer(state: GroupState, { ranges, read, cut }: Sync, now: number): GroupState {
  const { syncedAt } = state
  // A `SYNC` without `ranges` is that of an older consumer. If the group has no `legacy` yet and reads a single log,
  // its last `SYNC` is taken to be from an older consumer too.
  const legacy = {
    ...(state.legacy ??
      (syncedAt !== undefined && state.shards === undefined && { syncedAt, readAt: syncedAt })),
    ...(ranges === undefined && { syncedAt: now }),
    ...(read !== undefined && isOfStream(read.to) && { readAt: now }),
  }
  // If the very first consumer of a new group is an older one, the group drops its `shards` and reads the stream.
  const { shards: _, ...ofStream } = state
  if (ranges === undefined && mayReadStream(state)) return { ...ofStream, legacy }
  if (cut?.after !== state.offset || !lacksCut(state)) return { ...state, legacy }
  return { ...state, legacy, shards: cut.shards, incarnation: cut.incarnation, isDraining: true }
}

/** Ends the draining once the group has taken the last range of the stream. From then on it reads the journals. */
export function withDrainedStream(state: GroupState, { ranges = [] }: Sync): GroupState {
  if (!state.isDraining || !ranges.some(({ isLast, to }) => isLast && !isAfter(to, state.offset)))
    return state
  const { isDraining: _, readAt: __, ...drained } = state
  return drained
}
