/**
 * Looks up a root actor, or its retrying and suspended children, in the journal's lists, for operations such as a
 * retry.
 */

import { type Address, idOf } from '#actors/model/address.ts'
import type { Journal, ListedActor, ListFilter, TimeSliced } from '#actors/ports/journal.ts'

interface Scanner {
  readonly journal: Journal
  scan<Result>(slices: TimeSliced<Result>): Promise<Result>
}

const PAGE_CHILDREN = 100

export async function listedRoot(address: Address, service: Scanner): Promise<ListedActor | undefined> {
  const { type, key: prefix } = idOf(address)
  // A list selects keys only by their prefix. If the actor exists, it is the first with its key as the prefix.
  const [first] = await service.scan(
    service.journal.listing({ type, prefix, roots: true, withChildren: true, withTimes: true, limit: 1 }),
  )
  return first?.address === address ? first : undefined
}

/** Children at any depth that are suspended, or have an attempt that waits after a failure. */
export async function childrenToRetry(address: Address, service: Scanner): Promise<Address[]> {
  const retrying = await childrenWith({ retrying: true }, address, service)
  return [...new Set([...retrying, ...(await suspendedChildren(address, service))])]
}

export async function suspendedChildren(address: Address, service: Scanner): Promise<Address[]> {
  const stopped = await childrenWith({ quarantined: true }, address, service)
  return stopped.filter(child => isSuspendedAt(child, service))
}

export function isSuspendedAt(address: Address, { journal }: Scanner): boolean {
  return journal.read(address)?.record.quarantine?.suspension !== undefined
}

async function childrenWith(filter: ListFilter, address: Address, service: Scanner): Promise<Address[]> {
  const { type, key: prefix } = idOf(address)
  const below = `${address}/`
  const found: Address[] = []
  // The list goes on with other actors whose keys have this prefix. So the first page has a single row, which shows
  // whether there is any such child.
  for (let limit = 1; ; limit = PAGE_CHILDREN) {
    const query = { type, prefix, ...filter, after: found.at(-1) ?? below, limit }
    const page = await service.scan(service.journal.listing(query))
    const children = page.map(actor => actor.address).filter(child => child.startsWith(below))
    found.push(...children)
    if (children.length < limit) return found
  }
}
