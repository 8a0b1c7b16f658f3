/**
 * Opens and configures SQLite connections, and translates their errors.
 *
 * Invariant: a SQLite error that has a `SetupError` equivalent never leaves `journal/` untranslated.
 */
import { statSync } from 'node:fs'
import { dirname } from 'node:path'
import type Database from 'better-sqlite3'
import { isJournalFull, SetupError } from '../../actors/errors.js'
import { diskFullCode } from './disk-full.js'
import { openDatabase } from './native.js'

export type Connection = Database.Database
export type Statement = Database.Statement

/** `full`: a commit is on disk when `append` resolves. `normal`: after the next checkpoint. */
export type Durability = 'full' | 'normal'

/** Older versions can lose commits when a checkpoint races with a write (the WAL-reset bug, fixed in 3.51.3). */
const SQLITE_VERSION_MIN = [3, 51, 3] as const
const BUSY_MS_MAX = 5_000
/** How long a checkpoint under load waits for readers: enough for one share of a search. */
const SHORT_READ_MS = 3
const CACHE_KIB = 32 * 1024
/** Twice SQLite's default: actor rows have a few hundred bytes, segments tens of kilobytes. */
const PAGE_BYTES = 8192

export interface ConnectionOptions {
  readonly readOnly: boolean
  readonly durability: Durability
  /** Maximum size of the database, excluding the write-ahead log. */
  readonly bytesMax: number | undefined
}

/** @throws SetupError if the file cannot be opened or is not a database. */
export function connect(file: string, options: ConnectionOptions): Connection {
  return translating(file, () => {
    const inode = options.readOnly ? inodeOf(file) : undefined
    const db = openDatabase(file, {
      readonly: options.readOnly,
      fileMustExist: options.readOnly,
      timeout: BUSY_MS_MAX,
    })
    try {
      checkVersion(db)
      db.pragma(`cache_size = -${CACHE_KIB}`)
      db.pragma('temp_store = MEMORY')
      if (!options.readOnly) makeWritable(db, options)
      if (inode === undefined || inode === inodeOf(file)) return db
    } catch (error) {
      db.close()
      if (inode === undefined || inode === inodeOf(file)) throw error
    }
    // A compaction has replaced the file before this reader had its lock.
    db.close()
    return connect(file, options)
  })
}

function inodeOf(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.ino
}

function makeWritable(db: Connection, { durability, bytesMax }: ConnectionOptions): void {
  db.pragma(`page_size = ${PAGE_BYTES}`)
  const mode = db.pragma('journal_mode = WAL', { simple: true })
  if (mode !== 'wal') throw new Error(`SQLite's journal mode is '${mode}': expected 'wal'`)
  db.pragma(`synchronous = ${durability}`)
  // The writer schedules checkpoints itself: an automatic one would add to a commit's latency.
  db.pragma('wal_autocheckpoint = 0')
  if (bytesMax === undefined) return
  const pageBytes = db.pragma('page_size', { simple: true }) as number
  db.pragma(`max_page_count = ${Math.max(1, Math.floor(bytesMax / pageBytes))}`)
}

function checkVersion(db: Connection): void {
  const version = db.prepare('SELECT sqlite_version()').pluck().get() as string
  const found = version.split('.').map(Number)
  for (const [at, least] of SQLITE_VERSION_MIN.entries()) {
    if ((found[at] ?? 0) > least) return
    if ((found[at] ?? 0) < least)
      throw new Error(`SQLite is ${version}: expected ${SQLITE_VERSION_MIN.join('.')} or later`)
  }
}

/**
 * Checkpoints and truncates the WAL. The WAL then never holds pages older than the database, so losing any part of its
 * tail leaves a consistent journal. Returns false if a reader is active or the disk is full; the commits in the WAL are
 * unaffected.
 * @param mode with `RESTART`, the old pages stay valid until the next write.
 */
export function checkpoint(db: Connection, mode: 'TRUNCATE' | 'RESTART' = 'TRUNCATE'): boolean {
  db.pragma(`busy_timeout = ${mode === 'RESTART' ? SHORT_READ_MS : 0}`)
  try {
    return db.pragma(`wal_checkpoint(${mode})`, { simple: true }) === 0
  } catch (error) {
    if (isJournalFull(translated(error, db.name))) return false
    throw error
  } finally {
    db.pragma(`busy_timeout = ${BUSY_MS_MAX}`)
  }
}

/** Prepares each statement when it is first used. */
export function statementCache(db: Connection): (sql: string) => Statement {
  const statements = new Map<string, Statement>()
  return sql => {
    if (!statements.has(sql)) statements.set(sql, db.prepare(sql))
    return statements.get(sql)!
  }
}

/** Runs `work` and translates its errors, attributing them to `file`. */
export function translating<T>(file: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw translated(error, file)
  }
}

/** Converts a file system or SQLite error to a `SetupError`. Other errors are returned unchanged. */
export function translated(error: unknown, file: string): unknown {
  const code = (error as { code?: unknown } | null)?.code
  if (error instanceof SetupError || typeof code !== 'string') return error
  const because = (error as Error).message
  const details = { file, reason: code }
  if (/^SQLITE_(CORRUPT|NOTADB|FORMAT)/.test(code))
    return new SetupError('JournalCorrupt', `${file} is damaged: ${because}`, details, error)
  const fullCode = diskFullCode(error, file)
  if (fullCode !== undefined)
    return new SetupError(
      'JournalFull',
      `no room for ${file}: nothing was written, and it may be tried again once there is (${fullCode}: ${because})`,
      { file, reason: fullCode },
      error,
    )
  if (
    /^(SQLITE_READONLY|SQLITE_CANTOPEN|SQLITE_PERM|EROFS$|EACCES$|EPERM$|ENOTDIR$|EEXIST$|ENOENT$)/.test(code)
  )
    return new SetupError(
      'DirectoryUnwritable',
      `${dirname(file)} must be a directory that can be written to: ${because}`,
      details,
      error,
    )
  return error
}
