/** The roots in whose trees an activity is retrying, as problems count them. An actor's own row only knows its own waiting attempts. */

import { type Address, rootOf } from '#actors/model/address.js'
import type { AddressPage, AddressSource } from './address-source.js'

export interface RetryingRoots {
  /** Those that are not in the tables yet. */
  readonly recent: ReadonlySet<Address>
  has(root: Address): boolean
  /** Roots and children from the tables, in order. Some may be out of date. */
  membersAfter(after: Address, limit: number): Address[]
}

/** Adds the roots that may be retrying to the pages of a source. */
export function withRetrying(source: AddressSource, retrying: RetryingRoots): AddressSource {
  let page: AddressPage | undefined
  return function* (after, limit) {
    if (page === undefined || page.end === after) page = yield* source(after, limit)
    const members = retrying.membersAfter(after, limit)
    const [end] = [page.end ?? [], members[limit - 1] ?? []].flat().sort()
    const all = new Set([...page.addresses, ...members.map(rootOf), ...passedRoots(end ?? '')])
    yield
    return {
      addresses: [...all].filter(address => address > after && address <= (end ?? address)).sort(),
      end,
    }
  }
}

/** Roots up to an address whose children come after it: `order/a` precedes `order/a-1`, but `order/a/pay` follows it. */
function passedRoots(address: Address): Address[] {
  return [...`${address}/`.matchAll(/[!-/]/g)].map(({ index }) => address.slice(0, index))
}
