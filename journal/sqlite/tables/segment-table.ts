/**
 * Stores segments, finds them by position and iterates over them. Everything read is verified against its hash.
 *
 * A commit appends one row to `new_segment`, so a small one changes one page. Materialization copies the row to `segment`
 * and `segment_entries`, and then deletes it. `segment` therefore holds the oldest commits, `new_segment` the newest, and
 * some may be in both. A lookup asks both in one statement, because the writer may move rows at any time. Bytes are
 * stored compressed; hashes cover the original ones.
 *
 * A journal that the previous release may get back is written as that release does: three rows, uncompressed.
 *
 * In a journal created from a checkpoint, the chain starts at the checkpoint's last materialized commit. Only the hash
 * of that commit is stored, and nothing of earlier ones.
 *
 * The chain keeps the original hashes of commits. `kept_hash` covers what removal has changed since: the remaining
 * bytes of a segment, or the gap between a segment without entries and the row before it.
 */
import { SetupError } from '../../../actors/errors/errors.js'
import type { Address } from '../../../actors/model/address.js'
import { type Connection, type Statement, statementCache } from '../../files/database.js'
import { compressed, decompressed } from '../../segment/compression.js'
import { patched, patchOf } from '../../segment/patch.js'
import {
  chainHash,
  chainStart,
  firstAddressIn,
  type Segment,
  type SegmentHeader,
  sha256,
} from '../../segment/segment.js'
import { readCheckpointBase } from './facts.js'
import { mayCompress } from './schema.js'

/** Segments whose entries are cached. Reading a history visits the same few segments repeatedly. */
const ENTRIES_CACHED_MAX = 8
const COLUMNS = 'number, first, last, at, entries_hash AS entriesHash, records_hash AS recordsHash, hash'

const STORED = 'number, first, last, at, entries_hash, records_hash, hash'
/** Stands for `new_segment` in a journal of an earlier schema. */
const NO_NEW_SEGMENTS = `(SELECT ${STORED}, NULL AS base, NULL AS entries, NULL AS records FROM segment WHERE 0)`

/** Rows on each side that one merge looks at. */
const MERGED_MAX = 256

/** A segment with the row before it, read together because the writer may merge rows at any time. */
interface LinkedHeader extends SegmentHeader {
  readonly keptHash: Buffer | null
  readonly beforeNumber: number | null
  readonly beforeHash: Buffer | null
}

/** Entries are kept until they are pruned, records until they are materialized. */
export interface KeptSegment {
  readonly header: SegmentHeader
  readonly entries: Buffer | undefined
  readonly records: Buffer | undefined
}

/** Records that `new_segment` holds whole, or as a patch on those of the commit `base`. */
interface StoredRecords {
  readonly base: number | null
  readonly bytes: Buffer
}

const PATCH_BYTES_MAX = 1024
const PATCHED_BYTES_MAX = 16 * 1024

/**
 * Stores the records of a small commit as a patch on an earlier commit of the same actor. A record repeats the ids of its
 * recent commands, which would otherwise fill a page every few commits. A base is never a patch itself.
 */
export class RecordPatches {
  readonly #bases = new Map<Address, Pick<Segment, 'number' | 'records'>>()

  /** Call after a rollback, and when materialization begins, which will delete the commits so far. */
  forget(): void {
    this.#bases.clear()
  }

  of({ number, records }: Segment): StoredRecords | undefined {
    if (records.length <= PATCH_BYTES_MAX || records.length > PATCHED_BYTES_MAX) return undefined
    const address = firstAddressIn(records)
    if (address === undefined) return undefined
    const base = this.#bases.get(address)
    const bytes = base && patchOf(base.records, records)
    if (base && bytes && bytes.length <= PATCH_BYTES_MAX) return { base: base.number, bytes }
    this.#bases.set(address, { number, records })
    return undefined
  }
}

