/**
 * Backup and restore of a journal. Each runs in a worker thread and creates its target directory atomically.
 *
 * A backup can be taken while a runtime is running. It is consistent as of one commit and blocks no commits, and its
 * journal is as after a clean shutdown. During a backup the write-ahead log cannot be truncated, so it grows with each
 * commit.
 *
 * A restored journal continues from the backup's position: activities that were pending then run again with the same
 * idempotency keys, whatever happened since. Running it beside the original duplicates every actor.
 */

import {
  accessSync,
  chmodSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { SetupError } from '#actors/errors/errors.ts'
import type { BackedUp } from '#actors/ports/journal.ts'
import { translated } from '../files/database.ts'
import { journalFiles, makeDirectory, syncDirectory } from '../files/directory.ts'
import { assertNotLocked } from '../files/lock.ts'
import { PRIVATE_FILE, PRIVATE_FOLDER } from '../files/private-files.ts'
import { downloadReplica } from '../replication/litestream.ts'
import { readByThread } from '../threads/reading-threads.ts'
import { inWorker } from '../threads/start-thread.ts'
import { type BackupJob, isBareJournal, readManifest } from './jobs.ts'

/** Pages that a backup copies at a time, and bytes after which it syncs. */
const BACKUP_STEP_PAGES = 256
const BACKUP_SYNC_BYTES = 2 * 1024 * 1024

/** The subdirectory in which a copy is built if its target directory cannot be replaced. */
const INSIDE = '.unfinished'
/**
 * A directory with only these entries counts as empty for a restore. A new volume has `lost+found`, and a refused start
 * with `ifHeld` leaves `election.db`.
 */
const WITHOUT_DATA = [INSIDE, 'lost+found', 'election.db']

export interface CopyOptions {
  /** The moment of a replica to restore, in RFC 3339. Default: its newest. */
  readonly timestamp?: string
  /** Lets the restore of a replica replace the later commits of that replica. */
  readonly replaceReplica?: boolean
  /** Aborts the copy and removes its files. */
  readonly signal?: AbortSignal
  /** Changes the copy before it gets its name. */
  readonly amend?: (unfinished: string) => Promise<void>
}

/**
 * Copies the journal in a directory, locked or not, as of its last commit at the time of the call.
 * @throws SetupError `DirectoryNotEmpty`, `DirectoryUnwritable`, `JournalTruncated`, `JournalCorrupt`, `JournalFull`;
 *   the signal's reason.
 */
export function backupJournal(from: string, to: string, options: CopyOptions = {}): Promise<BackedUp> {
  return copy('backup', from, to, options)
}

export function isReplicaUrl(backup: string): boolean {
  return /^[a-z][a-z\d]+:\/\//.test(backup)
}

/**
 * Creates a data directory from a backup, a bare journal file or the URL of a replica, after verifying it and every commit.
 * @throws SetupError `JournalMissing` if there is no backup, `JournalCorrupt` or `JournalTruncated` if it is damaged,
 *   `DirectoryHeld`, `DirectoryNotEmpty`, `DirectoryUnwritable`, `JournalFull`; the signal's reason.
 */
export async function restoreJournal(
  backup: string,
  directory: string,
  options: CopyOptions = {},
): Promise<BackedUp> {
  if (!isReplicaUrl(backup) && !isBareJournal(backup)) {
    readManifest(backup)
    assertNotLocked(backup)
  }
  return copy('restore', backup, directory, options)
}

function copy(
  kind: BackupJob['kind'],
  from: string,
  to: string,
  { signal, amend, timestamp, replaceReplica }: CopyOptions,
): Promise<BackedUp> {
  const create = kind === 'restore' ? restoredDirectory : atomicDirectory
  return create(to, async unfinished => {
    signal?.throwIfAborted()
    const download = isReplicaUrl(from) ? join(unfinished, 'download', 'replica.db') : undefined
    if (download !== undefined) await downloadReplica(from, download, { signal, timestamp })
    const job: BackupJob = {
      kind,
      from: download ?? from,
      to: unfinished,
      stepPages: BACKUP_STEP_PAGES,
      syncBytes: BACKUP_SYNC_BYTES,
    }
    // `readByThread` makes a compaction wait for this job before it replaces the journal's file.
    const copied = await readByThread(from, inWorker<BackedUp>('copy', job, `a ${kind}`, signal))
    if (download !== undefined) rmSync(dirname(download), { recursive: true })
    // The replica may have later commits than the restored moment. This empty file forbids the runtime to replace them.
    if (download !== undefined && !replaceReplica) writeFileSync(journalFiles(unfinished).keepReplica, '')
    await amend?.(unfinished)
    return copied
  })
}

/**
 * Creates a directory atomically: it is filled under a temporary name and then renamed.
 *
 * Invariant: a failure leaves nothing behind. Only a process that is killed, or cannot remove it, leaves `<name>.unfinished`, which is
 * never used as the result.
 * @throws SetupError `DirectoryHeld`, `DirectoryNotEmpty`, `DirectoryUnwritable`; whatever `fill` throws.
 */
export async function atomicDirectory<Filled>(
  directory: string,
  fill: (unfinished: string) => Promise<Filled>,
): Promise<Filled> {
  const target = resolve(directory)
  assertFree(target)
  makeDirectory(dirname(target))
  const unfinished = `${target}.unfinished`
  begin(unfinished)
  try {
    const filled = await fill(unfinished)
    // `syncDirectory` syncs the directory that contains its argument: here the copy, and below the target's parent.
    syncDirectory(journalFiles(unfinished).journal)
    // Checked again: a runtime may have started there meanwhile.
    assertFree(target)
    rmSync(target, { recursive: true, force: true })
    renameSync(unfinished, target)
    syncDirectory(target)
    return filled
  } catch (error) {
    discard(unfinished)
    const failure = translated(error, journalFiles(target).journal)
    // The failure may be a signal's reason, whose `message` cannot be assigned. So the property is defined instead.
    if (failure instanceof Error && existsSync(unfinished))
      Reflect.defineProperty(failure, 'message', {
        value: `${failure.message}; the incomplete copy ${unfinished} could not be removed`,
      })
    throw failure
  }
}

/** As `atomicDirectory`, for a data directory. An empty one that cannot be replaced, such as the root of a volume, is filled from within. */
export async function restoredDirectory<Filled>(
  directory: string,
  fill: (unfinished: string) => Promise<Filled>,
): Promise<Filled> {
  const target = resolve(directory)
  if (!mustStay(target)) return atomicDirectory(target, fill)
  assertEmpty(target, WITHOUT_DATA)
  const [unfinished, { journal, highWater }] = [join(target, INSIDE), journalFiles(target)]
  begin(unfinished)
  try {
    const filled = await fill(unfinished)
    assertEmpty(target, WITHOUT_DATA)
    // The files move one by one. The high-water mark, a small file that records the journal's last commit, moves first,
    // and the journal last. No runtime starts on a mark without its journal, so none can start while only some of the
    // files are there.
    const [first, last] = [basename(highWater), basename(journal)]
    const others = readdirSync(unfinished).filter(name => name !== first && name !== last)
    for (const name of [first, ...others, last]) {
      // The copies have the modes of the backup's files, and the target may be open to other users.
      chmodSync(join(unfinished, name), PRIVATE_FILE)
      renameSync(join(unfinished, name), join(target, name))
      syncDirectory(journal)
    }
    return filled
  } catch (error) {
    throw translated(error, journal)
  } finally {
    discard(unfinished)
  }
}

/**
 * Returns whether a directory cannot be replaced: its parent is not writable, it is a mount point, or it is not empty.
 */
function mustStay(target: string): boolean {
  const stat = statSync(target, { throwIfNoEntry: false })
  if (stat?.isDirectory() !== true) return false
  try {
    accessSync(dirname(target), constants.W_OK)
  } catch {
    return true
  }
  return stat.dev !== statSync(dirname(target)).dev || readdirSync(target).length > 0
}

/** Removes an unfinished copy. It never throws, since that would hide why the copy failed. */
function discard(unfinished: string): void {
  // `rmdirSync` comes first because it needs no file descriptor, and the process may have none left.
  for (const remove of [
    () => rmdirSync(unfinished),
    () => rmSync(unfinished, { recursive: true, force: true }),
  ])
    try {
      remove()
    } catch {
      // The caller names what is left.
    }
}

/** Creates the directory in which the copy is built. It must not exist, so two processes cannot both write to it. */
function begin(unfinished: string): void {
  try {
    mkdirSync(unfinished, { mode: PRIVATE_FOLDER })
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'EEXIST')
      throw translated(error, journalFiles(unfinished).journal)
    throw new SetupError(
      'DirectoryNotEmpty',
      `${unfinished} already exists: another process is writing it, or was killed while writing it. If none is running, remove it`,
      { directory: unfinished },
    )
  }
}

/** The target must be absent, or an empty directory that can be replaced. */
function assertFree(target: string): void {
  const stat = statSync(target, { throwIfNoEntry: false })
  if (stat === undefined) return
  if (!stat.isDirectory())
    throw new SetupError('DirectoryUnwritable', `${target} is a file: expected a new or empty directory`, {
      directory: target,
    })
  assertEmpty(target, [])
  if (stat.dev !== statSync(dirname(target)).dev)
    throw new SetupError(
      'DirectoryUnwritable',
      `${target} is a mount point and cannot be replaced: use a subdirectory of it`,
      { directory: target },
    )
}

function assertEmpty(target: string, ignored: readonly string[]): void {
  const found = readdirSync(target).find(name => !ignored.includes(name))
  if (found === undefined) return
  assertNotLocked(target)
  throw new SetupError(
    'DirectoryNotEmpty',
    `${target} is not empty: expected a new or empty directory, found '${found}' in it`,
    { directory: target, found },
  )
}
