/**
 * Writes a memtable into the tables: actors, history pages, persisted snapshots and dead letters. Works actor by actor
 * and page by page, within the caller's transactions.
 *
 * Invariant: it is idempotent, so it can start over after a crash.
 */

import { crc32 } from 'node:zlib'
import type { Address } from '../../../actors/model/address.js'
import type { AttributeIndexBatch } from '../../../actors/ports/journal.js'
import { statePaths } from '../../common/query.js'
import { MILESTONE_ENTRIES, SNAPSHOTS_KEPT } from '../../common/snapshots.js'
import type { Connection, Statement } from '../../files/database.js'
import { ERASURE_FACT, REMOVAL_FACT, readRemovalMark } from '../../files/file-space.js'
import { compressed } from '../../segment/compression.js'
import { entryBytesAt, pendingBytes } from '../../segment/segment.js'
import { materializedFact } from '../memtable/load.js'
import type { MemTable, MemTableActor } from '../memtable/memtable.js'
import { writeAttributes } from '../tables/attribute-text.js'
import { AuditTable } from '../tables/audit-table.js'
import { AttributeProgress } from '../tables/facts.js'
import { hasCurrentSchema } from '../tables/schema.js'
import type { SegmentTable } from '../tables/segment-table.js'
import { BlobRows } from './blob-rows.js'
import { HistoryJson } from './history-json.js'
import type { KindRows } from './kind-rows.js'
import { type LetterRows, type RemovalStep, RowRemoval } from './row-removal.js'
import { SummaryRows } from './summary-rows.js'

/** Entries in one row of history. */
export const PAGE_ENTRIES_MAX = 256

/** Rows per statement, to amortize its overhead: 13 µs for a single row, 8 µs per row in a group. */
export const ACTORS_AT_ONCE = 25

const SEGMENT_STEP_BYTES = 256 * 1024
/** Copying this many bytes of a segment takes about as long as materializing an entry. */
const SEGMENT_BYTES_PER_ROW = 8 * 1024

export class Materializer {
  readonly removal: RowRemoval
  readonly blobs: BlobRows
  readonly summaries: SummaryRows
  /** Whether materialized segments keep their records, because a compaction has to copy them. */
  keepsRecords = false
  readonly #upsertActor: Statement
  readonly #upsertActors: Statement
  readonly #writePage: Statement
  readonly #writeSnapshot: Statement
  readonly #dropSnapshots: Statement
  readonly #letters: LetterRows
  readonly #kinds: KindRows
  readonly #segments: SegmentTable
  readonly #mayCompress: boolean
  readonly #audit: AuditTable
  readonly #auditRetainMs: number
  readonly #writeFact: Statement
  readonly #removalMark: () => number
  readonly #json: HistoryJson
  #columnsByValue = new Map<string, ValueColumns>()

