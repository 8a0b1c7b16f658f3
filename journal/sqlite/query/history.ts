/**
 * Reads actor histories. Pages only locate the entries, because their JSON is meant for display; the entries themselves
 * are decoded from the segments. Entries from the memtables follow.
 */

import type { Address } from '../../../actors/model/address.js'
import type { JournalEntry } from '../../../actors/model/commit.js'
import { EntryPage } from '../../common/query.js'
import type { Connection } from '../../files/database.js'
import { entryAt, entryBytes } from '../../segment/segment.js'
import type { MemTables } from '../memtable/memtables.js'
import { rowNumberOf } from '../tables/actor-table.js'
import type { SegmentTable } from '../tables/segment-table.js'

/** Consecutive entries of one actor. */
export interface PageRow {
  readonly seq: number
  readonly last: number
  readonly entries: string
}

/** Written by history-json.ts. Only the first two items are read. */
export type PageEntry = readonly [seq: number, position: number, ...rest: unknown[]]

export class HistoryTable {
  readonly #db: Connection
  readonly #segments: SegmentTable
  readonly #memTables: () => MemTables

  constructor(db: Connection, segments: SegmentTable, memTables: () => MemTables) {
    this.#db = db
    this.#segments = segments
    this.#memTables = memTables
  }

  /** Entries after a seq: at most `limit`, and none after the one that reaches `bytesMax`. */
  entries(address: Address, afterSeq: number, limit: number, bytesMax: number): readonly JournalEntry[] {
    const page = new EntryPage(limit, bytesMax)
    const inMemory = this.#memTables().entriesOf(address)
    const after = Math.max(afterSeq, this.#memTables().baseOf(address)?.seq ?? 0)
    if (!this.#memTables().isRemoved(address))
      this.#fill(page, address, after, inMemory[0]?.seq ?? Number.POSITIVE_INFINITY)
    for (const { seq, segment, index } of inMemory) {
      if (page.isFull) break
      if (seq > after) page.add(entryAt(segment.entries, index), entryBytes(segment.entries, index))
    }
    return page.entries
  }

  /** Adds entries with `after < seq < before` until the page is full. */
  #fill(into: EntryPage, address: Address, after: number, before: number): void {
    const no = rowNumberOf(this.#db, address)
    if (no === undefined) return
    const sql = `SELECT seq, last, entries FROM page WHERE actor = @no AND seq >=
        coalesce((SELECT max(seq) FROM page WHERE actor = @no AND seq <= @after + 1), 0)
      ORDER BY seq`
    for (const page of this.#db.iterate<PageRow>(sql, { no, after })) {
      if (page.last <= after) continue
      for (const [seq, position] of JSON.parse(page.entries) as PageEntry[]) {
        if (into.isFull || seq >= before) return
        if (seq > after) this.#add(into, position)
      }
    }
  }

  #add(into: EntryPage, position: number): void {
    const header = this.#segments.at(position)
    const bytes = header && this.#segments.entries(header)
    if (header === undefined || bytes === undefined)
      throw new Error(
        `the entry at position ${position} is listed in a history page, but its segment is missing`,
      )
    const index = position - header.first
    into.add(entryAt(bytes, index), entryBytes(bytes, index))
  }
}
