/**
 * Tells retention which published events the consumer groups of an embedded runtime still need. Groups of a cluster do
 * not read journals.
 */
import { joined } from '../../../actors/codec/split-bytes.js'
import type { Address } from '../../../actors/model/address.js'
import { isRootOfType, parseOffset, SKIPPED_MAX } from '../../../actors/ports/event-log.js'
import type { Journal } from '../../../actors/ports/journal.js'
import type { Bindings } from '../../engine/step/bindings.js'
import { GROUP_TYPE, type GroupSource, type GroupState, isWanted, oldestPending } from './group-actor.js'

const GROUPS_AT_ONCE = 100

/** By actor type, the position from which entries must be kept. Types that no group reads are absent. */
export function firstUnread(deps: {
  readonly journal: Journal
  readonly bindings: Bindings
}): ReadonlyMap<string, number> {
  const { journal, bindings } = deps
  const positions = new Map<string, number>()
  if (journal.logPosition !== undefined) return positions
  for (const address of groupsIn(journal, 'active')) {
    const { record } = journal.read(address)!
    const { logic } = bindings.of(record)
    const state = logic.snapshot(logic.decode(joined(record.state))).context as GroupState
    if (state.source === undefined) continue
    const oldest = oldestPending(state)
    const unread = oldest ? parseOffset(oldest.offset)[0] : nextWanted(journal, state.source, state.offset)
    // Restored entries cannot be compared with the positions of events, so all are kept until the group has passed them.
    const first = unread <= (journal.rebuiltUpTo ?? 0) ? 0 : unread
    positions.set(state.source.type, Math.min(first, positions.get(state.source.type) ?? first))
  }
  return positions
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

/** Consumers store their progress over unwanted entries only now and then, so these are skipped here, up to a bound. */
function nextWanted(journal: Journal, source: GroupSource, offset: string): number {
  const [from] = parseOffset(offset)
  for (const { last, published } of journal.published(Math.max(0, from - 1))) {
    for (const { position, address, event } of published)
      if (position >= from && isRootOfType(address, source.type) && isWanted(source, event.type))
        return position
    if (last - from > 2 * SKIPPED_MAX) return last + 1
  }
  return journal.position + 1
}

export function hasGroups(journal: Journal): boolean {
  return journal.list({ type: GROUP_TYPE, limit: 1 }).length > 0
}
