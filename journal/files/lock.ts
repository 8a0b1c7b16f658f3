/**
 * The exclusive lock on a data directory, which keeps out a second writer. It is an operating system lock on `hold.db`,
 * taken through SQLite, so a killed process releases it immediately and leaves no stale lock. `holder.json` only
 * identifies the holder.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type Database from 'better-sqlite3'
import { SetupError } from '../../actors/errors/errors.js'
import { openDatabase, translated } from './database.js'
import { type JournalFiles, journalFiles, makeDirectory } from './directory.js'

/** The process that holds the lock, as named in a `DirectoryHeld` error. */
export interface Holder {
  readonly pid: number
  readonly host: string
  /** Milliseconds since 1970. */
  readonly since: number
  /** Program name, for messages. */
  readonly program: string
}

export interface DirectoryLock {
  /** Whether the previous holder exited without releasing the lock. */
  readonly wasKilled: boolean
  /** Releases the lock. Unless `isClean`, the next holder sees the same `wasKilled` as this one. */
  release(isClean: boolean): void
}

/**
 * Locks a directory that contains several journals.
 * @throws as `lockDirectory`
 */
export function lockJournals(directory: string, holder: Holder): DirectoryLock {
  return lockDirectory(journalFiles(directory), holder)
}

/** @throws SetupError `DirectoryHeld` naming the holder. */
export function lockDirectory(files: JournalFiles, holder: Holder): DirectoryLock {
  makeDirectory(files.directory)
  const lock = takeLock(files)
  const wasKilled = existsSync(files.holder)
  try {
    writeFileSync(files.holder, `${JSON.stringify(holder)}\n`)
  } catch (error) {
    lock.close()
    throw translated(error, files.holder)
  }
  return {
    wasKilled,
    release(isClean) {
      if (isClean || !wasKilled) rmSync(files.holder, { force: true })
      lock.close()
    },
  }
}

/** @throws SetupError `DirectoryHeld` if a runtime holds the lock. */
export function assertNotHeld(directory: string): void {
  const files = journalFiles(directory)
  if (existsSync(files.hold)) takeLock(files).close()
}

function takeLock(files: JournalFiles): Database.Database {
  let lock: Database.Database | undefined
  try {
    lock = openDatabase(files.hold, { timeout: 0 })
    // A rollback journal on disk would be left behind by a killed holder, for the next one to roll back.
    lock.pragma('journal_mode = MEMORY')
    lock.exec('BEGIN EXCLUSIVE')
    return lock
  } catch (error) {
    lock?.close()
    if (/^SQLITE_(BUSY|LOCKED)/.test(String((error as { code?: unknown }).code))) throw heldError(files)
    throw translated(error, files.hold)
  }
}

function heldError({ directory, holder: file }: JournalFiles): SetupError {
  const holder = readHolder(file)
  const who =
    holder === undefined
      ? 'another process'
      : `${holder.program} (process ${holder.pid} on ${holder.host}, since ${new Date(holder.since).toISOString()})`
  return new SetupError(
    'DirectoryHeld',
    `${directory} is in use by ${who}: stop that process, or use another data directory`,
    {
      directory,
      holder,
    },
  )
}

function readHolder(file: string): Holder | undefined {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as Holder
  } catch {
    return undefined
  }
}
