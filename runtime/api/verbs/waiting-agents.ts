/**
 * Makes lists and counts by the tag `waiting` include the workflows whose child agents wait for a person. Lists have
 * only root actors, so the workflow stands for those agents. Each page costs time for every waiting agent.
 *
 * While a workflow's child agent waits for a person, `list` and `count` also find the parent workflow by the tag
 * `waiting`. A batch that selects actors by that tag does not act on the parent workflow.
 */

import { joined } from '#actors/codec/split-bytes.ts'
import { type Address, idOf, rootOf } from '#actors/model/address.ts'
import { type GroupCount, GroupCounts } from '#actors/model/group-counts.ts'
import { isAmong, orderOf } from '#actors/model/list.ts'
import type { Journal, ListedActor, ListFilter, ListQuery, TimeSliced } from '#actors/ports/journal.ts'
import { valuesOf } from '#actors/util/one-or-more.ts'
import { groupsOf } from '#journal/index.ts'
import { readerOf } from '#machines/index.ts'

const WAITING = 'waiting'
/** A waiting agent has this tag too, unlike a machine that its author has tagged `waiting`. */
const OF_AGENT = 'TOOL_APPROVAL'
const PAGE_AGENTS = 500

export function* listingWithAgents(query: ListQuery, journal: Journal): TimeSliced<readonly ListedActor[]> {
  const page = yield* journal.listing(query)
  if (!asksForWaiting(query)) return page
  const { after, limit, order, orderBy, ...filter } = query
  const all = [...page, ...(yield* workflowsAbove(filter, journal))]
  const sorted = orderOf({ order, orderBy }, after || undefined)
  if (sorted !== undefined) return sorted.page(all, limit)
  const later = all.filter(({ address }) => address > (after ?? ''))
  return later.sort((a, b) => (a.address < b.address ? -1 : 1)).slice(0, limit)
}

export function* countingWithAgents(
  filter: ListFilter,
  journal: Journal,
  upTo = Number.POSITIVE_INFINITY,
): TimeSliced<number> {
  const count = yield* journal.counting(filter, upTo)
  return asksForWaiting(filter)
    ? Math.min(upTo, count + (yield* workflowsAbove(filter, journal)).length)
    : count
}

export function* countingByWithAgents(
  filter: ListFilter,
  groupBy: string,
  groupsMax: number,
  journal: Journal,
): TimeSliced<readonly GroupCount[]> {
  const groups = new GroupCounts(groupsMax)
  for (const { value, count } of yield* journal.countingBy(filter, groupBy, groupsMax))
    groups.add([value], count)
  if (asksForWaiting(filter))
    for (const actor of yield* workflowsAbove(filter, journal)) groups.add(groupsOf(actor, groupBy, filter))
  return groups.list()
}

function asksForWaiting({ tag }: ListFilter): boolean {
  return valuesOf(tag).includes(WAITING)
}

/**
 * The workflows that lack the query's tags, meet the other conditions, and have a waiting agent. A machine's tags are
 * its author's alone.
 */
function* workflowsAbove({ tag, ...filter }: ListFilter, journal: Journal): TimeSliced<ListedActor[]> {
  const found: ListedActor[] = []
  for (const root of yield* rootsOfWaitingChildren(filter, journal)) {
    const { type, key } = idOf(root)
    // Listing with the root's key as the prefix tests it against the other conditions. If it matches, it comes first.
    const [actor] = yield* journal.listing({ ...filter, type, prefix: key, limit: 1 })
    const state =
      actor?.address === root &&
      !actor.tags.some(own => isAmong(tag, own)) &&
      journal.read(root)?.record.state
    // The state of a workflow has a reader, and that of a machine has none.
    if (state && readerOf(joined(state)) !== undefined)
      found.push({ ...actor, tags: [...actor.tags, WAITING] })
    yield
  }
  return found
}

function* rootsOfWaitingChildren({ type, prefix }: ListFilter, journal: Journal): TimeSliced<Set<Address>> {
  const roots = new Set<Address>()
  for (let after: Address | undefined = ''; after !== undefined;) {
    const page: readonly ListedActor[] = yield* journal.listing({
      type,
      prefix,
      status: 'active',
      tag: OF_AGENT,
      after,
      limit: PAGE_AGENTS,
    })
    for (const { address, tags } of page)
      if (tags.includes(WAITING) && rootOf(address) !== address) roots.add(rootOf(address))
    // A page that is not full has no such item, which ends the loop.
    after = page[PAGE_AGENTS - 1]?.address
  }
  return roots
}
