/**
 * The verb `mentions`: searches one page of a journal's data for texts. It uses no index and no definition, so no deploy
 * changes its result.
 */

import type { Input } from '#actors/contract/contract.ts'
import type { MentionHit, MentionPage } from '#actors/contract/mentions.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal, TimeSliced } from '#actors/ports/journal.ts'
import type { Scanned, StoredValue } from '#actors/ports/stored-data.ts'
import { defined } from '#actors/util/defined.ts'
import { TextFinder } from './text-finder.ts'

/** A time slice ends after this many values. A row counts as some values, since it had to be read. */
const SLICE_VALUES = 2_000
const VALUES_PER_ROW = 20
/** Traffic adds rows, which the search must outpace. So a slice also reads some rows for each entry of the last pause. */
const ROWS_PER_NEW_ENTRY = 4
const SLICE_ROWS_MAX = 2_000
/** A page ends after this time, so that its reply comes in time, or with this many hits and unread rows. */
const PAGE_MS = 250
const PAGE_FINDINGS = 1_000

/**
 * @param acceptedFrom in a cluster, the position from which an operator has accepted the shard's history as whole
 * @throws InvalidEventError
 */
export function* mentionsIn(
  { texts, after }: Input<'mentions'>,
  { journal, clock }: { readonly journal: Journal; readonly clock: Clock },
  acceptedFrom = 1,
): TimeSliced<MentionPage> {
  const page = yield* searchPage(journal.storedData(after), texts, clock, () => journal.position)
  const { historyFrom, rebuiltUpTo = 0, logPosition } = journal
  if (historyFrom === 1) return page
  const loss = `the history before position ${historyFrom}`
  // An operator who restores a backup is told what it lacks, and an embedded runtime can never get that history.
  const wasRestoredSo = rebuiltUpTo > 0 && logPosition === undefined
  if (historyFrom <= acceptedFrom || wasRestoredSo) return { ...page, acceptedLosses: [loss] }
  return { ...page, unread: [...page.unread, `${loss}: this journal lacks it`] }
}

/**
 * Searches the data up to its end, or up to a break at which the page is full.
 * @param position returns the position of the journal's last entry, if the data can grow during the search
 */
export function* searchPage(
  data: Iterable<Scanned>,
  texts: readonly string[],
  clock: Pick<Clock, 'elapsed'>,
  position: () => number = () => 0,
): TimeSliced<MentionPage> {
  const finder = new TextFinder(texts)
  const hits = new Map<string, MentionHit>()
  const unread: string[] = []
  const endsAt = clock.elapsed() + PAGE_MS
  let rows = 0
  let sliceEnd = SLICE_VALUES
  let rowsToKeepPace = 0
  let isLate = false
  const page = (next?: string) => ({
    hits: [...hits.values()],
    rows,
    unread,
    acceptedLosses: [],
    ...defined({ next }),
  })
  for (const item of data) {
    const isBehind = rows < rowsToKeepPace
    if ('cursor' in item) {
      if ((isLate && !isBehind) || hits.size + unread.length >= PAGE_FINDINGS) return page(item.cursor)
    } else if ('unread' in item) unread.push(item.unread)
    else {
      rows++
      try {
        for (const hit of hitsIn(item, finder)) hits.set(JSON.stringify(hit), hit)
      } catch (error) {
        unread.push(`${item.place} of ${item.address}: ${(error as Error).message}`)
      }
    }
    finder.visited += VALUES_PER_ROW
    if (finder.visited < sliceEnd || isBehind) continue
    sliceEnd = finder.visited + SLICE_VALUES
    const positionBefore = position()
    yield
    rowsToKeepPace = rows + Math.min(SLICE_ROWS_MAX, ROWS_PER_NEW_ENTRY * (position() - positionBefore))
    isLate = clock.elapsed() >= endsAt
  }
  return page()
}

function hitsIn(
  { address, place, value, isDeleted }: StoredValue,
  finder: TextFinder,
): readonly MentionHit[] {
  const matches = finder.find(value, address)
  if (matches.length === 0) return []
  const location = { ...defined({ address }), place: isDeleted?.() === true ? 'deleted' : place } as const
  return matches.map(match => ({ ...location, ...match }))
}
