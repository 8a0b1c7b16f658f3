/**
 * Reads actor histories. Pages only locate the entries, because their JSON is meant for display; the entries themselves
 * are decoded from the segments. Entries from the memtables follow.
 */

import { encodedLength } from '#actors/codec/codec.ts'
import type { Address } from '#actors/model/address.ts'
import type { JournalEntry, PublishedEvent } from '#actors/model/commit.ts'
import type { EntryEvents } from '#actors/ports/journal.ts'
import { EntryPage } from '../../common/query.ts'
import type { Connection } from '../../files/database.ts'
import { entryAt, entrySizeAt, tailOf } from '../../segment/segment.ts'
import type { MemTables } from '../memtable/memtables.ts'
import { rowNumberOf } from '../tables/actor-table.ts'
import type { SegmentTable } from '../tables/segment-table.ts'

/** Consecutive entries of one actor. */
export interface PageRow {
  readonly seq: number
  readonly last: number
  readonly entries: string
}

/** One entry in a history page, as history-json.ts writes it. Only the first two items are read here. */
export type PageEntry = readonly [seq: number, position: number, ...rest: unknown[]]

/** An entry within the bytes of its segment. */
interface Located {
  readonly seq: number
  readonly bytes: Buffer
  readonly index: number
}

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
    const page = new EntryPage<JournalEntry>(limit, bytesMax)
    this.#fill(page, address, afterSeq, ({ bytes, index }) =>
      page.add(entryAt(bytes, index), entrySizeAt(bytes, index)),
    )
    return page.entries
  }

  /** As `entries`, but of each entry only the events that it has published. */
  events(address: Address, afterSeq: number, limit: number, bytesMax: number): readonly EntryEvents[] {
    const page = new EntryPage<EntryEvents>(limit, bytesMax)
    // Consecutive entries often share a segment. `own` caches the actor's events in the segment that was decoded last.
    let [segment, own]: [Buffer | undefined, readonly PublishedEvent[]] = [undefined, []]
    this.#fill(page, address, afterSeq, ({ seq, bytes }) => {
      if (bytes !== segment) own = tailOf(bytes).published.filter(event => event.address === address)
      segment = bytes
      const published = own.filter(event => event.seq === seq)
      page.add({ seq, published }, encodedLength(published))
    })
    return page.entries
  }

  /** Passes the entries after a seq to `add`, until the page is full. */
  #fill(page: EntryPage<unknown>, address: Address, afterSeq: number, add: (entry: Located) => void): void {
    const inMemory = this.#memTables().entriesOf(address)
    // A commit in a memtable may have pruned the history up to a base record, while the pages still list those entries.
    const after = Math.max(afterSeq, this.#memTables().historyBaseOf(address)?.seq ?? 0)
    // The writer may already have put the memtables' entries into pages. They are taken from the memtables only.
    const before = inMemory[0]?.seq ?? Number.POSITIVE_INFINITY
    for (const [seq, position] of this.#listed(address, after)) {
      if (page.isFull || seq >= before) break
      if (seq > after) add(this.#located(seq, position))
    }
    for (const { seq, segment, index } of inMemory) {
      if (page.isFull) break
      if (seq > after) add({ seq, bytes: segment.entries, index })
    }
  }

  /** The contents of the history pages that end after a seq. */
  *#listed(address: Address, after: number): Generator<PageEntry> {
    const no = this.#memTables().isRemoved(address) ? undefined : rowNumberOf(this.#db, address)
    if (no === undefined) return
    // The query begins with the page that holds the entry `after + 1`, or with the first page if that entry is pruned.
    const sql = `SELECT seq, last, entries FROM page WHERE actor = @no AND seq >=
        coalesce((SELECT max(seq) FROM page WHERE actor = @no AND seq <= @after + 1), 0)
      ORDER BY seq`
    for (const page of this.#db.iterate<PageRow>(sql, { no, after }))
      if (page.last > after) yield* JSON.parse(page.entries) as PageEntry[]
  }

  #located(seq: number, position: number): Located {
    const header = this.#segments.at(position)
    const bytes = header && this.#segments.entries(header)
    if (header === undefined || bytes === undefined)
      throw new Error(
        `the entry at position ${position} is listed in a history page, but its segment is missing`,
      )
    return { seq, bytes, index: position - header.first }
  }
}