  constructor(
    db: Connection,
    segments: SegmentTable,
    letters: LetterRows,
    kinds: KindRows,
    auditRetainMs: number,
  ) {
    this.#audit = new AuditTable(db)
    this.#auditRetainMs = auditRetainMs
    this.removal = new RowRemoval(db, letters)
    this.blobs = new BlobRows(db)
    this.summaries = new SummaryRows(db)
    this.#letters = letters
    this.#kinds = kinds
    this.#upsertActor = db.prepare(upsertOf(1)).raw()
    this.#upsertActors = db.prepare(upsertOf(ACTORS_AT_ONCE)).raw()
    this.#writePage = db.prepare(
      `INSERT INTO page (actor, seq, last, entries) VALUES (?, ?, ?, CAST(? AS TEXT))
       ON CONFLICT (actor, seq) DO UPDATE SET last = excluded.last, entries = excluded.entries`,
    )
    this.#writeSnapshot = db.prepare(
      'INSERT OR REPLACE INTO snapshot (actor, seq, checksum, record) VALUES (?, ?, ?, ?)',
    )
    this.#dropSnapshots = db.prepare(
      `DELETE FROM snapshot WHERE actor = @no AND seq <
         (SELECT seq FROM snapshot WHERE actor = @no ORDER BY seq DESC LIMIT 1 OFFSET ${SNAPSHOTS_KEPT - 1})
       AND (seq < ${MILESTONE_ENTRIES} OR EXISTS (SELECT 1 FROM snapshot AS older WHERE older.actor = @no
         AND older.seq < snapshot.seq AND older.seq / ${MILESTONE_ENTRIES} = snapshot.seq / ${MILESTONE_ENTRIES}))`,
    )
    this.#segments = segments
    this.#mayCompress = hasCurrentSchema(db)
    this.#json = new HistoryJson({ isShort: this.#mayCompress })
    this.#writeFact = db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)')
    this.#removalMark = () => readRemovalMark(db)
  }

  writeAll(memTable: MemTable): void {
    for (const step of this.removal.removals(memTable)) while (!step().isDone);
    const actors = memTable.keptActors()
    for (let at = 0; at < actors.length; at += ACTORS_AT_ONCE) {
      const some = actors.slice(at, at + ACTORS_AT_ONCE)
      const numbers = this.writeActors(some)
      some.forEach((actor, index) => {
        for (let entry = 0; entry < actor.entryCount; ) entry = this.writePage(numbers[index]!, actor, entry)
      })
    }
    for (const step of this.removal.prunings(memTable)) while (!step().isDone);
    this.finish(memTable)
  }

  /** Steps that copy the memtable's segments to their tables, which leaves little for `finish`. */
  segmentSteps({ segments }: MemTable): RemovalStep[] {
    const steps: RemovalStep[] = []
    let bytes = 0
    for (const { number, entries } of segments) {
      bytes += entries.length
      if (bytes < SEGMENT_STEP_BYTES) continue
      const rows = Math.ceil(bytes / SEGMENT_BYTES_PER_ROW)
      steps.push(() => {
        this.#segments.keepUpTo(number)
        return { rows, isDone: true }
      })
      bytes = 0
    }
    return steps
  }

  /** Writes up to `ACTORS_AT_ONCE` actors, without their history. Returns their row numbers in the same order. */
  writeActors(actors: readonly MemTableActor[]): readonly number[] {
    this.#kinds.makeSpace()
    const rows = actors.map(actor => this.#rowOf(actor))
    const written = this.#upsert(rows)
    const numbers = actors.map(({ address, snapshots }) => {
      const no = written.get(address)!
      for (const { seq, record } of snapshots) this.#writeSnapshot.run(no, seq, crc32(record), record)
      if (snapshots.length > 0) this.#dropSnapshots.run({ no })
      return no
    })
    const kinds = rows.map(row => row[KIND_AT] as number)
    this.summaries.writeActors(actors, numbers, kinds)
    return numbers
  }

  /** Keyed by address, because the order of RETURNING is unspecified. */
  #upsert(rows: readonly unknown[][]): ReadonlyMap<Address, number> {
    const written =
      rows.length === ACTORS_AT_ONCE
        ? this.#upsertActors.all(...rows)
        : rows.flatMap(row => this.#upsertActor.all(row))
    return new Map(written as [Address, number][])
  }

  #rowOf(actor: MemTableActor): unknown[] {
    const { index, address, status, version } = actor
    const { record, checksum } = recordOf(actor, this.#mayCompress)
    const { value, states } = this.#valueColumns(index.value)
    const tags = index.tags.length === 0 ? NO_TAGS : JSON.stringify(index.tags)
    const quarantined = index.quarantined === true ? 1 : 0
    const retrying = index.retrying === true ? 1 : 0
    return [
      address,
      status,
      version,
      actor.seq,
      actor.position,
      actor.at,
      value,
      states,
      tags,
      finite(index.timerDueAt),
      finite(index.retryDueAt),
      index.owes ? 1 : 0,
      checksum,
      record,
      quarantined,
      this.#kinds.idOf({ address, status, version, quarantined, retrying, value, tags }),
      retrying,
      index.attributes === undefined ? null : writeAttributes(index.attributes),
    ]
  }

  /** Writes one history page, starting at the actor's entry index `from`. Returns the start of the next page. */
  writePage(no: number, actor: MemTableActor, from: number): number {
    const page = actor.entries(from, from + PAGE_ENTRIES_MAX)
    const json = this.#json.page(page.map(({ segment, index }) => entryBytesAt(segment.entries, index)))
    this.#writePage.run(no, page[0]!.seq, page.at(-1)!.seq, json)
    return from + page.length
  }

  /** Call after all actors are written. Marks the memtable as materialized and deletes its segments' records. */
  finish(memTable: MemTable): void {
    const last = memTable.segments.at(-1)
    if (last === undefined) return
    this.blobs.materialize(memTable)
    for (const letter of memTable.deadLetters.values()) {
      this.#letters.insert(letter)
      this.summaries.addLetter(letter)
    }
    for (const id of memTable.settledLetters) this.#letters.delete(id)
    this.#audit.materialize(memTable.audit, last.at - this.#auditRetainMs)
    const pending = pendingBytes(last.records)
    this.#segments.keepUpTo(last.number)
    if (!this.keepsRecords) this.#segments.dropRecordsUpTo(last.number)
    if (memTable.erasure > 0) this.#writeFact.run(ERASURE_FACT, memTable.erasure)
    if (memTable.erasure > 0 || memTable.removed.size > 0)
      this.#writeFact.run(REMOVAL_FACT, finite(memTable.removedSinceAfter(this.#removalMark())))
    this.#writeFact.run(materializedFact.number, last.number)
    this.#writeFact.run(materializedFact.pending, pending)
    this.#writeFact.run(materializedFact.pendingCrc, crc32(pending))
  }

  /** Cached, because many actors share a few state values. */
  #valueColumns(value: unknown): ValueColumns {
    const json = value === undefined ? undefined : JSON.stringify(value)
    if (json === undefined || json.length > CACHED_VALUE_CHARS_MAX) return valueColumnsOf(value)
    let columns = this.#columnsByValue.get(json)
    if (columns === undefined) {
      columns = valueColumnsOf(value)
      if (this.#columnsByValue.size >= CACHED_VALUES_MAX) this.#columnsByValue.clear()
      this.#columnsByValue.set(json, columns)
    }
    return columns
  }
}

