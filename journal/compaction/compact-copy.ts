/**
 * The copy that replaces a journal's file: made by `VACUUM INTO`, then brought up to date with the commits that came
 * meanwhile. The journal's writer keeps the records of those commits until the compaction ends.
 *
 * Invariant: the journal's own file is complete until the rename, and the copy is complete and synced before it.
 */

import { chmodSync, closeSync, existsSync, fsyncSync, openSync, renameSync, statSync } from 'node:fs'
import { SetupError } from '#actors/errors/errors.ts'
import { type Connection, checkpointWal, connect, openDatabase } from '../files/database.ts'
import { IS_WINDOWS, journalFiles, syncDirectory, syncFile } from '../files/directory.ts'
import type { Segment } from '../segment/segment.ts'
import { endOf, segmentsWithRecords } from '../sqlite/memtable/load.ts'
import { clearErasureMark, readMetadata, writeMetadata } from '../sqlite/tables/facts.ts'
import { SegmentTable } from '../sqlite/tables/segment-table.ts'
import { copyNewBlobs } from '../sqlite/writer/blob-rows.ts'
import type { JournalLimits } from '../sqlite/writer/journal-writer.ts'
import { BACKLOG_BYTES_MAX } from '../sqlite/writer/pacing.ts'
import { Writer } from '../sqlite/writer/writer.ts'
import { flushInSteps, type SyncedBytes } from './paced-io.ts'

/** WAL checkpoints in a row. Each covers what was committed during the one before, so all but the first are short. */
const WAL_CHECKPOINTS = 3
/** How often the copy catches up with the journal, and after how many of these passes both files get a WAL checkpoint. */
const PASSES = 6
const PASSES_WITH_WAL_CHECKPOINT = 4

export interface CompactJob {
  readonly kind: 'compact'
  /** Directories. Removing `to` cancels the job. */
  readonly from: string
  readonly to: string
  /** Descriptor of the journal's file. The job cannot open its own: closing that would drop SQLite's locks. */
  readonly descriptor: number
  /** How many bytes of the copy the parent thread has synced so far. */
  readonly synced: SyncedBytes
  /** Number of the commit up to which all removals are applied to rows and segments. */
  readonly upTo: number
  readonly limits: JournalLimits
}

/**
 * Makes the copy, and adds the commits that came meanwhile in **rounds** of limited size, until less than one round is
 * missing. It runs in a thread of its own. A later job for the same directory continues the copy.
 */
export async function makeCopy({ from, to, descriptor, synced, upTo, limits }: CompactJob): Promise<void> {
  const files = journalFiles(to)
  const source = connect(journalFiles(from).journal, { readOnly: true, durability: 'normal' })
  let db: Connection | undefined
  try {
    // The caller creates the file, so an empty file means that this is the first job.
    if (statSync(files.journal).size === 0) {
      source.pragma('synchronous = OFF')
      source.run('VACUUM INTO ?', files.journal)
      if (existsSync(to)) checkpointWalBeside(source, descriptor)
      await flushInSteps(files.journal, synced[0]!)
    }
    syncFile(files.journal)
    db = connect(files.journal, { readOnly: false, durability: 'normal' })
    // The mark says that the file may still hold bytes of erased actors. Up to `upTo`, the copy has none.
    clearErasureMark(db, upTo)
    const [original, copied] = [new SegmentTable(source), new SegmentTable(db)]
    const writer = new Writer({ ...files, db, durability: 'normal', limits, notify: () => {} })
    try {
      // A pass is the rounds that it takes to reach the journal's last commit (`isLast`). Each pass is shorter than the
      // one before, so few commits are left for `replaceByCopy`.
      for (let passes = 0; passes < PASSES && existsSync(to);) {
        const { round, isLast } = nextRound(
          segmentsWithRecords(original, endOf(copied.newest()).number),
          limits,
        )
        // This calls `copyNewBlobs(source, db)` within a transaction on each connection.
        source.transaction(db.transaction(copyNewBlobs))(source, db)
        if (round.length > 0) writer.commitAsRows(round, undefined)
        if (!isLast) continue
        passes++
        if (passes > PASSES_WITH_WAL_CHECKPOINT) continue
        // One of the first passes has ended. Without this WAL checkpoint, closing the copy would make a long one, while
        // new commits accumulate.
        checkpointWal(db)
        for (const connection of [source, db]) connection.pragma('shrink_memory')
        checkpointWalBeside(source, descriptor)
      }
    } finally {
      writer.finish()
    }
  } finally {
    db?.close()
    source.close()
  }
}

