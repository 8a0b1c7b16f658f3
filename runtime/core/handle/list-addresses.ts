/**
 * Selects actors by fixed points in time, through the verb `list`. That verb takes ages instead, which the owner counts
 * from its own clock when the request arrives. So this module asks for a longer period than needed, and then leaves out
 * the actors that are beyond the bounds.
 */

import type { ListedView } from '#actors/contract/views.ts'
import type { Address } from '#actors/model/address.ts'
import type { ListFilter } from '#actors/ports/journal.ts'
import { defined } from '#actors/util/defined.ts'
import type { ActorService } from './service.ts'

/** How long a request is expected to take. A slower one is repeated for a longer period. */
const FIRST_DELAY_MS = 1_000

export async function listAddresses(
  { api, clock, limits: { clockSkewMsMax } }: Pick<ActorService, 'api' | 'clock' | 'limits'>,
  filter: ListFilter,
  after: Address | undefined,
  limit: number,
): Promise<Address[]> {
  const { roots: _, idleSince, startedFrom, startedUntil, ...same } = filter
  const found: Address[] = []
  // With any `after`, a state is not refused as unknown, which it may be once a batch has moved its last actor on.
  for (let last: Address | undefined = after ?? '', delayMsMax = FIRST_DELAY_MS; found.length < limit;) {
    const now = clock.now()
    const age = (at: number | undefined, marginMs: number) =>
      at === undefined ? undefined : Math.max(0, Math.round(now - at + marginMs))
    const ages = defined({
      idleMs: age(idleSince, -clockSkewMsMax),
      olderThanMs: age(startedUntil, -clockSkewMsMax),
      newerThanMs: age(startedFrom, clockSkewMsMax + delayMsMax),
    })
    const page: readonly ListedView[] = await api.list({ ...same, ...ages, after: last, limit })
    const tookMs = clock.now() - now
    // If the request took longer than its margin, the oldest matches may be missing, so the same page is read again.
    if (startedFrom !== undefined && tookMs > delayMsMax) delayMsMax = 2 * tookMs
    else if (page.length === 0) break
    else {
      for (const actor of page) if (isWithin(filter, actor)) found.push(actor.id)
      last = page.at(-1)?.id
    }
  }
  return found.slice(0, limit)
}

function isWithin(filter: ListFilter, { at, startedAt }: ListedView): boolean {
  const { idleSince = at, startedFrom, startedUntil } = filter
  if (at > idleSince) return false
  return (
    startedAt === undefined ||
    (startedAt >= (startedFrom ?? startedAt) && startedAt <= (startedUntil ?? startedAt))
  )
}
