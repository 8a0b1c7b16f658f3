/**
 * Reads and checks done when a journal is opened: the high-water mark, and the segments that are not yet materialized.
 * There is no work per actor. The rest of the hash chain is verified when it is read.
 */
import { crc32 } from 'node:zlib'
import { SetupError } from '#actors/errors/errors.ts'
import type { Connection } from '../../files/database.ts'
import type { JournalFiles } from '../../files/directory.ts'
import { type HighWaterMark, readHighWater } from '../../files/high-water.ts'
import { chainStart, type Segment, type SegmentHeader } from '../../segment/segment.ts'
import { FACT } from '../tables/facts.ts'
import type { SegmentTable } from '../tables/segment-table.ts'

export function endOf(newest: SegmentHeader | undefined): HighWaterMark {
  if (newest === undefined) return { number: 0, position: 0, hash: chainStart }
  return { number: newest.number, position: newest.last, hash: newest.hash }
}

/**
 * Checks that the journal reaches its high-water mark. A journal with commits but no readable mark is refused too: the
 * mark is created before the first commit, and without it a loss cannot be ruled out. An operator can override this
 * with `acceptLoss`.
 * @throws SetupError `JournalTruncated` with the lost positions.
 */
export function checkHighWater(
  files: JournalFiles,
  mark: ReturnType<typeof readHighWater>,
  segments: SegmentTable,
): void {
  const end = endOf(segments.newest())
  if (mark === 'missing' || mark === 'damaged') {
    if (end.number === 0) return
    // A reader may have read `mark` before a starting writer created or filled the file. If the file has a valid mark
    // now, that has happened. The new mark may be ahead of `end`, so it is not compared.
    if (typeof readHighWater(files.highWater) === 'object') return
    throw truncated(files, `its high-water mark is ${mark}`, { mark, position: end.position })
  }
  // The mark was written before the first commit, so every journal reaches it.
  if (mark.number === 0) return
  if (mark.number > end.number)
    throw truncated(
      files,
      `it ends at position ${end.position}, but position ${mark.position} was committed`,
      {
        from: end.position + 1,
        to: mark.position,
      },
    )
  const marked = segments.header(mark.number)
  if (marked?.hash.equals(mark.hash)) return
  // The mark may lag so far that retention has removed its commit since. The next segment then has a `keptHash` that
  // covers the gap, which `next` verifies.
  if (marked === undefined && segments.next(mark.number)?.keptHash) return
  throw truncated(files, `its commit at position ${mark.position} differs from the one that was written`, {
    from: marked?.first ?? end.position + 1,
    to: mark.position,
  })
}

/** The number of the last materialized commit, and its encoded pending commands. */
export interface Materialized {
  readonly number: number
  readonly pending: Buffer | undefined
}

export function readMaterialized(db: Connection): Materialized {
  // One statement, because the writer may change them at any time.
  const sql = 'SELECT name, value FROM fact WHERE name IN (?, ?, ?)'
  const rows = db.all<{ name: string; value: unknown }>(sql, FACT.materialized, FACT.pending, FACT.pendingCrc)
  const values = new Map(rows.map(({ name, value }) => [name, value]))
  const pending = values.get(FACT.pending) as Buffer | undefined
  if (pending !== undefined && crc32(pending) !== values.get(FACT.pendingCrc))
    throw new SetupError('JournalCorrupt', `${db.name}: the list of pending commands is damaged`, {
      file: db.name,
    })
  return { number: (values.get(FACT.materialized) as number | undefined) ?? 0, pending }
}

/**
 * The segments that are not yet materialized, each verified against the hash chain.
 * @throws SetupError `JournalCorrupt` if one is damaged.
 */
export function* unmaterializedSegments(db: Connection, segments: SegmentTable): IterableIterator<Segment> {
  yield* segmentsWithRecords(segments, readMaterialized(db).number)
}

/** The commits after the one of that number, with their records. @throws SetupError `JournalCorrupt` */
export function* segmentsWithRecords(segments: SegmentTable, after: number): IterableIterator<Segment> {
  for (const { header, entries, records } of segments.walkFrom(after + 1)) {
    if (entries === undefined || records === undefined)
      throw segments.corrupt(header, 'its entries or records are missing')
    yield { ...header, entries, records }
  }
}

function truncated(files: JournalFiles, found: string, details: Record<string, unknown>): SetupError {
  return new SetupError(
    'JournalTruncated',
    `${files.journal} may have lost commits: ${found}. Restore it from a backup, or open it with acceptLoss to continue without them`,
    { file: files.journal, ...details },
  )
}
