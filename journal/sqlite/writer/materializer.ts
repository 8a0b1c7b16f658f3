/**
 * Writes a memtable into the tables: actors, history pages, persisted snapshots, ids and dead letters. Takes prepared
 * rows in groups, within the caller's transactions.
 *
 * Invariant: it is idempotent, so it can start over after a crash.
 */

import { crc32 } from 'node:zlib'
import type { Address } from '../../../actors/model/address.js'
import type { AttributeIndexBatch } from '../../../actors/ports/journal.js'
import { MILESTONE_ENTRIES, SNAPSHOTS_KEPT } from '../../common/snapshots.js'
import type { Connection, Statement } from '../../files/database.js'
import { ERASURE_FACT, REMOVAL_FACT, readRemovalMark } from '../../files/file-space.js'
import { type PackedSegment, pendingBytes } from '../../segment/segment.js'
import { blobHoldsIn } from '../memtable/blob-holds.js'
import { materializedFact } from '../memtable/load.js'
import type { MemTable } from '../memtable/memtable.js'
import { writeAttributes } from '../tables/attribute-text.js'
import { AuditTable } from '../tables/audit-table.js'
import { AttributeProgress } from '../tables/facts.js'
import { IdTable } from '../tables/id-table.js'
import { mayCompress } from '../tables/schema.js'
import type { SegmentTable } from '../tables/segment-table.js'
import { BlobRows } from './blob-rows.js'
import { GROUP_ROWS_MAX, GroupedInsert } from './grouped-insert.js'
import { idSteps } from './id-rows.js'
import type { KindRows } from './kind-rows.js'
import { type PreparedRow, RowPreparer } from './prepared-rows.js'
import { type LetterRows, type RemovalStep, RowRemoval } from './row-removal.js'
import { SummaryRows, type WrittenActor } from './summary-rows.js'

const SEGMENT_STEP_BYTES = 256 * 1024
/** Handling this many bytes of a segment's entries takes about as long as materializing an entry. */
const SEGMENT_BYTES_PER_ROW = 4 * 1024

export class Materializer {
  readonly removal: RowRemoval
  readonly blobs: BlobRows
  readonly summaries: SummaryRows
  readonly preparer: RowPreparer
  /** Whether materialized segments keep their records, because a compaction has to copy them. */
  keepsRecords = false
  readonly #actors: GroupedInsert
  readonly #pages: GroupedInsert
  readonly #numberOf: Statement
  readonly #writeSnapshot: Statement
  readonly #dropSnapshots: Statement
  readonly #letters: LetterRows
  readonly #kinds: KindRows
  readonly #segments: SegmentTable
  readonly #audit: AuditTable
  readonly #auditRetainMs: number
  readonly #ids: IdTable
  readonly #writeFact: Statement
  readonly #removalMark: () => number

  constructor(
    db: Connection,
    segments: SegmentTable,
    letters: LetterRows,
    kinds: KindRows,
    auditRetainMs: number,
  ) {
    this.#audit = new AuditTable(db)
    this.#auditRetainMs = auditRetainMs
    this.#ids = new IdTable(db)
    this.removal = new RowRemoval(db, letters)
    this.blobs = new BlobRows(db)
    this.summaries = new SummaryRows(db)
    this.#letters = letters
    this.#kinds = kinds
    this.#actors = new GroupedInsert(db, `(${['address', ...COLUMNS].fill('?').join(', ')})`, upsertOf)
    this.#pages = new GroupedInsert(
      db,
      '(?, ?, ?, CAST(? AS TEXT))',
      rows => `INSERT OR FAIL INTO page (actor, seq, last, entries) VALUES ${rows}
        ON CONFLICT (actor, seq) DO UPDATE SET last = excluded.last, entries = excluded.entries`,
    )
    this.#numberOf = db.prepare('SELECT no FROM actor WHERE address = ?').pluck()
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
    this.preparer = new RowPreparer(mayCompress(db))
    this.#writeFact = db.prepare('INSERT OR REPLACE INTO fact (name, value) VALUES (?, ?)')
    this.#removalMark = () => readRemovalMark(db)
  }

  writeAll(memTable: MemTable): void {
    for (const step of this.removal.removals(memTable)) while (!step().isDone);
    const rows: PreparedRow[] = []
    for (const actor of memTable.keptActors()) {
      let from = 0
      do {
        const row = this.preparer.row(actor, from)
        if (rows.push(row) === GROUP_ROWS_MAX) this.write(rows.splice(0))
        from = row.end
      } while (from < actor.entryCount)
    }
    this.write(rows)
    for (const step of [...this.removal.prunings(memTable), ...this.idSteps(memTable)])
      while (!step().isDone);
    this.finish(memTable)
  }

  idSteps(memTable: MemTable): RemovalStep[] {
    return idSteps(this.#ids, memTable)
  }

  /** Steps that copy the memtable's segments to their tables and search them for blobs, which leaves little for `finish`. */
  segmentSteps({ segments }: MemTable): RemovalStep[] {
    const steps: RemovalStep[] = []
    let some: PackedSegment[] = []
    let bytes = 0
    for (const segment of segments) {
      some.push(segment)
      bytes += segment.entries.length
      if (bytes < SEGMENT_STEP_BYTES) continue
      const [kept, rows] = [some, Math.ceil(bytes / SEGMENT_BYTES_PER_ROW)]
      steps.push(() => {
        this.#segments.keepUpTo(segment.number)
        for (const one of kept) blobHoldsIn(one)
        return { rows, isDone: true }
      })
      some = []
      bytes = 0
    }
    return steps
  }

  /** An actor's rows must be written in their order. */
  write(rows: readonly PreparedRow[]): void {
    const numbers = this.#writeActors(rows)
    const pages: unknown[] = []
    for (const { actor, page } of rows) {
      if (page === undefined) continue
      pages.push(
        numbers.get(actor.address) ?? this.#numberOf.get(actor.address),
        page.seq,
        page.last,
        page.json,
      )
    }
    this.#pages.run(pages)
  }

  /** Returns their row numbers. */
  #writeActors(rows: readonly PreparedRow[]): ReadonlyMap<Address, number> {
    this.#kinds.makeSpace()
    const values: unknown[] = []
    const written: WrittenActor[] = []
    for (const { actor, columns } of rows) {
      if (columns === undefined) continue
      const { index } = actor
      const kind = this.#kinds.idOf(columns)
      written.push({ actor, kind, times: columns.times })
      values.push(
        actor.address,
        actor.status,
        actor.version,
        actor.seq,
        actor.position,
        actor.at,
        columns.value,
        columns.states,
        columns.tags,
        finite(index.timerDueAt),
        finite(index.retryDueAt),
        index.owes ? 1 : 0,
        columns.checksum,
        columns.record,
        columns.quarantined,
        kind,
        columns.retrying,
        columns.attributes,
      )
    }
    const numbers = new Map(this.#actors.run(values) as [Address, number][])
    for (const { actor } of written) {
      if (actor.snapshots.length === 0) continue
      const no = numbers.get(actor.address)
      for (const { seq, record } of actor.snapshots) this.#writeSnapshot.run(no, seq, crc32(record), record)
      this.#dropSnapshots.run({ no })
    }
    this.summaries.writeActors(written, numbers)
    return numbers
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

function upsertOf(rows: string): string {
  return `INSERT INTO actor (address, ${COLUMNS.join(', ')}) VALUES ${rows}
    ON CONFLICT (address) DO UPDATE SET ${COLUMNS.map(name => `${name} = excluded.${name}`).join(', ')}
    RETURNING address, no`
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
