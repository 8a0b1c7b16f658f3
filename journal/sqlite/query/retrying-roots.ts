/**
 * Finds the roots that have a retrying activity anywhere in their tree, from the table of problems. A root's own row
 * would not do: it shows only the root's own attempts, and only while they wait.
 */

import { type Address, rootOf } from '#actors/model/address.ts'
import type { AddressPage, AddressSource } from './address-source.ts'

export interface RetryingRoots {
  /** The retrying roots that are known from the memtables. */
  readonly recent: ReadonlySet<Address>
  has(root: Address): boolean
  /** Roots and children from the tables, in order. Some may be out of date. */
  membersAfter(after: Address, limit: number): Address[]
}

/**
 * Adds the roots that may be retrying to the pages of a source. It merges two ordered sources, `source` and the members
 * of the retrying problems, so each page ends where the first of the two ends. The result serves a single walk.
 */
export function withRetrying(source: AddressSource, retrying: RetryingRoots): AddressSource {
  let page: AddressPage | undefined
  return function* (after, limit) {
    // If the last result ended before the end of `page`, the rest of `page` is used before a new one is read.
    if (page === undefined || page.end === after) page = yield* source(after, limit)
    const members = retrying.membersAfter(after, limit)
    // The lower of the two ends. It is undefined if neither source has more.
    const [end] = [page.end ?? [], members[limit - 1] ?? []].flat().sort()
    const all = new Set([...page.addresses, ...members.map(rootOf), ...passedRoots(end ?? '')])
    yield
    return {
      addresses: [...all].filter(address => address > after && address <= (end ?? address)).sort(),
      end,
    }
  }
}

/**
 * Returns the possible roots that sort at or before an address, while their children may sort after it. For example,
 * `order/a` precedes `order/a-1`, but `order/a/pay` follows it. A page that ends at `order/a-1` must still offer
 * `order/a`.
 */
function passedRoots(address: Address): Address[] {
  // `[!-/]` is the range of characters that sort at or before '/'. Each prefix that one of them follows may be a root.
  return [...`${address}/`.matchAll(/[!-/]/g)].map(({ index }) => address.slice(0, index))
}
