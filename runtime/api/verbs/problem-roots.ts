/** Lists the root actors that have a problem themselves, in a child, or in a dead letter. The cost grows with the members that are read. */

import { type Address, idOf, rootOf, typeOf } from '#actors/model/address.ts'
import { readMemberPosition } from '#actors/model/problem.ts'
import type { Journal, ListedActor, TimeSliced } from '#actors/ports/journal.ts'

const PAGE_MEMBERS = 100

/** Returns a page of the roots that have a problem and match the query, in the order of their addresses. */
export function* rootsWithProblem(
  problem: string,
  query: Parameters<Journal['listing']>[0],
  journal: Journal,
): TimeSliced<ListedActor[]> {
  const found: ListedActor[] = []
  for (let after = query.after ?? ''; ;) {
    const members = yield* journal.problemMembers({
      problem,
      after: readMemberPosition(after),
      limit: PAGE_MEMBERS,
    })
    const last = members.at(-1)?.address
    // All members of a problem have the same type. So if this one has another type than the query, none matches.
    if (last === undefined || typeOf(last) !== (query.type ?? typeOf(last))) return found
    const roots = new Set([
      ...members.map(({ address }) => rootOf(address)),
      ...(yield* passedRoots(problem, last, journal)),
    ])
    for (const root of [...roots].sort()) {
      const { type, key } = idOf(root)
      // `passedRoots` may repeat a root that an earlier page has covered.
      if (root <= after || !key.startsWith(query.prefix ?? '')) continue
      // Listing with the root's key as the prefix tests it against the other conditions. If it matches, it comes first.
      const [actor] = yield* journal.listing({ ...query, type, prefix: key, limit: 1 })
      if (actor?.address === root && found.push(actor) >= query.limit) return found
      yield
    }
    after = last
  }
}

/**
 * Returns the roots that sort before an address while their children with the problem sort after it. For example,
 * `order/a` precedes `order/a-1`, but `order/a/pay` follows it.
 */
function* passedRoots(problem: string, address: Address, journal: Journal): TimeSliced<Address[]> {
  const roots: Address[] = []
  // The characters from `!` to `.` sort before `/`. Such a root ends right before one of them in the address.
  for (const { index } of rootOf(address).matchAll(/[!-.]/g)) {
    const root = address.slice(0, index)
    const [child] = yield* journal.problemMembers({
      problem,
      after: readMemberPosition(`${root}/`),
      limit: 1,
    })
    if (child !== undefined && rootOf(child.address) === root) roots.push(root)
  }
  return roots
}
