/**
 * The events that an actor has published, as its commits hold them. It runs no code of the actor.
 *
 * Invariants: in order and complete, from the oldest entry that is kept; a page reads a bounded number of entries, and lets other work run
 * in between.
 */

import { encodedLength } from '#actors/codec/codec.ts'
import type { Input } from '#actors/contract/contract.ts'
import type { PublishedPage, PublishedView } from '#actors/contract/views.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { nextTurn } from '#actors/ports/timers.ts'
import { assertHistoryAfter, lastRemovalOf } from './views.ts'

export interface PublishedDeps {
  /** The journal at this moment: it may be closed and opened again between two calls. */
  readonly journal: () => Journal
  readonly clock: Clock
  readonly limits: Limits
}

/**
 * Events published by the entries after `after`, each with the entry's `seq` and `at`; none for an actor that does not exist.
 * @throws HistoryBeforeCheckpointError
 */
export async function publishedPage(
  { address, after = 0, limit }: Input<'published'>,
  { journal, clock, limits }: PublishedDeps,
): Promise<PublishedPage> {
  const { pageRowsMax, pageBytesMax, readShareEntriesMax, readAheadBytesMax } = limits
  const eventsMax = Math.min(limit ?? pageRowsMax, pageRowsMax)
  assertHistoryAfter(address, after, journal())
  const events: PublishedView[] = []
  const firstSeq = journal().events(address, after, 1)[0]?.seq ?? 0
  // If the entries right after `after` were pruned, the page tells the reader where the kept history begins.
  const page = { events, ...(firstSeq > after + 1 && { firstSeq }), ...identityOf(address, journal()) }
  let bytes = 0
  for (let last = after; ;) {
    const entries = journal().events(address, last, readShareEntriesMax, readAheadBytesMax)
    if (entries.length === 0) return page
    for (const { seq, published } of entries) {
      // Entries were pruned while this page was being read. The page ends before the gap, so that the next page reports
      // the gap with `firstSeq`.
      if (last > after && seq > last + 1) return { ...page, next: last }
      last = seq
      for (const { at, position, event } of published) {
        events.push({ seq, at, position: entryPosition(address, seq, position, journal()), event })
        bytes += encodedLength(event)
      }
      if (events.length >= eventsMax || bytes >= pageBytesMax || seq - after >= pageRowsMax)
        return { ...page, next: seq }
    }
    await nextTurn(clock)
  }
}

/** Returns what a reader needs to tell the present actor from the deleted ones that have had its address. */
function identityOf(address: Address, journal: Journal): Pick<PublishedPage, 'since' | 'incarnation'> {
  const incarnation = journal.read(address)?.record.incarnation
  if (incarnation === undefined) return { since: journal.position + 1 }
  const [first] = journal.entries(address, 0, 1)
  if (first?.seq === 1) return { since: first.position, incarnation }
  // The beginning of the history is gone, and with `reopen` it may have had earlier runs than the oldest that is known.
  // Those runs belong to this actor if no actor of the type has been deleted since.
  const oldestRun = (first && journal.recordAt(address, first.seq - 1)?.incarnation) ?? incarnation
  return { since: Math.min(oldestRun, lastRemovalOf(address, journal) + 1), incarnation }
}

/** A restore gives events new positions, while their entries keep theirs. */
function entryPosition(address: Address, seq: number, eventPosition: number, journal: Journal): number {
  const isRestored = eventPosition <= (journal.rebuiltUpTo ?? 0)
  return isRestored ? journal.entries(address, seq - 1, 1)[0]!.position : eventPosition
}
