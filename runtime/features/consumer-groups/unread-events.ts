/** Tells retention which published events the consumer groups still need. */
import { joined } from '#actors/codec/split-bytes.ts'
import type { Address } from '#actors/model/address.ts'
import { isRootOfType, parseOffset, SKIPPED_MAX, shardIn } from '#actors/ports/event-log.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { Bindings, FirstUnread } from '#runtime/core/engine/index.ts'
import { GROUP_TYPE, isWanted } from './group-actor.ts'
import { acknowledgedOffsets } from './group-offsets.ts'
import type { GroupSource, GroupState } from './group-state.ts'

const GROUPS_AT_ONCE = 100
/**
 * Bounds the search for a group's next event. A running consumer stores its progress after about `SKIPPED_MAX` unwanted
 * entries, so the bound covers those with a margin.
 */
const SEARCHED_ENTRIES_MAX = 2 * SKIPPED_MAX

export interface GroupProgress {
  readonly source: GroupSource
  /** In each log, up to where all events are acknowledged. */
  readonly offsets: readonly string[]
  readonly incarnation: number | undefined
}

interface Deps {
  readonly journal: Journal
  readonly bindings: Bindings
}

/** Returns the states of the active groups whose actors are in this journal. */
export function statesOfGroups({ journal, bindings }: Deps): GroupState[] {
  return [...groupsIn(journal, 'active')].map(address => {
    const { record } = journal.read(address)!
    const { logic } = bindings.of(record)
    return logic.snapshot(logic.decode(joined(record.state))).context as GroupState
  })
}

/** Returns the progress of the groups whose actors are in this journal. */
export function progressOfGroups(deps: Deps): GroupProgress[] {
  return statesOfGroups(deps).flatMap(state => {
    const { source, incarnation } = state
    return source === undefined ? [] : { source, offsets: acknowledgedOffsets(state), incarnation }
  })
}

/**
 * Returns for each type the first position that a group still needs. The journal must have all groups, as when
 * embedded.
 */
export function firstUnread(deps: Deps): FirstUnread {
  const end = deps.journal.position + 1
  const positions = new Map<string, number>()
  for (const group of progressOfGroups(deps)) {
    const { type } = group.source
    positions.set(type, Math.min(firstNeeded(deps.journal, group, undefined), positions.get(type) ?? end))
  }
  return type => positions.get(type) ?? end
}

/**
 * Returns the position from which a journal must keep entries for a group: 0 to keep all, and infinity if the group
 * does not read this journal.
 * @param shard undefined for an embedded runtime
 */
export function firstNeeded(
  journal: Journal,
  { source, offsets }: GroupProgress,
  shard: number | undefined,
): number {
  const offset = offsets.find(offset => shardIn(offset) === shard)
  if (offset === undefined) return Number.POSITIVE_INFINITY
  const unread = nextWanted(journal, source, offset)
  // Entries that a restore has moved here keep the positions of their former journals, which cannot be compared with
  // `unread`. So all entries are kept until the group has passed the restored ones.
  return unread <= (journal.rebuiltUpTo ?? 0) ? 0 : unread
}

export function* groupsIn(journal: Journal, status?: 'active'): Generator<Address> {
  let after: Address | undefined
  do {
    const page = journal.list({
      type: GROUP_TYPE,
      status,
      limit: GROUPS_AT_ONCE,
      ...(after && { after }),
    })
    yield* page.map(({ address }) => address)
    after = page[GROUPS_AT_ONCE - 1]?.address
  } while (after !== undefined)
}

/**
 * Returns the position of the next event that the group wants. Consumers store their progress over unwanted entries
 * only now and then, so those entries are skipped here, up to a bound.
 */
function nextWanted(journal: Journal, source: GroupSource, offset: string): number {
  // The offset `12.2` means that the group has read the first two events of the entry at position 12.
  const [from, read] = parseOffset(offset)
  // The journal began with a checkpoint, and lacks the entries at the group's offset. If that history is fetched later,
  // the same removals are applied to it, so all entries must be kept.
  if (Math.max(1, from) < journal.historyFrom) return 0
  for (const { last, published } of journal.published(Math.max(0, from - 1))) {
    let index = 0
    for (const { position, address, event } of published) {
      if (position < from || (position === from && ++index <= read)) continue
      if (isRootOfType(address, source.type) && isWanted(source, event.type)) return position
    }
    if (last - from > SEARCHED_ENTRIES_MAX) return last + 1
  }
  return journal.position + 1
}

export function hasGroups(journal: Journal): boolean {
  return journal.list({ type: GROUP_TYPE, limit: 1 }).length > 0
}