function nextRound(
  segments: Iterable<Segment>,
  limits: JournalLimits,
): { round: Segment[]; isLast: boolean } {
  const round: Segment[] = []
  let bytes = 0
  for (const segment of segments) {
    bytes += segment.entries.length + segment.records.length
    if (round.push(segment) >= limits.copyBufferCommitsMax || bytes >= BACKLOG_BYTES_MAX)
      return { round, isLast: false }
  }
  return { round, isLast: true }
}

/**
 * Makes WAL checkpoints of the live journal, whose log has grown during the copy. Doing that in this thread spares
 * commits the wait.
 */
function checkpointWalBeside(source: Connection, descriptor: number): void {
  using db = openDatabase(source.name, { fileMustExist: true })
  // SQLite syncs the database file only in a WAL checkpoint that reaches the last commit. Under load, only the writer's
  // checkpoint gets that far, so commits would wait for the sync of all pages that are written here. An open read
  // transaction keeps the writer's checkpoint from reaching the last commit until this thread has synced those pages.
  const checkpointAndSync = source.transaction(() => {
    // Any read would do. It makes the transaction take its read lock.
    source.pragma('user_version')
    db.pragma('wal_checkpoint(PASSIVE)')
    fsyncSync(descriptor)
  })
  for (let count = 0; count < WAL_CHECKPOINTS; count++) checkpointAndSync()
}

/**
 * Adds the last commits to the copy and renames it over the journal's file. Closes `source` if it succeeds.
 * @param source the only connection of this process to the journal.
 * @param replaced receives descriptors of the old files, for `releaseFile`, so that they are not freed in this call.
 * @throws SetupError `DirectoryHeld` when another program has the file open: it would go on reading the old one.
 */
export function replaceByCopy(source: Connection, directory: string, replaced: number[]): void {
  const { journal: copy } = journalFiles(directory)
  completeCopy(source, copy)
  chmodSync(copy, statSync(source.name).mode)
  if (!IS_WINDOWS) replaced.push(openSync(`${source.name}-wal`, 'r+'))
  try {
    source.exec('PRAGMA query_only = OFF; PRAGMA busy_timeout = 0; PRAGMA locking_mode = EXCLUSIVE')
    // Removes the write-ahead log, which must not be applied to the new file.
    source.pragma('journal_mode = DELETE')
  } catch (error) {
    throw /^SQLITE_(BUSY|LOCKED)/.test(String((error as { code?: unknown }).code))
      ? inUse(source.name)
      : error
  }
  if (IS_WINDOWS) return replaceClosed(source, copy)
  const old = openSync(source.name, 'r+')
  try {
    renameSync(copy, source.name)
    syncDirectory(source.name)
  } catch (error) {
    // It may still be the journal, whose locks a later close would drop.
    closeSync(old)
    throw error
  } finally {
    source.close()
  }
  replaced.push(old)
}

/**
 * Closes the journal and then renames the copy, as Windows requires. That fails if a reader has opened the file since.
 */
function replaceClosed(source: Connection, copy: string): void {
  source.close()
  try {
    renameSync(copy, source.name)
  } catch (error) {
    throw /^E(PERM|ACCES|BUSY)$/.test(String((error as { code?: unknown }).code)) ? inUse(source.name) : error
  }
}

export function inUse(file: string): SetupError {
  const message = `${file} cannot be compacted while another program has it open: close that program and try again. If it is Litestream, let the runtime run it, with the option 'litestream', or stop it in 'aroundCompaction'`
  return new SetupError('DirectoryHeld', message, { file })
}

/** Adds to the copy what it still lacks: the last commits, new blobs, the metadata and the fingerprints. */
function completeCopy(source: Connection, file: string): void {
  using db = connect(file, { readOnly: false, durability: 'normal' })
  const [original, copied] = [new SegmentTable(source), new SegmentTable(db)]
  const end = endOf(copied.newest())
  if (end.number > 0 && original.header(end.number)?.hash.equals(end.hash) !== true)
    throw new SetupError('JournalCorrupt', `${file} differs from the journal at commit ${end.number}`, {
      file,
    })
  db.transaction(() => {
    for (const segment of segmentsWithRecords(original, end.number)) copied.insert(segment)
    copyNewBlobs(source, db)
    writeMetadata(db, readMetadata(source))
    const insert = db.prepare('INSERT OR IGNORE INTO fingerprint VALUES (?, ?, ?)')
    for (const row of source.prepare('SELECT * FROM fingerprint').raw().all()) insert.run(row)
  })()
  if (!checkpointWal(db))
    throw new SetupError('JournalFull', `not enough disk space to finish the compacted copy ${file}`, {
      file,
    })
}
