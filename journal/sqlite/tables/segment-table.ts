/**
 * Stores segments, finds them by position and iterates over them. Everything read is verified against its hash.
 *
 * In a journal created from a checkpoint, the chain starts at the checkpoint's last materialized commit. Only the hash
 * of that commit is stored, and nothing of earlier ones.
 *
 * The chain keeps the original hashes of commits. `kept_hash` covers what removal has changed since: the remaining
 * bytes of a segment, or the gap between a segment without entries and the row before it.
 */
import { SetupError } from '../../../actors/errors/errors.js'
import { type Connection, type Statement, statementCache } from '../../files/database.js'
import { chainHash, chainStart, type Segment, type SegmentStub, sha256 } from '../../segment/segment.js'
import { readCheckpointBase } from './facts.js'

/** Segments whose entries are cached. Reading a history visits the same few segments repeatedly. */
const ENTRIES_CACHED_MAX = 8
const COLUMNS = 'number, first, last, at, entries_hash AS entriesHash, records_hash AS recordsHash, hash'

/** Rows on each side that one merge looks at. */
const MERGED_MAX = 256

/** A segment with the row before it, read together because the writer may merge rows at any time. */
interface LinkedStub extends SegmentStub {
  readonly keptHash: Buffer | null
  readonly beforeNumber: number | null
  readonly beforeHash: Buffer | null
}

/** Entries are kept until they are pruned, records until they are materialized. */
export interface KeptSegment {
  readonly stub: SegmentStub
  readonly entries: Buffer | undefined
  readonly records: Buffer | undefined
}

