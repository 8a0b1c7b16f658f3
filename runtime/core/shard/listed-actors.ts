/** What operations look up about one actor and its children in the journal's lists. */

import { type Address, idOf } from '../../../actors/model/address.js'
import type { Journal, ListedActor, TimeSliced } from '../../../actors/ports/journal.js'

interface Scanner {
  readonly journal: Journal
  scan<Result>(slices: TimeSliced<Result>): Promise<Result>
}

const PAGE_CHILDREN = 100

export async function listedRoot(address: Address, service: Scanner): Promise<ListedActor | undefined> {
  const { type, key: prefix } = idOf(address)
  const [first] = await service.scan(
    service.journal.listing({ type, prefix, roots: true, withChildren: true, withTimes: true, limit: 1 }),
  )
  return first?.address === address ? first : undefined
}

/** Children at any depth with an attempt that waits after a failure. */
export async function retryingChildren(address: Address, service: Scanner): Promise<Address[]> {
  const { type, key: prefix } = idOf(address)
  const below = `${address}/`
  const found: Address[] = []
  for (let limit = 1; ; limit = PAGE_CHILDREN) {
    const query = { type, prefix, retrying: true, after: found.at(-1) ?? below, limit }
    const page = await service.scan(service.journal.listing(query))
    const children = page.map(actor => actor.address).filter(child => child.startsWith(below))
    found.push(...children)
    if (children.length < limit) return found
  }
}
