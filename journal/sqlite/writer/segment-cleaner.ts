/**
 * Deletes removed entries from materialized segments, so that their pages can be reused. A segment is rewritten with
 * empty frames in their place. Of consecutive empty segments only the last row stays, so the file does not grow with
 * the number of commits.
 *
 * It processes the queue in order of position. The further it lags, the more entries one rewrite removes.
 *
 * Invariant: a damaged segment gets no new hash; it is reported and left unchanged.
 */
import { SetupError } from '../../../actors/errors/errors.js'
import type { Connection, Statement } from '../../files/database.js'
import { entryHead } from '../../segment/rows.js'
import { entryBytesAt, keptIndexes, type SegmentHeader, withEntriesAt } from '../../segment/segment.js'
import { materializedFact } from '../memtable/load.js'
import type { Damage } from '../tables/actor-table.js'
import type { SegmentTable } from '../tables/segment-table.js'

/** Limits of one slice, for which a commit may have to wait. */
const SLICE_SEGMENTS_MAX = 12
const SLICE_ENTRIES_MAX = 512

export class SegmentCleaner {
  readonly #segments: SegmentTable
  readonly #report: (damage: Damage) => void
  readonly #any: Statement
  readonly #materialized: Statement
  readonly #nextPosition: Statement
  readonly #takePositions: Statement
  readonly #takeUnchecked: Statement
  readonly #firstPosition: Statement
  /** The position that the current pass has reached. */
  #after = 0

  constructor(db: Connection, segments: SegmentTable, report: (damage: Damage) => void) {
    this.#segments = segments
    this.#report = report
    this.#any = db.prepare('SELECT 1 FROM removed_entry UNION ALL SELECT 1 FROM segment_to_check LIMIT 1')
    this.#materialized = db
      .prepare(`SELECT value FROM fact WHERE name = '${materializedFact.number}'`)
      .pluck()
    this.#nextPosition = db.prepare('SELECT min(position) FROM removed_entry WHERE position > ?').pluck()
    this.#takePositions = db
      .prepare('DELETE FROM removed_entry WHERE position BETWEEN ? AND ? RETURNING position')
      .pluck()
    this.#takeUnchecked = db
      .prepare(
        `DELETE FROM segment_to_check WHERE number = (SELECT min(number) FROM segment_to_check) AND number <= ?
         RETURNING number`,
      )
      .pluck()
    this.#firstPosition = db
      .prepare(
        `SELECT entries ->> '$[0][1]' FROM page WHERE actor = (SELECT no FROM actor WHERE address = ?)
         ORDER BY seq LIMIT 1`,
      )
      .pluck()
  }

  get hasWork(): boolean {
    return this.#any.get() !== undefined
  }

  /** The next slice begins a pass. */
  rewind(): void {
    this.#after = 0
  }

  /** Cleans some segments, in the caller's transaction. Returns whether the pass has ended. */
  slice(): boolean {
    const materialized = (this.#materialized.get() as number | undefined) ?? 0
    // A compaction may have left them, with the entries that are removed here.
    this.#segments.dropRecordsUpTo(materialized)
    const emptied: number[] = []
    let isEnd = false
    for (let count = 0, entries = 0; count < SLICE_SEGMENTS_MAX && entries < SLICE_ENTRIES_MAX; count++) {
      const handled = this.#cleanQueued(materialized, emptied) ?? this.#cleanUnchecked(materialized, emptied)
      isEnd = handled === undefined
      if (handled === undefined) break
      entries += handled
    }
    let mergedTo = 0
    for (const number of emptied.sort((a, b) => a - b))
      if (number > mergedTo)
        this.#unlessDamaged(() => {
          mergedTo = this.#segments.mergeEmpty(number, materialized)
        })
    if (isEnd) this.rewind()
    return isEnd
  }

  /** Returns the number of entries looked at; undefined when nothing is queued. */
  #cleanQueued(materialized: number, emptied: number[]): number | undefined {
    const position = this.#nextPosition.get(this.#after) as number | null
    const header = position === null ? undefined : this.#segments.at(position)
    if (header === undefined || header.number > materialized) return undefined
    const removed = new Set(this.#takePositions.all(position, header.last) as number[])
    this.#after = header.last
    return this.#rewrite(header, emptied, at => !removed.has(at))
  }

  /** For a segment whose removed entries are unknown: determines them from the actors' histories. */
  #cleanUnchecked(materialized: number, emptied: number[]): number | undefined {
    const number = this.#takeUnchecked.get(materialized) as number | undefined
    if (number === undefined) return undefined
    const header = this.#segments.header(number)
    if (header === undefined) return 0
    return this.#rewrite(header, emptied, (position, entries) => {
      const { address } = entryHead(entryBytesAt(entries, position - header.first))
      const first = this.#firstPosition.get(address) as number | undefined
      return first !== undefined && first <= position
    })
  }

  #rewrite(
    header: SegmentHeader,
    emptied: number[],
    isKept: (position: number, entries: Buffer) => boolean,
  ): number {
    this.#unlessDamaged(() => {
      const entries = this.#segments.readEntries(header)
      if (entries === undefined) return
      const kept = keptIndexes(entries).filter(index => isKept(header.first + index, entries))
      if (kept.length > 0)
        return this.#segments.rewrite(header, withEntriesAt(entries, header.first, kept), kept.length)
      this.#segments.empty(header)
      emptied.push(header.number)
    })
    return header.last - header.first + 1
  }

  #unlessDamaged(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (!(error instanceof SetupError)) throw error
      this.#report({ what: 'segment', reason: error.message })
    }
  }
}