const COLUMNS = [
  'status',
  'version',
  'seq',
  'position',
  'at',
  'value',
  'states',
  'tags',
  'timer_due_at',
  'retry_due_at',
  'owes',
  'checksum',
  'record',
  'quarantined',
  'kind',
  'retrying',
  'attributes',
]

/** A row begins with the address. */
const KIND_AT = 1 + COLUMNS.indexOf('kind')

const NO_TAGS = '[]'

function upsertOf(rows: number): string {
  const row = `(${['address', ...COLUMNS].fill('?').join(', ')})`
  return `INSERT INTO actor (address, ${COLUMNS.join(', ')}) VALUES ${new Array(rows).fill(row).join(', ')}
    ON CONFLICT (address) DO UPDATE SET ${COLUMNS.map(name => `${name} = excluded.${name}`).join(', ')}
    RETURNING address, no`
}

/**
 * An unrecoverable record is stored as damaged, so that the next read rebuilds it from a snapshot. That of an ended actor
 * is compressed, since it is written once and rarely read.
 */
function recordOf(
  { record, status }: MemTableActor,
  mayCompress: boolean,
): { readonly record: Buffer; readonly checksum: number } {
  if (record === undefined) return { record: NO_RECORD, checksum: NO_CHECKSUM }
  const stored = mayCompress && status !== 'active' ? compressed(record) : record
  return { record: stored, checksum: crc32(stored) }
}

const NO_RECORD = Buffer.alloc(0)
/** Never matches a CRC-32. */
const NO_CHECKSUM = -1

const CACHED_VALUES_MAX = 1_000
const CACHED_VALUE_CHARS_MAX = 1_000

interface ValueColumns {
  readonly value: string | null
  readonly states: string
}

function valueColumnsOf(value: unknown): ValueColumns {
  return {
    value: value === undefined ? null : JSON.stringify(value),
    states: `\n${statePaths(value).join('\n')}\n`,
  }
}

function finite(dueAt: number | undefined): number | null {
  return dueAt === undefined || dueAt === Number.POSITIVE_INFINITY ? null : dueAt
}

/** Writes backfilled attributes to actor rows, within the caller's transaction. */
export class AttributeRows {
  readonly #progress: AttributeProgress
  readonly #update: Statement

  constructor(db: Connection) {
    this.#progress = new AttributeProgress(db)
    this.#update = db.prepare('UPDATE actor SET attributes = ? WHERE address = ? AND seq = ?')
  }

  /** Returns the number of actors; 0 if the previous page of the backfill was not written. */
  enter({ type, version, from, entered, actors }: AttributeIndexBatch): number {
    const found = this.#progress.read(type, version)
    if (found?.by !== from?.by || found?.to !== from?.to) return 0
    for (const { address, seq, attributes } of actors)
      this.#update.run(writeAttributes(attributes), address, seq)
    this.#progress.write(type, version, entered)
    return actors.length
  }
}
