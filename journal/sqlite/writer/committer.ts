/**
 * Makes commits durable: chains them by hash, writes them and moves the high-water mark. All other transactions of the
 * write connection pass through here too, so this file decides what is synced.
 *
 * The high-water mark is a file that names the last durable commit, so that a truncated journal is noticed. The "index"
 * is SQLite's index of its write-ahead log (WAL). Another program that opens the journal can leave that index
 * incomplete, so it is rebuilt before the next write.
 *
 * Invariants: a commit is one transaction with one fsync, which SQLite performs on the WAL at COMMIT under
 * `synchronous = full`. The mark is never ahead of the disk.
 */

import type { JournalMetadata } from '../../common/commits.ts'
import type { Durability } from '../../files/database.ts'
import { syncFile } from '../../files/directory.ts'
import type { FileGuard } from '../../files/file-guard.ts'
import { HighWaterFile, type HighWaterMark } from '../../files/high-water.ts'
import { type PackedSegment, type Segment, sealSegment } from '../../segment/segment.ts'
import { haltIfTerminating } from '../../threads/termination.ts'
import { endOf } from '../memtable/load.ts'
import { clearErasureMark, writeMetadata } from '../tables/facts.ts'
import { litestreamWrites } from '../tables/litestream-tables.ts'
import { RecordPatches, SegmentTable } from '../tables/segment-table.ts'
import type { JournalLimits, Report } from './journal-writer.ts'
import { type CopierJob, WalCopier } from './wal-copier.ts'
import { WriteAheadLog } from './write-ahead-log.ts'
import { WriteLock, type WriteLockDeps } from './write-lock.ts'

export interface CommitterDeps extends WriteLockDeps {
  readonly journal: string
  readonly highWater: string
  readonly durability: Durability
  readonly limits: JournalLimits
  readonly notify: (report: Report) => void
  /** Absent for a file that no other program knows of. */
  readonly guard?: FileGuard
  /** Starts a thread that copies the WAL. Default: WAL checkpoints do all the work. */
  readonly startCopier?: (job: CopierJob) => void
}

/** Runs `work` in a transaction. */
export type Transaction = <Result>(work: () => Result) => Result

/** What `#immediate` returns, without running its work, if the index must be rebuilt first. */
const STALE_INDEX = Symbol('stale index')

export class Committer {
  readonly segments: SegmentTable
  readonly patches = new RecordPatches()
  readonly wal: WriteAheadLog
  readonly #deps: CommitterDeps
  readonly #mark: HighWaterFile
  readonly #lock: WriteLock
  readonly #immediate: Transaction
  /** Changes when another connection has written, or has built the index of the WAL again. */
  #dataVersion: number | undefined
  #litestreamWrites: number | undefined
  #end: HighWaterMark
  #synchronous: Durability

  constructor(deps: CommitterDeps) {
    const { db, journal, limits, startCopier } = deps
    this.#deps = deps
    this.segments = new SegmentTable(db)
    this.wal = new WriteAheadLog(db, journal, limits, startCopier && new WalCopier(journal, startCopier))
    this.#lock = new WriteLock(deps)
    this.#immediate = db.transaction((work: () => unknown) => (this.#isIndexKnown() ? work() : STALE_INDEX))
      .immediate as Transaction
    this.#noteDataVersion()
    this.#synchronous = deps.durability
    // While a thread is being terminated, its queries return no rows. `haltIfTerminating` then never returns, which
    // keeps a wrong end out of the mark.
    this.#end = endOf(this.segments.newest())
    haltIfTerminating()
    this.#mark = new HighWaterFile(deps.highWater, this.#end, limits.markSyncCommitsMax)
  }

  /** Number of the last commit. */
  get number(): number {
    return this.#end.number
  }

  /** Chains consecutive commits to the last one. */
  seal(packed: readonly PackedSegment[]): readonly Segment[] {
    let end = this.#end
    return packed.map(commit => {
      const { number, position } = end
      if (commit.number !== number + 1 || commit.first !== position + 1)
        throw new Error(
          `commit ${commit.number} begins at position ${commit.first}: expected ${number + 1} at ${position + 1}`,
        )
      const segment = sealSegment(commit, end.hash)
      end = endOf(segment)
      return segment
    })
  }

