/**
 * The part of backup and restore that runs in a worker thread, so that it never blocks the engine.
 *
 * A backup copies pages within one read transaction, so it ends at a commit boundary despite concurrent commits. The
 * whole copy is verified before the manifest is written.
 */

import { createHash } from 'node:crypto'
import {
  chmodSync,
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readFileSync,
  readSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { SetupError } from '#actors/errors/errors.ts'
import type { BackedUp } from '#actors/ports/journal.ts'
import { type Connection, connect, fileBytes, openDatabase, translated } from '../files/database.ts'
import { type JournalFiles, journalFiles, syncFile } from '../files/directory.ts'
import { HighWaterFile, type HighWaterMark, readHighWater } from '../files/high-water.ts'
import { checkHighWater, endOf } from '../sqlite/memtable/load.ts'
import { dropLitestreamTables } from '../sqlite/tables/litestream-tables.ts'
import { assertJournal } from '../sqlite/tables/migrate.ts'
import { SegmentTable } from '../sqlite/tables/segment-table.ts'
import { assertChainIntact, assertPagesIntact } from './integrity.ts'

export interface BackupJob {
  readonly kind: 'backup' | 'restore'
  /** Source and target directory. A restore also takes a bare journal file. */
  readonly from: string
  readonly to: string
  /** Pages copied per step. */
  readonly stepPages: number
  /** The copy is synced after this many bytes, because a large unsynced backlog would delay the fsync of commits. */
  readonly syncBytes: number
}

const READ_BYTES = 1024 * 1024

export async function runBackupJob(job: BackupJob): Promise<BackedUp> {
  if (isBareJournal(job.from)) return restoreBare(job)
  const [from, to] = [journalFiles(job.from), journalFiles(job.to)]
  // The copy needs these settings too, which are kept in files beside the journal.
  for (const setting of ['formatHold', 'legacyRedact'] as const) {
    if (!existsSync(from[setting])) continue
    copyFileSync(from[setting], to[setting])
    syncFile(to[setting])
  }
  return job.kind === 'backup' ? backup(job) : restore(job)
}

/** Returns whether the path names a single journal file, and not the directory of a backup. */
export function isBareJournal(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isFile() === true
}

async function backup(job: BackupJob): Promise<BackedUp> {
  const from = journalFiles(job.from)
  const to = journalFiles(job.to)
  // The high-water mark records the journal's last commit, and shows whether the database has lost its end. It is read
  // before the database, since a later mark could belong to a commit made in between.
  const mark = readHighWater(from.highWater)
  // An earlier restore may have left a file of commands for the runtime to apply. It is also copied before the
  // database, since the runtime deletes the file once those commands are committed.
  const commandsSha256 = copyCommands(from, to)
  const db = reader(from)
  let end: HighWaterMark
  try {
    db.exec('BEGIN')
    const segments = new SegmentTable(db)
    end = endOf(segments.newest())
    checkHighWater(from, mark, segments)
    await copyPages(db, to.journal, job)
  } finally {
    db.close()
  }
  const copy = connect(to.journal, { readOnly: false, durability: 'full' })
  try {
    // Leaves a single file, which can be opened on a read-only disk.
    copy.pragma('journal_mode = DELETE')
    dropLitestreamTables(copy)
    assertChainIntact(copy, end)
    assertPagesIntact(copy)
  } finally {
    copy.close()
  }
  const { sha256, bytes } = digestOf(to.journal)
  writeMark(to, end)
  const manifest = { position: end.position, commits: end.number, bytes, sha256, commandsSha256 }
  for (const file of [to.journal, writeManifest(job.to, manifest)]) syncFile(file)
  return { position: end.position, bytes }
}

function restore({ from, to }: BackupJob): BackedUp {
  const source = journalFiles(from)
  const target = journalFiles(to)
  const manifest = readManifest(from)
  copyFileSync(source.journal, target.journal)
  const { sha256, bytes } = digestOf(target.journal)
  if (sha256 !== manifest.sha256)
    throw new SetupError(
      'JournalCorrupt',
      `${source.journal} does not match the backup's manifest: expected ${manifest.bytes} bytes with SHA-256 ${manifest.sha256}, found ${bytes} bytes with ${sha256}`,
      { file: source.journal, expected: manifest.sha256, found: sha256 },
    )
  if (copyCommands(source, target) !== manifest.commandsSha256)
    throw new SetupError(
      'JournalCorrupt',
      `${source.commands} is missing or does not match the backup's manifest`,
      {
        file: source.commands,
      },
    )
  const db = reader(target)
  try {
    const segments = new SegmentTable(db)
    checkHighWater(source, readHighWater(source.highWater), segments)
    const end = endOf(segments.newest())
    assertChainIntact(db, end)
    writeMark(target, end)
  } catch (error) {
    // SQLite's general error: a damaged schema may still parse, and then lacks a table or a column.
    if ((error as { code?: unknown }).code !== 'SQLITE_ERROR') throw error
    const message = `${source.journal} is damaged: ${(error as Error).message}`
    throw new SetupError('JournalCorrupt', message, { file: source.journal }, error)
  } finally {
    db.close()
  }
  syncFile(target.journal)
  return { position: manifest.position, bytes }
}

/**
 * Restores from a single journal file, as Litestream restores one. Such a file has no high-water mark, so whoever names
 * it accepts that it may lack the last commits.
 */
function restoreBare({ from, to }: BackupJob): BackedUp {
  const beside = journalFiles(dirname(from))
  if (fileBytes(`${from}-wal`) > 0 || (from === beside.journal && existsSync(beside.highWater)))
    throw new SetupError(
      'InvalidDefinition',
      `${from} is not a bare journal, since it has a write-ahead log or a high-water mark: name a file that 'litestream restore' wrote, or the directory of a backup`,
      { file: from },
    )
  const target = journalFiles(to)
  copyFileSync(from, target.journal)
  chmodSync(target.journal, 0o600)
  let db: Connection | undefined
  try {
    db = openDatabase(target.journal, {})
    assertJournal(db)
    assertPagesIntact(db, 'integrity_check')
    const end = endOf(new SegmentTable(db).newest())
    assertChainIntact(db, end)
    // SQLite reads the missing part of a last page as zeros.
    if (fileBytes(from) % Number(db.value('PRAGMA page_size')) !== 0)
      throw new SetupError('JournalCorrupt', `${from} is damaged: its end is missing`, { file: from })
    db.pragma('journal_mode = DELETE')
    dropLitestreamTables(db)
    writeMark(target, end)
    return { position: end.position, bytes: fileBytes(target.journal) }
  } catch (thrown) {
    // The checks ran on the copy, but the damage is in the user's file, so the error names that file. A full disk does
    // concern the copy.
    const error = translated(thrown, target.journal)
    if (!(error instanceof SetupError) || error.code === 'JournalFull') throw error
    throw new SetupError(
      error.code,
      error.message.replace(target.journal, () => from),
      { ...error.details, file: from },
    )
  } finally {
    db?.close()
    syncFile(target.journal)
  }
}

/** Copies the file of restored commands, and returns its SHA-256. Returns undefined if there is no such file. */
function copyCommands(from: JournalFiles, to: JournalFiles): string | undefined {
  try {
    copyFileSync(from.commands, to.commands)
  } catch (error) {
    if (existsSync(from.commands)) throw error
    return undefined
  }
  syncFile(to.commands)
  return digestOf(to.commands).sha256
}

function reader({ journal }: JournalFiles): Connection {
  return connect(journal, { readOnly: true, durability: 'full' })
}

async function copyPages(db: Connection, file: string, { stepPages, syncBytes }: BackupJob): Promise<void> {
  const pageBytes = db.pragma('page_size', { simple: true }) as number
  const syncPages = Math.max(1, Math.floor(syncBytes / pageBytes))
  let synced: number | undefined
  await db.backup(file, {
    progress({ totalPages, remainingPages }) {
      const copied = totalPages - remainingPages
      if (copied - (synced ?? 0) >= syncPages) {
        syncFile(file)
        synced = copied
      }
      // better-sqlite3 takes the result as the number of pages to copy in the next step.
      return stepPages
    },
  })
}

/**
 * Creates the copy's high-water mark. The constructor writes and syncs the file, so its sync interval (1) is unused.
 */
function writeMark(files: JournalFiles, end: HighWaterMark): void {
  new HighWaterFile(files.highWater, end, 1).close()
}

function digestOf(file: string): { sha256: string; bytes: number } {
  const hash = createHash('sha256')
  const chunk = Buffer.allocUnsafe(READ_BYTES)
  let bytes = 0
  const fd = openSync(file, 'r')
  try {
    for (let read = readSync(fd, chunk); read > 0; read = readSync(fd, chunk)) {
      hash.update(chunk.subarray(0, read))
      bytes += read
    }
  } finally {
    closeSync(fd)
  }
  return { sha256: hash.digest('hex'), bytes }
}

/** `backup.json`, the manifest against which a restore verifies the backup. */
export interface Manifest {
  /** Position of the last entry. */
  readonly position: number
  /** Number of commits. */
  readonly commits: number
  /** Size of journal.db. */
  readonly bytes: number
  readonly sha256: string
  /** The SHA-256 of the file of restored commands, if there is one. */
  readonly commandsSha256?: string
}

export function manifestFile(directory: string): string {
  return join(directory, 'backup.json')
}

function writeManifest(directory: string, manifest: Manifest): string {
  const file = manifestFile(directory)
  writeFileSync(file, `${JSON.stringify(manifest)}\n`)
  return file
}

/** @throws SetupError `JournalMissing` if there is no backup, `JournalCorrupt` if the manifest is invalid. */
export function readManifest(directory: string): Manifest {
  const file = manifestFile(directory)
  if (!existsSync(file))
    throw new SetupError(
      'JournalMissing',
      `there is no backup in ${directory}: backup.json is missing. Use a directory that 'perdure backup' created`,
      { directory },
    )
  try {
    const manifest = JSON.parse(readFileSync(file, 'utf8')) as Manifest
    const { position, commits, bytes, sha256 } = manifest
    if ([position, commits, bytes].every(Number.isSafeInteger) && /^[0-9a-f]{64}$/.test(sha256))
      return manifest
  } catch {
    // Reported below.
  }
  throw new SetupError('JournalCorrupt', `${file} is damaged: it is not a valid backup manifest`, { file })
}
