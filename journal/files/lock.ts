/**
 * The exclusive lock on a data directory, which keeps out a second writer. It is an operating system lock on `hold.db`,
 * taken through SQLite, so a killed process releases it immediately and leaves no stale lock. `holder.json` names the
 * holder, which stops writing once another one is named there (file-guard.ts).
 *
 * Two more locks are of the same kind. That on `election.db` orders the runtimes that compete for the directory. That
 * on `detached-<session>.db` shows that a former owner still runs activities.
 *
 * Locks do not cross every mount, such as that of Docker Desktop. So the holder also touches `holder.json` each second,
 * which other hosts can watch.
 */
import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync, utimesSync } from 'node:fs'
import { hostname } from 'node:os'
import { basename, join } from 'node:path'
import { clearInterval, setInterval } from 'node:timers'
import { setTimeout as delay } from 'node:timers/promises'
import type Database from 'better-sqlite3'
import { SetupError } from '#actors/errors/errors.ts'
import { openDatabase, translated } from './database.ts'
import { type JournalFiles, journalFiles, makeDirectory } from './directory.ts'
import { createPrivateFile, writePrivateFile } from './private-files.ts'

const STOP_IT =
  "stop that process, or use another data directory. To share the directory, or for hot reloads, give createRuntime ifHeld: 'share' or 'take'"

const RUN_IT_THERE =
  'its lock and its socket do not reach this host. Run the command there, as with docker exec, or stop that process'

const TOUCH_MS = 1_000
const WATCH_MS = 3_000
const WATCH_POLL_MS = 100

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
  /** What this holder has written to `holder.json`. */
  readonly holderText: string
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
  const lock = tryHold(files)
  if (lock === undefined) throw holderError(files, STOP_IT)
  // A holder removes `holder.json` when it releases the lock, so the file is left only after a kill.
  const wasKilled = existsSync(files.holder)
  const text = `${JSON.stringify(holder)}\n`
  try {
    writePrivateFile(files.holder, text)
  } catch (error) {
    lock.close()
    throw translated(error, files.holder)
  }
  const touching = setInterval(() => touch(files, text), TOUCH_MS).unref()
  return {
    wasKilled,
    holderText: text,
    release(isClean) {
      clearInterval(touching)
      // If the previous holder was killed and `isClean` is false, as after a failed open, `holder.json` stays, so that
      // the next holder learns of the kill. It also stays if it names another holder by now.
      if ((isClean || !wasKilled) && holderText(files) === text) rmSync(files.holder, { force: true })
      lock.close()
    },
  }
}

/** Updates the time of `holder.json`, unless the file is known to be deleted or to name another holder. */
function touch(files: JournalFiles, text: string): void {
  const isReplaced = unlessFails(() => holderText(files) !== text)
  const seconds = Date.now() / 1000
  if (isReplaced !== true) unlessFails(() => utimesSync(files.holder, seconds, seconds))
}

/** The last holder file that did not change while it was watched, with its time. It is not watched again. */
let abandoned: string | undefined

/**
 * Checks that no runtime on another host uses the directory, by watching whether `holder.json` is still being touched.
 * Call it before you treat a directory as stopped. It takes a few seconds if the last holder was killed on another
 * host. The age of the file would not do, since the clocks of hosts differ.
 * @throws SetupError `DirectoryHeld` if the lock is free here, but a holder on another host is running.
 */
export async function assertNotHeldElsewhere(directory: string): Promise<void> {
  const files = journalFiles(directory)
  // A text that changes with each touch of `holder.json`. It is undefined unless the file names a holder on another
  // host.
  const stamp = (): string | undefined => {
    const host = readHolder(files.holder)?.host
    if (host === undefined || host === hostname()) return undefined
    return unlessFails(() => `${files.holder} ${statSync(files.holder).mtimeMs}`)
  }
  const isLocked = (): boolean => unlessFails(() => lockedError(directory)) !== undefined
  const before = stamp()
  // A holder whose lock shows here needs no watching: whoever takes or checks the lock will find it.
  if (before === undefined || before === abandoned || isLocked()) return
  for (let ms = 0; ms < WATCH_MS; ms += WATCH_POLL_MS) {
    await delay(WATCH_POLL_MS)
    const now = stamp()
    if (now === before) continue
    // The file has changed. That is harmless if the holder has stopped, or if a holder whose lock shows here has begun.
    if (now === undefined || isLocked()) return
    throw holderError(files, RUN_IT_THERE)
  }
  abandoned = before
}

/** @throws SetupError `DirectoryHeld` if a runtime holds the lock. */
export function assertNotLocked(directory: string): void {
  const error = lockedError(directory)
  if (error !== undefined) throw error
}