  /**
   * Writes sealed commits in one transaction. With durability `full`, the fsync happens when that transaction commits,
   * before the mark is written.
   */
  append(segments: readonly Segment[], metadata: JournalMetadata | undefined): void {
    try {
      this.synced(() => {
        for (const segment of segments) this.segments.insert(segment, this.patches)
        if (metadata !== undefined) writeMetadata(this.#deps.db, metadata)
      })
    } catch (error) {
      this.patches.forget()
      throw error
    }
    this.#end = endOf(segments.at(-1))
    if (this.#deps.durability === 'full') this.#markEnd()
  }

  /**
   * Writes sealed commits that are already durable elsewhere, in one transaction with their rows. Their records are
   * stored only with `keepsRecords`.
   */
  appendWithRows(
    segments: readonly Segment[],
    metadata: JournalMetadata | undefined,
    keepsRecords: boolean,
    writeRows: () => void,
  ): void {
    this.unsynced(() => {
      for (const segment of segments)
        if (keepsRecords) this.segments.insert(segment)
        else this.segments.insertMaterialized(segment)
      if (metadata !== undefined) writeMetadata(this.#deps.db, metadata)
      writeRows()
    })
    this.#end = endOf(segments.at(-1))
  }

  /** A transaction that is as durable as a commit. */
  readonly synced: Transaction = work => {
    this.#setSynchronous(this.#deps.durability)
    return this.#transaction(work)
  }

  /** A transaction for what can be derived again after a crash. */
  readonly unsynced: Transaction = work => {
    this.#setSynchronous('normal')
    return this.#transaction(work)
  }

  /** A WAL checkpoint that keeps the file for the next commits. */
  restartWal(): void {
    if (this.shrinkWal()) this.#markEnd()
  }

  /** As `restartWal`, without moving the mark. Returns whether it was done. */
  shrinkWal(): boolean {
    this.#setSynchronous('normal')
    this.checkFiles()
    return this.wal.restart()
  }

  /** A WAL checkpoint that truncates the file. Returns whether it was done. */
  emptyWal(): boolean {
    this.checkFiles()
    const isDone = this.wal.empty()
    if (isDone) this.#markEnd()
    return isDone
  }

  syncMark(): void {
    this.#mark.sync()
  }

  /** Compacts the file in place. Returns false if a reader kept the WAL from being emptied. */
  vacuum(upTo: number): boolean {
    const { db } = this.#deps
    this.wal.copier?.finish()
    this.checkFiles()
    this.#lock.run(() => db.exec('VACUUM'))
    this.#noteDataVersion()
    if (!this.wal.empty()) return false
    // A log whose truncation is lost in a power failure would bring the bytes back.
    syncFile(`${db.name}-wal`)
    clearErasureMark(db, upTo)
    return true
  }

  close(): void {
    this.wal.copier?.stop()
    this.#mark.close()
  }

  /** Runs `work` in a transaction. The files are checked under its write lock, so no other writer gets in between. */
  #transaction<Result>(work: () => Result): Result {
    for (;;) {
      const result = this.#lock.run(() => this.#immediate<Result | typeof STALE_INDEX>(work))
      // The mark must not pass a COMMIT that was skipped.
      haltIfTerminating()
      if (result !== STALE_INDEX) return result as Result
      this.#rebuildIndex()
    }
  }

  /**
   * Checks the files, and rebuilds the log's index if another connection has changed the journal. Call it before a WAL
   * checkpoint, including the one that closing the last connection makes.
   */
  checkFiles(): void {
    if (!this.#isIndexKnown()) this.#rebuildIndex()
  }

  /**
   * Returns true if no other program has touched the journal's files. Call it right after `append`. This connection can
   * tell without reading a page, while any other would have to read the commit. After false, the journal checks for
   * itself.
   */
  confirmsCommit(): boolean {
    const { durability, guard } = this.#deps
    try {
      if (durability !== 'full' || !this.#isIndexKnown() || guard?.hasLogHeader() !== true) return false
      const end = this.wal.endOffset()
      if (end === undefined) return false
      if (!guard.isLogShorterThan(end)) return true
      // The log's file ends before the commit does. If the end offset has changed, a checkpoint has just emptied the
      // log. Otherwise another program has truncated it, and the index is invalidated, so that the journal's own check
      // finds only what a restart would find.
      if (this.wal.endOffset() === end) guard.invalidateIndex()
      return false
    } catch {
      // The commit is written, so it must not be refused. The journal's own check reports the cause.
      return false
    }
  }

  /**
   * Returns whether no other connection has written, or has rebuilt the log's index, since this one last looked.
   * @throws SetupError `JournalFailed` if the journal must not be written any more.
   */
  #isIndexKnown(): boolean {
    const { db, guard } = this.#deps
    guard?.check()
    return guard === undefined || db.value('PRAGMA data_version') === this.#dataVersion
  }

  /** Called after another connection has written. Throws if the last commit is no longer the one written here. */
  #rebuildIndex(): void {
    const { db, guard } = this.#deps
    // If the other writer was Litestream, the index is kept. Litestream respects SQLite's locks, and it writes each
    // second while the log is long, whereas each new index takes a read of the whole log.
    const isByLitestream =
      this.#litestreamWrites !== undefined && litestreamWrites(db) !== this.#litestreamWrites
    haltIfTerminating()
    if (!isByLitestream) guard?.invalidateIndex()
    this.#noteDataVersion()
    if (guard !== undefined && !endOf(this.segments.newest()).hash.equals(this.#end.hash))
      throw guard.failure(`another program has changed it: its last commit is no longer ${this.#end.number}`)
  }

  #noteDataVersion(): void {
    this.#dataVersion = this.#deps.db.value('PRAGMA data_version')
    this.#litestreamWrites = litestreamWrites(this.#deps.db)
  }

  /** Sets `PRAGMA synchronous` for the following transactions. It does not sync anything itself. */
  #setSynchronous(durability: Durability): void {
    if (this.#synchronous === durability) return
    this.#deps.db.exec(`PRAGMA synchronous = ${durability}`)
    this.#synchronous = durability
  }

  /** Moves the high-water mark to the last commit. From now on, a shorter journal is detected as truncated. */
  #markEnd(): void {
    try {
      this.#mark.write(this.#end)
    } catch (error) {
      // The commit is still durable, and a lagging mark is safe.
      this.#deps.notify({ kind: 'damaged', damage: { what: 'high-water', reason: String(error) } })
    }
  }
}
