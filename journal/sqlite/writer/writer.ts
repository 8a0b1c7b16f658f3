/**
 * Writes hash-chained commits and materializes them into tables. Owns the write connection, the high-water mark and WAL
 * checkpoints.
 *
 * Invariants: a commit is one transaction with one fsync, which SQLite performs on the WAL at COMMIT under
 * `synchronous = full`. Only commits that the caller knows to be durable are materialized. The mark is never ahead of
 * the disk. Tables can be rebuilt from segments, so materialization is never synced, and is postponed if the disk is
 * full.
 */

import { isJournalFull, SetupError } from '../../../actors/errors/errors.js'
import type { JournalMetadata } from '../../common/journal-metadata.js'
import { type Connection, type Durability, translated } from '../../files/database.js'
import { syncFile } from '../../files/directory.js'
import { clearErasureMark, megabytes, spaceNeeded } from '../../files/file-space.js'
import { HighWaterFile } from '../../files/high-water.js'
import { type PackedSegment, type Segment, sealSegment } from '../../segment/segment.js'
import { endOf, readMaterialized, unmaterializedSegments } from '../memtable/load.js'
import type { MemTable } from '../memtable/memtable.js'
import { MaterializedStates } from '../tables/actor-table.js'
import { FingerprintTable, MetadataRow } from '../tables/facts.js'
import { RecordPatches, SegmentTable } from '../tables/segment-table.js'
import { Backlog, type JournalLimits, type Progress } from './backlog.js'
import type { MaintenanceTask, Report } from './journal-writer.js'
import { KindBackfill, KindRows } from './kind-rows.js'
import { AttributeRows, Materializer } from './materializer.js'
import type { Pauses } from './pauses.js'
import { LetterRows } from './row-removal.js'
import { SegmentCleaner } from './segment-cleaner.js'
import { type CopierTask, WalCopier } from './wal-copier.js'
import { WriteAheadLog } from './write-ahead-log.js'

/** Segments loaded into the backlog per step after opening: a few milliseconds of work. */
const SEGMENTS_READ_AT_ONCE = 2

/** Entries in a slice after the disk was full: a slice must fit in the WAL as a whole. */
const SHORT_SLICE_ENTRIES = 32

export interface WriterDeps {
  readonly db: Connection
  readonly journal: string
  readonly highWater: string
  readonly durability: Durability
  readonly limits: JournalLimits
  readonly notify: (report: Report) => void
  /** The number of journals currently open for writing in the process. Default: 1. */
  readonly journals?: () => number
  /** Whether a request waits for this thread. Until then a slice goes on. Default: one always does. */
  readonly isAwaited?: () => boolean
  /** Default: no commit is ever expected. */
  readonly pauses?: Pick<Pauses, 'expectsCommit' | 'isEnding'>
  /** Starts a thread that copies the WAL. Default: checkpoints do all the work. */
  readonly startCopier?: (task: CopierTask) => void
}

