/**
 * Backup and restore of a journal. Each runs in a worker thread and creates its target directory atomically.
 *
 * A backup can be taken while a runtime is running. It is consistent as of one commit and blocks no commits, and a
 * runtime started on it behaves as after a clean shutdown. During a backup the write-ahead log cannot be truncated, so
 * it grows with each commit.
 *
 * A restored journal continues from the backup's position: activities that were pending then run again with the same
 * idempotency keys, whatever happened since. Running it beside the original duplicates every actor.
 */

import type { BackedUp } from '../../actors/journal.js'
import { limits } from '../../actors/limits.js'
import { assertNotHeld } from '../files/hold.js'
import { inWorker } from '../threads/in-worker.js'
import { readByThread } from '../threads/reading-threads.js'
import { atomicDirectory } from './atomic-directory.js'
import { readManifest } from './manifest.js'
import type { Task } from './tasks.js'

export interface CopyOptions {
  /** Aborts the copy and removes its files. */
  readonly signal?: AbortSignal
}

/**
 * Copies the journal in a directory, locked or not, as of its last commit at the time of the call.
 * @throws SetupError `DirectoryNotEmpty`, `DirectoryUnwritable`, `JournalTruncated`, `JournalCorrupt`, `JournalFull`;
 *   the signal's reason.
 */
export function backupJournal(from: string, to: string, options: CopyOptions = {}): Promise<BackedUp> {
  return copy('backup', from, to, options)
}

/**
 * Creates a data directory from a backup, after verifying its checksum and every commit.
 * @throws SetupError `JournalMissing` if there is no backup, `JournalCorrupt` or `JournalTruncated` if it is damaged,
 *   `DirectoryHeld`, `DirectoryNotEmpty`, `DirectoryUnwritable`, `JournalFull`; the signal's reason.
 */
export async function restoreJournal(
  backup: string,
  directory: string,
  options: CopyOptions = {},
): Promise<BackedUp> {
  readManifest(backup)
  assertNotHeld(backup)
  return copy('restore', backup, directory, options)
}

function copy(kind: Task['kind'], from: string, to: string, { signal }: CopyOptions): Promise<BackedUp> {
  const { backupStepPages: stepPages, backupSyncBytes: syncBytes } = limits
  return atomicDirectory(to, unfinished => {
    signal?.throwIfAborted()
    const task: Task = { kind, from, to: unfinished, stepPages, syncBytes }
    return readByThread(from, inWorker<BackedUp>('copy', task, `a ${kind}`, signal))
  })
}