export class SegmentTable {
  readonly #file: string
  /** Whether commits are written as one row, and compressed. */
  readonly #isCurrent: boolean
  readonly #newSegments: string
  readonly #byNumber: Statement
  readonly #byPosition: Statement
  readonly #newest: Statement
  readonly #linked: Statement
  readonly #prepare: (sql: string) => Statement
  readonly #entries: Statement
  readonly #records: Statement
  /** Number of the commit that the chain begins after. */
  readonly #base: number
  #cache = new Map<number, Buffer>()

  constructor(db: Connection, file: string) {
    this.#file = file
    this.#base = readCheckpointBase(db)
    this.#isCurrent = mayCompress(db)
    this.#prepare = statementCache(db)
    // Readers and backups open journals of earlier schemas as they are.
    const has = (table: string, column: string) =>
      this.#prepare('SELECT 1 FROM pragma_table_info(?) WHERE name = ?').get(table, column) !== undefined
    const keptHash = `${has('segment', 'kept_hash') ? 'kept_hash' : 'NULL'} AS keptHash`
    const newSegments = has('new_segment', 'number') ? 'new_segment' : NO_NEW_SEGMENTS
    this.#newSegments = newSegments
    const inBoth = (columns: string, where: string) =>
      `SELECT ${columns} FROM segment WHERE ${where} UNION ALL SELECT ${columns} FROM ${newSegments} WHERE ${where}`
    this.#byNumber = db.prepare(inBoth(COLUMNS, 'number = @number'))
    this.#byPosition = db.prepare(
      `SELECT ${COLUMNS} FROM segment WHERE last >= ? ORDER BY last, number LIMIT 1`,
    )
    this.#newest = db.prepare(`${inBoth(COLUMNS, 'true')} ORDER BY number DESC LIMIT 1`)
    const before = `FROM (${inBoth('number, hash', 'number < own.number')} ORDER BY number DESC LIMIT 1)`
    this.#linked = db.prepare(
      `SELECT *, (SELECT number ${before}) AS beforeNumber, (SELECT hash ${before}) AS beforeHash
       FROM (SELECT ${COLUMNS}, ${keptHash} FROM segment WHERE number >= @from
         UNION ALL SELECT ${COLUMNS}, NULL FROM ${newSegments} WHERE number >= @from ORDER BY number LIMIT 1) AS own`,
    )
    this.#entries = db.prepare(
      `SELECT bytes, ${keptHash} FROM segment_entries JOIN segment USING (number) WHERE number = @number
       UNION ALL SELECT entries, NULL FROM ${newSegments} WHERE number = @number`,
    )
    this.#records = db.prepare(
      `SELECT bytes, NULL AS base FROM segment_records WHERE number = @number
       UNION ALL SELECT records, (SELECT records FROM ${newSegments} WHERE number = own.base)
       FROM ${newSegments} AS own WHERE number = @number`,
    )
  }

  insert(segment: Segment, patches?: RecordPatches): void {
    const { number, first, last, at, entriesHash, recordsHash, hash, entries, records } = segment
    if (this.#isCurrent) {
      const insert = this.#prepare('INSERT INTO new_segment VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)')
      const { base, bytes } = patches?.of(segment) ?? { base: null, bytes: compressed(records, true) }
      insert.run(number, first, last, at, entriesHash, recordsHash, hash, base, compressed(entries), bytes)
      return
    }
    this.insertMaterialized(segment)
    this.#prepare('INSERT INTO segment_records VALUES (?, ?)').run(number, records)
  }

  /** Omits the records. For a segment that is materialized in the same transaction, after all earlier ones. */
  insertMaterialized(segment: Segment): void {
    const { number, first, last, at, entriesHash, recordsHash, hash, entries } = segment
    const insert = this.#prepare(`INSERT INTO segment (${STORED}, live) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`)
    insert.run(number, first, last, at, entriesHash, recordsHash, hash, last - first + 1)
    this.#prepare('INSERT INTO segment_entries VALUES (?, ?)').run(number, this.#stored(entries))
  }

  /** Copies the new segments up to a number into the tables that keep them, unless they are there. */
  keepUpTo(number: number): void {
    const rows =
      'FROM new_segment WHERE number > (SELECT coalesce(max(number), 0) FROM segment) AND number <= ?'
    this.#prepare(`INSERT INTO segment_entries SELECT number, entries ${rows}`).run(number)
    this.#prepare(`INSERT INTO segment (${STORED}, live) SELECT ${STORED}, last - first + 1 ${rows}`).run(
      number,
    )
  }

  /** For segments that are materialized. */
  dropRecordsUpTo(number: number): void {
    this.#prepare('DELETE FROM new_segment WHERE number <= ?').run(number)
    this.#prepare('DELETE FROM segment_records WHERE number <= ?').run(number)
  }

  #stored(bytes: Buffer): Buffer {
    return this.#isCurrent ? compressed(bytes) : bytes
  }

  header(number: number): SegmentHeader | undefined {
    return this.#byNumber.get({ number }) as SegmentHeader | undefined
  }

  /** The commit after which the chain starts; undefined if the chain is complete. */
  base(): SegmentHeader | undefined {
    return this.#base === 0 ? undefined : this.header(this.#base)
  }

  newest(): SegmentHeader | undefined {
    return this.#newest.get() as SegmentHeader | undefined
  }

  /** The segment an entry is in; undefined past the end. */
  at(position: number): SegmentHeader | undefined {
    const find = () => this.#byPosition.get(position) as SegmentHeader | undefined
    const old = find()
    if (old !== undefined) return old
    const found = this.#newAt(position)
    // The writer may have moved it during the search.
    return find() ?? found
  }

  /** A binary search, since an index would cost each commit another page. */
  #newAt(position: number): SegmentHeader | undefined {
    const firstFrom = this.#prepare(
      `SELECT ${COLUMNS} FROM ${this.#newSegments} WHERE number >= ? ORDER BY number LIMIT 1`,
    )
    const oldest = firstFrom.get(0) as SegmentHeader | undefined
    let found = this.newest()
    if (oldest === undefined || found === undefined || found.last < position) return undefined
    for (let [from, to] = [oldest.number, found.number]; from < to; ) {
      const middle = Math.floor((from + to) / 2)
      const header = firstFrom.get(middle) as SegmentHeader | undefined
      if (header !== undefined && header.last < position) from = middle + 1
      else [to, found] = [middle, header]
    }
    return found
  }

  /** Verified entry bytes; undefined when they are pruned. */
  entries(header: SegmentHeader): Buffer | undefined {
    const cached = this.#cache.get(header.number)
    if (cached !== undefined) return cached
    const bytes = this.readEntries(header)
    if (bytes === undefined) return undefined
    if (this.#cache.size >= ENTRIES_CACHED_MAX) {
      for (const oldest of this.#cache.keys()) {
        this.#cache.delete(oldest)
        break
      }
    }
    this.#cache.set(header.number, bytes)
    return bytes
  }

  /**
   * Iterates over the retained segments from number `from`.
   * @throws SetupError `JournalCorrupt` with the positions of the first segment that fails verification.
   */
  *walkFrom(from: number): IterableIterator<KeptSegment> {
    for (let header = this.next(from); header !== undefined; header = this.next(header.number + 1))
      yield this.kept(header)
  }

  kept(header: SegmentHeader): KeptSegment {
    return { header, entries: this.readEntries(header), records: this.#readRecords(header) }
  }

  /**
   * The first segment from a number on.
   * @throws SetupError `JournalCorrupt` when it does not follow from the row before it.
   */
  next(from: number): LinkedHeader | undefined {
    const header = this.#linked.get({ from: Math.max(from, this.#base + 1) }) as LinkedHeader | undefined
    if (header === undefined) return undefined
    const before = header.beforeHash ?? chainStart
    if ((header.beforeNumber ?? 0) < header.number - 1) {
      if (header.keptHash?.equals(gapHash(before, header)) !== true)
        throw this.corrupt(header, `the preceding segment ${header.number - 1} is missing`)
    } else if (!chainHash(before, header).equals(header.hash))
      throw this.corrupt(header, 'its hash does not chain to the previous commit')
    return header
  }

  /** Replaces a segment's entries by the `live` ones that remain. */
  rewrite(header: SegmentHeader, entries: Buffer, live: number): void {
    this.#prepare('UPDATE segment_entries SET bytes = ? WHERE number = ?').run(
      this.#stored(entries),
      header.number,
    )
    this.#mark(header, live, remainderHash(header, entries))
  }

  empty(header: SegmentHeader): void {
    this.#deleteEntries(header.number, header.number)
    this.#mark(header, 0, null)
  }

  /** Deletes all but the last of the empty materialized segments around `number`. Returns the number of the last. */
  mergeEmpty(number: number, materialized: number): number {
    const from = this.#endOfEmpty('DESC', this.#base + 1, number)
    const to = this.#endOfEmpty('ASC', number, materialized)
    if (from === undefined || to === undefined || from === to) return number
    const [first, last] = [this.next(from)!, this.next(to)!]
    this.#deleteEntries(from, to)
    this.#prepare('DELETE FROM segment WHERE number >= ? AND number < ?').run(from, to)
    this.#mark(last, 0, gapHash(first.beforeHash ?? chainStart, last))
    return to
  }

  #endOfEmpty(order: 'ASC' | 'DESC', from: number, to: number): number | undefined {
    const sql = `SELECT number, live FROM segment WHERE number BETWEEN ? AND ? ORDER BY number ${order} LIMIT ${MERGED_MAX}`
    let end: number | undefined
    for (const row of this.#prepare(sql).iterate(from, to) as Iterable<{ number: number; live: number }>) {
      if (row.live > 0) break
      end = row.number
    }
    return end
  }

  #deleteEntries(from: number, to: number): void {
    this.#prepare('DELETE FROM segment_entries WHERE number BETWEEN ? AND ?').run(from, to)
  }

  #mark({ number }: SegmentHeader, live: number, keptHash: Buffer | null): void {
    this.#prepare('UPDATE segment SET live = ?, kept_hash = ? WHERE number = ?').run(live, keptHash, number)
  }

  /** Like `entries`, without the cache. */
  readEntries(header: SegmentHeader): Buffer | undefined {
    const row = this.#entries.get({ number: header.number }) as
      | { bytes: Buffer; keptHash: Buffer | null }
      | undefined
    if (row === undefined) return undefined
    const bytes = decompressed(row.bytes)
    const isIntact =
      bytes &&
      (row.keptHash?.equals(remainderHash(header, bytes)) ?? sha256(bytes).equals(header.entriesHash))
    if (!isIntact) throw this.corrupt(header, 'its entries do not match their hash')
    return bytes
  }

  #readRecords(header: SegmentHeader): Buffer | undefined {
    const stored = this.#records.get({ number: header.number }) as RecordsRow | undefined
    if (stored === undefined) return undefined
    const bytes = recordsOf(stored)
    if (bytes === undefined || !sha256(bytes).equals(header.recordsHash))
      throw this.corrupt(header, 'its records do not match their hash')
    return bytes
  }

  corrupt({ number, first, last }: SegmentHeader, reason: string): SetupError {
    return new SetupError(
      'JournalCorrupt',
      `${this.#file}: the commit of positions ${first} to ${last} is damaged: ${reason}`,
      { file: this.#file, segment: number, from: first, to: last, reason },
    )
  }
}

interface RecordsRow {
  readonly bytes: Buffer
  readonly base: Buffer | null
}

/** Undefined if they cannot be decoded. */
function recordsOf({ bytes, base }: RecordsRow): Buffer | undefined {
  if (base === null) return decompressed(bytes)
  const before = decompressed(base)
  try {
    return before && bytes.readUInt32LE(0) <= PATCHED_BYTES_MAX ? patched(before, bytes) : undefined
  } catch {
    return undefined
  }
}

function remainderHash({ hash }: SegmentHeader, entries: Buffer): Buffer {
  return sha256(Buffer.concat([hash, sha256(entries)]))
}

function gapHash(before: Buffer, header: SegmentHeader): Buffer {
  return sha256(Buffer.concat([header.hash, chainHash(before, header)]))
}
