/**
 * Deletes removed entries from materialized segments, so that their pages can be reused. A segment is rewritten with
 * empty frames in their place. Of consecutive empty segments only the last row stays, so the file does not grow with
 * the number of commits.
 *
 * There are two queues. `removed_entry` has the positions of removed entries, and is processed in their order. The
 * further the cleaner lags, the more entries one rewrite removes. `segment_to_check` comes second, and has segments
 * that hold a deleted dead letter, or entries that an earlier release has removed without queuing them.
 *
 * Invariant: a damaged segment gets no new hash; it is reported and left unchanged.
 */
import { SetupError } from '#actors/errors/errors.ts'
import type { Connection } from '../../files/database.ts'
import { entryHead } from '../../segment/heads.ts'
import { entryBytesAt, keptIndexes, type SegmentHeader, withEntriesAt } from '../../segment/segment.ts'
import type { SegmentTable } from '../tables/segment-table.ts'
import type { Committer } from './committer.ts'
import type { Report } from './journal-writer.ts'

/** Limits of one slice, for which a commit may have to wait. */
const SLICE_SEGMENTS_MAX = 12
const SLICE_ENTRIES_MAX = 512

/** One walk through the queues. */
interface Pass {
  /** The last materialized commit when it began. */
  readonly upTo: number
  /** The position that it has reached. */
  after: number
}

export class SegmentCleaner {
  /** The removals of all commits up to this number are applied to segments. It is -1 until that is first known. */
  cleanedUpTo = -1
  readonly #db: Connection
  readonly #committer: Committer
  readonly #segments: SegmentTable
  readonly #notify: (report: Report) => void
  #pass: Pass | undefined

  constructor(db: Connection, committer: Committer, notify: (report: Report) => void) {
    this.#db = db
    this.#committer = committer
    this.#segments = committer.segments
    this.#notify = notify
  }

  /**
   * Cleans some segments in one transaction. Returns false if nothing was queued.
   * @param materialized the number of the last materialized commit.
   */
  slice(materialized: number): boolean {
    const queued = 'SELECT 1 FROM removed_entry UNION ALL SELECT 1 FROM segment_to_check LIMIT 1'
    if (this.#pass === undefined && !this.#db.has(queued)) {
      this.cleanedUpTo = materialized
      return false
    }
    this.#pass ??= { upTo: materialized, after: 0 }
    const pass = this.#pass
    try {
      if (!this.#committer.unsynced(() => this.#clean(pass, materialized))) return true
    } catch (error) {
      // The rollback has put the positions of this slice back into the queue, so the pass must look at them again.
      pass.after = 0
      throw error
    }
    this.cleanedUpTo = pass.upTo
    this.#pass = undefined
    this.#notify({ kind: 'freed' })
    return true
  }

  /** Returns whether the pass has ended. */
  #clean(pass: Pass, materialized: number): boolean {
    // A compaction may have kept the records of materialized segments. They must go with the entries removed here.
    this.#segments.dropRecordsUpTo(materialized)
    const emptied: number[] = []
    let isEnd = false
    for (let count = 0, entries = 0; count < SLICE_SEGMENTS_MAX && entries < SLICE_ENTRIES_MAX; count++) {
      const handled =
        this.#cleanQueued(pass, materialized, emptied) ?? this.#cleanUnchecked(materialized, emptied)
      isEnd = handled === undefined
      if (handled === undefined) break
      entries += handled
    }
    // One merge covers a whole run of empty segments, so the numbers up to its end are skipped.
    let mergedTo = 0
    for (const number of emptied.sort((a, b) => a - b))
      if (number > mergedTo)
        this.#unlessDamaged(() => {
          mergedTo = this.#segments.mergeEmpty(number, materialized)
        })
    return isEnd
  }

  /** Returns the number of entries looked at; undefined when nothing is queued. */
  #cleanQueued(pass: Pass, materialized: number, emptied: number[]): number | undefined {
    const position = this.#db.value<number>(
      'SELECT min(position) FROM removed_entry WHERE position > ?',
      pass.after,
    )
    const header = position === undefined ? undefined : this.#segments.at(position)
    if (header === undefined || header.number > materialized) return undefined
    const take = 'DELETE FROM removed_entry WHERE position BETWEEN ? AND ? RETURNING position'
    const removed = new Set(this.#db.values<number>(take, position, header.last))
    pass.after = header.last
    return this.#rewrite(header, emptied, at => !removed.has(at))
  }

  /** For a segment whose removed entries are unknown: determines them from the actors' histories. */
  #cleanUnchecked(materialized: number, emptied: number[]): number | undefined {
    const take = `DELETE FROM segment_to_check
      WHERE number = (SELECT min(number) FROM segment_to_check) AND number <= ? RETURNING number`
    const number = this.#db.value<number>(take, materialized)
    if (number === undefined) return undefined
    const header = this.#segments.header(number)
    if (header === undefined) return 0
    // An entry is kept if its actor's history begins at or before it. `$[0][1]` is the position of a page's first
    // entry.
    const firstPosition = `SELECT entries ->> '$[0][1]' FROM page
      WHERE actor = (SELECT no FROM actor WHERE address = ?) ORDER BY seq LIMIT 1`
    return this.#rewrite(header, emptied, (position, entries) => {
      const { address } = entryHead(entryBytesAt(entries, position - header.first))
      const first = this.#db.value<number>(firstPosition, address)
      return first !== undefined && first <= position
    })
  }

  /**
   * Removes the entries for which `isKept` is false, and adds the segment to `emptied` if none remain. Returns the
   * segment's original number of entries, as a measure of the work.
   */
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
      this.#notify({ kind: 'damaged', damage: { what: 'segment', reason: error.message } })
    }
  }
}