export class SegmentTable {
  readonly #file: string
  readonly #insert: Statement
  readonly #insertEntries: Statement
  readonly #insertRecords: Statement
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
    this.#insert = db.prepare(
      'INSERT INTO segment (number, first, last, at, live, entries_hash, records_hash, hash) VALUES (?, ?, ?, ?, ?, ?, ?, ?)',
    )
    this.#insertEntries = db.prepare('INSERT INTO segment_entries VALUES (?, ?)')
    this.#insertRecords = db.prepare('INSERT INTO segment_records VALUES (?, ?)')
    this.#byNumber = db.prepare(`SELECT ${COLUMNS} FROM segment WHERE number = ?`)
    this.#byPosition = db.prepare(
      `SELECT ${COLUMNS} FROM segment WHERE last >= ? ORDER BY last, number LIMIT 1`,
    )
    this.#newest = db.prepare(`SELECT ${COLUMNS} FROM segment ORDER BY number DESC LIMIT 1`)
    // Readers and backups open journals of earlier schemas as they are.
    const isMigrated = db.prepare("SELECT 1 FROM pragma_table_info('segment') WHERE name = 'kept_hash'").get()
    const keptHash = `${isMigrated === undefined ? 'NULL' : 'kept_hash'} AS keptHash`
    const before = 'FROM segment WHERE number < own.number ORDER BY number DESC LIMIT 1'
    this.#linked = db.prepare(
      `SELECT ${COLUMNS}, ${keptHash}, (SELECT number ${before}) AS beforeNumber, (SELECT hash ${before}) AS beforeHash
       FROM segment AS own WHERE number >= ? ORDER BY number LIMIT 1`,
    )
    this.#entries = db.prepare(
      `SELECT bytes, ${keptHash} FROM segment_entries JOIN segment USING (number) WHERE number = ?`,
    )
    this.#prepare = statementCache(db)
    this.#records = db.prepare('SELECT bytes FROM segment_records WHERE number = ?').pluck()
  }

  insert(segment: Segment): void {
    this.insertMaterialized(segment)
    this.#insertRecords.run(segment.number, segment.records)
  }

  /** Omits the records. For a segment that is materialized in the same transaction. */
  insertMaterialized(segment: Segment): void {
    const { number, first, last, at, entriesHash, recordsHash, hash } = segment
    this.#insert.run(number, first, last, at, last - first + 1, entriesHash, recordsHash, hash)
    this.#insertEntries.run(number, segment.entries)
  }

  stub(number: number): SegmentStub | undefined {
    return this.#byNumber.get(number) as SegmentStub | undefined
  }

  /** The commit after which the chain starts; undefined if the chain is complete. */
  base(): SegmentStub | undefined {
    return this.#base === 0 ? undefined : this.stub(this.#base)
  }

  newest(): SegmentStub | undefined {
    return this.#newest.get() as SegmentStub | undefined
  }

  /** The segment an entry is in; undefined past the end. */
  at(position: number): SegmentStub | undefined {
    return this.#byPosition.get(position) as SegmentStub | undefined
  }

  /** Verified entry bytes; undefined when they are pruned. */
  entries(stub: SegmentStub): Buffer | undefined {
    const cached = this.#cache.get(stub.number)
    if (cached !== undefined) return cached
    const bytes = this.readEntries(stub)
    if (bytes === undefined) return undefined
    if (this.#cache.size >= ENTRIES_CACHED_MAX) {
      for (const oldest of this.#cache.keys()) {
        this.#cache.delete(oldest)
        break
      }
    }
    this.#cache.set(stub.number, bytes)
    return bytes
  }

  /**
   * Iterates over the retained segments from number `from`.
   * @throws SetupError `JournalCorrupt` with the positions of the first segment that fails verification.
   */
  *walkFrom(from: number): IterableIterator<KeptSegment> {
    for (let stub = this.next(from); stub !== undefined; stub = this.next(stub.number + 1))
      yield this.kept(stub)
  }

  kept(stub: SegmentStub): KeptSegment {
    return { stub, entries: this.readEntries(stub), records: this.#readRecords(stub) }
  }

  /**
   * The first segment from a number on.
   * @throws SetupError `JournalCorrupt` when it does not follow from the row before it.
   */
  next(from: number): LinkedStub | undefined {
    const stub = this.#linked.get(Math.max(from, this.#base + 1)) as LinkedStub | undefined
    if (stub === undefined) return undefined
    const before = stub.beforeHash ?? chainStart
    if ((stub.beforeNumber ?? 0) < stub.number - 1) {
      if (stub.keptHash?.equals(gapHash(before, stub)) !== true)
        throw this.corrupt(stub, `the preceding segment ${stub.number - 1} is missing`)
    } else if (!chainHash(before, stub).equals(stub.hash))
      throw this.corrupt(stub, 'its hash does not chain to the previous commit')
    return stub
  }

  /** Replaces a segment's entries by the `live` ones that remain. */
  rewrite(stub: SegmentStub, entries: Buffer, live: number): void {
    this.#prepare('UPDATE segment_entries SET bytes = ? WHERE number = ?').run(entries, stub.number)
    this.#mark(stub, live, remainderHash(stub, entries))
  }

  empty(stub: SegmentStub): void {
    this.#deleteEntries(stub.number, stub.number)
    this.#mark(stub, 0, null)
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

  #mark({ number }: SegmentStub, live: number, keptHash: Buffer | null): void {
    this.#prepare('UPDATE segment SET live = ?, kept_hash = ? WHERE number = ?').run(live, keptHash, number)
  }

  /** Like `entries`, without the cache. */
  readEntries(stub: SegmentStub): Buffer | undefined {
    const row = this.#entries.get(stub.number) as { bytes: Buffer; keptHash: Buffer | null } | undefined
    if (row === undefined) return undefined
    const { bytes, keptHash } = row
    const isIntact = keptHash?.equals(remainderHash(stub, bytes)) ?? sha256(bytes).equals(stub.entriesHash)
    if (!isIntact) throw this.corrupt(stub, 'its entries do not match their hash')
    return bytes
  }

  #readRecords(stub: SegmentStub): Buffer | undefined {
    const bytes = this.#records.get(stub.number) as Buffer | undefined
    if (bytes !== undefined && !sha256(bytes).equals(stub.recordsHash))
      throw this.corrupt(stub, 'its records do not match their hash')
    return bytes
  }

  corrupt({ number, first, last }: SegmentStub, reason: string): SetupError {
    return new SetupError(
      'JournalCorrupt',
      `${this.#file}: the commit of positions ${first} to ${last} is damaged: ${reason}`,
      { file: this.#file, segment: number, from: first, to: last, reason },
    )
  }
}

function remainderHash({ hash }: SegmentStub, entries: Buffer): Buffer {
  return sha256(Buffer.concat([hash, sha256(entries)]))
}

function gapHash(before: Buffer, stub: SegmentStub): Buffer {
  return sha256(Buffer.concat([stub.hash, chainHash(before, stub)]))
}