/** The error `DirectoryHeld` that names the holder; undefined if the lock is free. */
export function lockedError(directory: string, advice = STOP_IT): SetupError | undefined {
  const files = journalFiles(directory)
  if (!existsSync(files.lock)) return undefined
  const lock = tryHold(files)
  lock?.close()
  return lock === undefined ? holderError(files, advice) : undefined
}

/** Takes the election lock, and returns a function that releases it. Returns undefined if another runtime has it. */
export function tryLockElection(directory: string): (() => void) | undefined {
  const { election } = journalFiles(directory)
  if (!existsSync(election)) makeDirectory(directory)
  const lock = tryLock(election)
  return lock && (() => void lock.close())
}

const SESSION_FILE = /^detached-(.+)\.db$/

/**
 * Takes the lock by which a former owner of the directory shows that it still runs activities. Returns a function that
 * releases the lock and removes its file.
 * @param session a unique name for that former owner
 * @throws SetupError
 */
export function lockSession(directory: string, session: string): () => void {
  const file = join(directory, `detached-${session}.db`)
  const lock = tryLock(file)
  return () => {
    lock?.close()
    removeLockFile(file)
  }
}

/** The sessions whose locks are held. Removes the files that killed processes have left. @throws SetupError */
export function lockedSessions(directory: string): string[] {
  return readdirSync(directory).flatMap(name => {
    const session = SESSION_FILE.exec(name)?.[1]
    if (session === undefined) return []
    const lock = tryLock(join(directory, name))
    if (lock === undefined) return [session]
    lock.close()
    removeLockFile(join(directory, name))
    return []
  })
}

function removeLockFile(file: string): void {
  try {
    rmSync(file, { force: true })
  } catch {
    // On Windows another process may have it open, and then removes it.
  }
}

/**
 * Takes the directory's lock, or returns undefined if another process holds it. A holder loses its lock if it reads the
 * lock's file, as when it copies the directory. It then still has the file open, which Linux shows, so it still counts
 * as the holder.
 */
function tryHold(files: JournalFiles): Database.Database | undefined {
  const lock = tryLock(files.lock)
  const pid = lock && readHolder(files.holder)?.pid
  if (pid === undefined || isThisProcess(pid) || !hasOpen(pid, files.lock)) return lock
  lock?.close()
  return undefined
}

/**
 * Returns whether an id is that of this process or of one of its threads. In a restarted container, a thread often gets
 * the id that the killed holder had.
 */
function isThisProcess(pid: number): boolean {
  return pid === process.pid || unlessFails(() => statSync(`/proc/self/task/${pid}`)) !== undefined
}

/** Returns whether a process has a file open. It returns false if `/proc` does not show that. */
function hasOpen(pid: number, file: string): boolean {
  const descriptors = `/proc/${pid}/fd`
  const isFile = (descriptor: string) => {
    if (basename(readlinkSync(descriptor)) !== basename(file)) return false
    const [open, named] = [statSync(descriptor), statSync(file)]
    return open.dev === named.dev && open.ino === named.ino
  }
  const names = unlessFails(() => readdirSync(descriptors)) ?? []
  return names.some(name => unlessFails(() => isFile(`${descriptors}/${name}`)))
}

/** Locks a file by a transaction that stays open until the connection is closed. Returns undefined if it is locked. */
function tryLock(file: string): Database.Database | undefined {
  let lock: Database.Database | undefined
  try {
    createPrivateFile(file)
    lock = openDatabase(file, { timeout: 0 })
    // A rollback journal on disk would be left behind by a killed holder, for the next one to roll back.
    lock.pragma('journal_mode = MEMORY')
    lock.exec('BEGIN EXCLUSIVE')
    return lock
  } catch (error) {
    lock?.close()
    if (/^SQLITE_(BUSY|LOCKED)/.test(String((error as { code?: unknown }).code))) return undefined
    throw translated(error, file)
  }
}

function holderError({ directory, holder: file }: JournalFiles, advice: string): SetupError {
  const holder = readHolder(file)
  const who =
    holder === undefined
      ? 'another process'
      : `${holder.program} (process ${holder.pid} on ${holder.host}, since ${new Date(holder.since).toISOString()})`
  return new SetupError('DirectoryHeld', `${directory} is in use by ${who}: ${advice}`, {
    directory,
    holder,
  })
}

function readHolder(file: string): Holder | undefined {
  return unlessFails(() => JSON.parse(readFileSync(file, 'utf8')) as Holder)
}

/** Returns the contents of `holder.json`, or undefined if there is no such file. */
export function holderText({ holder }: JournalFiles): string | undefined {
  try {
    return readFileSync(holder, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

function unlessFails<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