export class Writer {
  readonly #deps: WriterDeps
  readonly #segments: SegmentTable
  readonly #patches = new RecordPatches()
  readonly #fingerprints: FingerprintTable
  readonly #cleaner: SegmentCleaner
  readonly #attributes: AttributeRows
  readonly #materializer: Materializer
  readonly #kinds: KindRows
  readonly #kindBackfill: KindBackfill
  readonly #backlog: Backlog
  readonly #wal: WriteAheadLog
  readonly #copier: WalCopier | undefined
  readonly #mark: HighWaterFile
  readonly #insert: (segments: readonly Segment[], metadata: JournalMetadata | undefined) => void
  readonly #insertMaterialized: (
    segments: readonly Segment[],
    memTable: MemTable,
    metadata: JournalMetadata | undefined,
  ) => void
  readonly #materializeSlice: () => Progress
  readonly #cleanSlice: () => boolean
  readonly #isAwaited: () => boolean
  /** Number of the last materialized commit. */
  #materialized: number
  /** `#materialized` when the cleaner's running pass began. */
  #cleaningUpTo: number | undefined
  /** The same for its last complete pass. */
  #cleanedUpTo = -1
  /** The commit up to which a compaction waits for removals. */
  #compactsUpTo: number | undefined
  #end: ReturnType<typeof endOf>
  /** Segments not yet loaded into the backlog. They are loaded gradually, so the first commits need not wait. */
  #unread: IterableIterator<Segment> | undefined
  #synchronous: Durability
  /** The disk was full. Background work stops until `materialize` is called again. */
  #isStalled = false
  /** The disk was full, and the backlog of that time is not materialized yet. Meanwhile the WAL is kept short. */
  #isShortOfSpace = false
  /** `materialize` was called: use the idle time to materialize everything. */
  #isIdle = false

  constructor(deps: WriterDeps) {
    const { db, journal, highWater, durability, limits } = deps
    this.#deps = deps
    this.#segments = new SegmentTable(db, journal)
    this.#fingerprints = new FingerprintTable(db)
    const letters = new LetterRows(db)
    this.#cleaner = new SegmentCleaner(db, this.#segments, damage => deps.notify({ kind: 'damaged', damage }))
    this.#cleanSlice = db.transaction(() => this.#cleaner.slice()).immediate
    this.#materialized = readMaterialized(db).number
    this.#attributes = new AttributeRows(db)
    const kinds = new KindRows(db)
    this.#kinds = kinds
    this.#kindBackfill = new KindBackfill(db, kinds)
    this.#materializer = new Materializer(db, this.#segments, letters, kinds, limits.auditRetainMs)
    const states = new MaterializedStates(db)
    this.#backlog = new Backlog(limits, address => states.find(address), deps.journals ?? (() => 1))
    this.#copier = deps.startCopier && new WalCopier(journal, deps.startCopier)
    this.#wal = new WriteAheadLog(db, journal, limits, this.#copier)
    const metadataRow = new MetadataRow(db)
    this.#insert = db.transaction((segments: readonly Segment[], metadata: JournalMetadata | undefined) => {
      for (const segment of segments) this.#segments.insert(segment, this.#patches)
      if (metadata !== undefined) metadataRow.write(metadata)
    }).immediate
    this.#insertMaterialized = db.transaction(
      (segments: readonly Segment[], memTable: MemTable, metadata: JournalMetadata | undefined) => {
        for (const segment of segments)
          if (this.#materializer.keepsRecords) this.#segments.insert(segment)
          else this.#segments.insertMaterialized(segment)
        if (metadata !== undefined) metadataRow.write(metadata)
        this.#materializer.writeAll(memTable)
      },
    ).immediate
    this.#isAwaited = deps.isAwaited ?? (() => true)
    const hasTime = () => !this.#isAwaited() && deps.pauses?.isEnding !== true
    this.#materializeSlice = db.transaction(() =>
      this.#isShortOfSpace
        ? this.#backlog.materialize(this.#materializer, SHORT_SLICE_ENTRIES)
        : this.#backlog.materializeLong(this.#materializer, hasTime),
    ).immediate
    this.#synchronous = durability
    this.#unread = unmaterializedSegments(db, this.#segments)
    this.#end = endOf(this.#segments.newest())
    this.#mark = new HighWaterFile(highWater, this.#end, limits.markSyncCommitsMax)
  }

  /**
   * Writes consecutive commits in one transaction. With durability `full`, the fsync happens when `#insert` commits
   * that transaction, before the mark is written and `committed` is reported.
   * @param metadata the journal's metadata after the last commit, if it changes.
   * @throws SetupError `JournalFull` and others; nothing was written.
   */
  commit(packed: readonly PackedSegment[], metadata: JournalMetadata | undefined): void {
    // The caller does not know yet that this commit is durable, so idle work must not materialize it.
    this.#isIdle = false
    const segments = this.#sealed(packed)
    try {
      if (this.#unread === undefined) this.#rotateIfFull()
      this.#releaseWal()
      this.#setSynchronous(this.#deps.durability)
      this.#insert(segments, metadata)
    } catch (error) {
      this.#patches.forget()
      throw this.#withSpaceNeeded(error, packed)
    }
    this.#end = endOf(segments.at(-1))
    if (this.#deps.durability === 'full') this.#markEnd()
    this.#deps.notify({ kind: 'committed', number: this.#end.number })
    this.#afterCommit(() => {
      // While the backlog is still loading, it will find these segments in the file.
      const isRead = this.#unread === undefined
      for (const segment of segments) {
        if (isRead) this.#backlog.add(segment)
        else if (this.#unread !== undefined) this.#loadMore()
        if (this.#unread === undefined) this.#keepUp()
      }
    })
  }

  /**
   * Writes and materializes commits that are already durable in the log, in one transaction. Each actor's row is
   * written once, and the segments' records are not stored. Falls back to `commit` if the rows do not fit on the disk.
   */
  commitAsRows(packed: readonly PackedSegment[], metadata: JournalMetadata | undefined): void {
    this.#ignoringDiskFull(() => this.#materializeAll())
    if (this.#unread !== undefined || !this.#backlog.isEmpty) return this.commit(packed, metadata)
    const segments = this.#sealed(packed)
    this.#setSynchronous('normal')
    try {
      this.#insertMaterialized(segments, this.#backlog.memTableOf(segments), metadata)
    } catch (error) {
      this.#kinds.forget()
      if (!isJournalFull(translated(error, this.#deps.journal))) throw error
      return this.commit(packed, metadata)
    }
    this.#end = endOf(segments.at(-1))
    const { number } = this.#end
    this.#deps.notify({ kind: 'committed', number })
    this.#noteMaterialized(number)
    this.#afterCommit()
  }

  /** An error here does not fail the commit that was just written; the next one is refused. */
  #afterCommit(work = () => {}): void {
    try {
      work()
      this.#checkpointIfDue()
    } catch (error) {
      this.#deps.notify({ kind: 'failed', error })
    }
  }

  #sealed(packed: readonly PackedSegment[]): readonly Segment[] {
    let end = this.#end
    return packed.map(one => {
      const { number, position } = end
      if (one.number !== number + 1 || one.first !== position + 1)
        throw new Error(
          `commit ${one.number} begins at position ${one.first}: expected ${number + 1} at ${position + 1}`,
        )
      const segment = sealSegment(one, end.hash)
      end = endOf(segment)
      return segment
    })
  }

  /** Requests that `work` materialize all commits so far. */
  materialize(): void {
    this.#isStalled = false
    this.#isIdle = true
    if (this.#unread === undefined && !this.#backlog.isMaterializing) this.#begin()
  }

  /**
   * Does a few milliseconds of background work. Returns whether there is more to do now; call it again once no commit
   * is expected.
   * @throws SetupError `JournalFull`; work then stops until `materialize` is called again.
   */
  work(): boolean {
    try {
      return this.#work()
    } catch (error) {
      throw this.#withSpaceNeeded(error)
    }
  }

  #work(): boolean {
    if (this.#isStalled) return false
    if (this.#unread !== undefined) {
      this.#loadMore()
      return true
    }
    if (this.#backlog.isMaterializing) {
      if (this.#writesAfterCommits) return this.#backlog.prepare(this.#isAwaited)
      this.#isStalled = true
      this.#slice()
      this.#isStalled = false
      return true
    }
    if (this.#isIdle && !this.#backlog.isEmpty) {
      this.#begin()
      return true
    }
    if (this.#clean()) return true
    if (!this.#kindBackfill.isDone || this.#materializer.summaries.needsBackfill) {
      this.#isStalled = true
      this.#backfill()
      this.#isStalled = false
      return true
    }
    if (!this.#isIdle) return false
    if (this.#wal.isOversized && this.#wal.restart()) return true
    this.#isIdle = false
    this.#mark.sync()
    if (this.#wal.needsIdleCheckpoint) this.#checkpoint()
    return false
  }

  get isMaterializing(): boolean {
    return this.#backlog.isMaterializing
  }

  /** Whether rows are written only by `#keepUp`: right after a commit, when the next one is furthest away. */
  get #writesAfterCommits(): boolean {
    return this.#deps.pauses?.expectsCommit === true && !this.#isIdle && !this.#backlog.hasRemovals
  }

  /** @throws SetupError */
  run(maintenanceTask: MaintenanceTask): number {
    if (maintenanceTask.kind === 'vacuum') return this.#vacuum(maintenanceTask.upTo)
    // Attributes can be recomputed, and a blob is synced with the commit that names it.
    const needsSync = maintenanceTask.kind !== 'attributes' && maintenanceTask.kind !== 'blob'
    this.#setSynchronous(needsSync ? this.#deps.durability : 'normal')
    const count = this.#deps.db.transaction(() => this.#do(maintenanceTask)).immediate()
    if (maintenanceTask.kind === 'blob') this.#checkpointIfDue()
    return count
  }

  beginCompaction(upTo: number): void {
    this.#isStalled = false
    this.#compactsUpTo = upTo
  }

  endCompaction(): void {
    this.#compactsUpTo = undefined
    this.#materializer.keepsRecords = false
  }

  /** Ends without materializing, because another writer continues. */
  release(): void {
    this.#copier?.stop()
    this.#mark.close()
  }

  /** Materializes as much as disk space allows, checkpoints the WAL and closes the mark. */
  close(): void {
    try {
      // If the disk is full, the segments remain and are materialized after the next open.
      this.#ignoringDiskFull(() => this.#materializeAll())
      this.#checkpoint()
    } finally {
      this.release()
    }
  }

  #do(maintenanceTask: Exclude<MaintenanceTask, { kind: 'vacuum' }>): number {
    switch (maintenanceTask.kind) {
      case 'catch-up':
        return 0
      case 'attributes':
        return this.#attributes.enter(maintenanceTask.entry)
      case 'blob':
        return this.#materializer.blobs.run(maintenanceTask.task)
      case 'fingerprint':
        return this.#fingerprints.record(
          maintenanceTask.type,
          maintenanceTask.version,
          maintenanceTask.fingerprint,
        )
    }
  }

  /** Backpressure: if the active memtable fills before the previous one is materialized, the commit waits for that. */
  #rotateIfFull(): void {
    if (!this.#backlog.isFull) return
    while (this.#backlog.isMaterializing) this.#slice()
    this.#begin()
  }

  #keepUp(): void {
    this.#ignoringDiskFull(() => {
      while (this.#backlog.isBehind) this.#slice()
    })
  }

  #materializeAll(): void {
    while (this.#unread !== undefined) this.#loadMore()
    while (!this.#backlog.isEmpty) {
      if (!this.#backlog.isMaterializing) this.#begin()
      while (this.#backlog.isMaterializing) this.#slice()
    }
  }

  /** Loads more segments than a commit adds, so loading eventually catches up. */
  #loadMore(): void {
    for (let count = 0; count < SEGMENTS_READ_AT_ONCE; count++) {
      const { value, done } = this.#unread!.next()
      if (done === true) {
        this.#unread = undefined
        return
      }
      this.#backlog.add(value)
    }
  }

  #backfill(): void {
    const { db } = this.#deps
    this.#setSynchronous('normal')
    if (this.#kindBackfill.isDone) db.transaction(() => this.#materializer.summaries.backfill()).immediate()
    else if (this.#rows(db.transaction(() => this.#kindBackfill.next()).immediate)) this.#kindBackfill.ended()
    this.#checkpointIfDue()
  }

  #begin(): void {
    if (this.#backlog.isEmpty) return
    this.#patches.forget()
    this.#backlog.begin(this.#materializer)
    this.#deps.notify({ kind: 'begun' })
  }

  #slice(): void {
    this.#releaseWal()
    this.#setSynchronous('normal')
    const number = this.#backlog.materialized(this.#rows(this.#materializeSlice))
    if (number !== undefined) this.#noteMaterialized(number)
  }

  #noteMaterialized(number: number): void {
    this.#materialized = number
    if (this.#isShortOfSpace && this.#backlog.rowBytes < this.#deps.limits.walBytesMax)
      this.#isShortOfSpace = false
    this.#deps.notify({ kind: 'materialized', number })
  }

  /**
   * Does a slice of the cleaner's work, and tells a waiting compaction when that is done. Returns whether there was
   * any.
   */
  #clean(): boolean {
    if (this.#compactsUpTo !== undefined && this.#cleanedUpTo >= this.#compactsUpTo) {
      this.#compactsUpTo = undefined
      this.#materializer.keepsRecords = true
      this.#deps.notify({ kind: 'cleaned' })
    }
    if (this.#materializer.keepsRecords || this.#cleanedUpTo === this.#materialized) return false
    if (this.#cleaningUpTo === undefined && !this.#cleaner.hasWork) {
      this.#cleanedUpTo = this.#materialized
      return true
    }
    this.#cleaningUpTo ??= this.#materialized
    this.#setSynchronous('normal')
    try {
      if (this.#cleanSlice()) {
        this.#cleanedUpTo = this.#cleaningUpTo
        this.#cleaningUpTo = undefined
        this.#deps.notify({ kind: 'freed' })
      }
    } catch (error) {
      this.#isStalled = true
      this.#cleaner.rewind()
      throw error
    }
    this.#checkpointIfDue()
    return true
  }

  #vacuum(upTo: number): number {
    const { db } = this.#deps
    this.#copier?.finish()
    db.exec('VACUUM')
    if (!this.#wal.empty()) return 0
    // A log whose truncation is lost in a power failure would bring the bytes back.
    syncFile(`${db.name}-wal`)
    clearErasureMark(db, upTo)
    return 1
  }

  /** Runs a transaction that writes actor rows, and clears the kind cache if it fails. */
  #rows<Result>(write: () => Result): Result {
    try {
      return write()
    } catch (error) {
      this.#kinds.forget()
      throw error
    }
  }

  /** Adds to a disk-full error how much free space is needed for the backlog's rows and the refused commits. */
  #withSpaceNeeded(thrown: unknown, refused: readonly PackedSegment[] = []): unknown {
    const { db, journal, limits } = this.#deps
    const error = translated(thrown, journal)
    if (!isJournalFull(error)) return thrown
    this.#isShortOfSpace = true
    while (this.#unread !== undefined) this.#loadMore()
    const refusedBytes = refused.reduce((sum, one) => sum + one.entries.length + one.records.length, 0)
    const added = this.#backlog.rowBytes + 3 * refusedBytes
    const { bytesToContinue, bytesToCompact } = spaceNeeded(db, journal, added, limits)
    const advice = `Free ${megabytes(bytesToContinue)} to continue, or ${megabytes(bytesToCompact)} to erase or compact`
    const details = { ...error.details, bytesToContinue, bytesToCompact }
    return new SetupError('JournalFull', `${error.message}. ${advice}`, details, error.cause)
  }

  /** Otherwise all rows of a memtable would be in the WAL at once, and many of its pages several times. */
  #releaseWal(): void {
    if (this.#isShortOfSpace && this.#wal.needsIdleCheckpoint) this.#checkpoint()
  }

  #ignoringDiskFull(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (!isJournalFull(translated(error, this.#deps.journal))) throw error
    }
  }

  /** Sets `PRAGMA synchronous` for the following transactions. It does not sync anything itself. */
  #setSynchronous(durability: Durability): void {
    if (this.#synchronous === durability) return
    this.#deps.db.exec(`PRAGMA synchronous = ${durability}`)
    this.#synchronous = durability
  }

  #checkpointIfDue(): void {
    if (!this.#wal.isLong) return
    // What has accumulated during a compaction's copy is checkpointed by the thread that copies.
    if (this.#materializer.keepsRecords && this.#wal.isFarBehind) return
    if (!this.#materializer.keepsRecords && !this.#isShortOfSpace && this.#wal.isLeftToCopier()) return
    this.#setSynchronous('normal')
    if (this.#wal.restart()) this.#markEnd()
  }

  #checkpoint(): void {
    if (this.#wal.empty()) this.#markEnd()
  }

  /** From now on, a shorter journal is detected as truncated. */
  #markEnd(): void {
    try {
      this.#mark.write(this.#end)
    } catch (error) {
      // The commit is still durable, and a lagging mark is safe.
      this.#deps.notify({ kind: 'damaged', damage: { what: 'high-water', reason: String(error) } })
    }
  }
}
