/** The file names in a journal's directory, and helpers to create and sync it. */
import { closeSync, existsSync, fsyncSync, mkdirSync, openSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileBytes, translated } from './database.ts'
import { PRIVATE_FOLDER } from './private-files.ts'

export interface JournalFiles {
  readonly directory: string
  readonly journal: string
  readonly highWater: string
  readonly lock: string
  readonly election: string
  /** Names the process that holds the lock, for operators and error messages. */
  readonly holder: string
  /** Commands that a restore has left for the next runtime to apply. Usually absent. */
  readonly commands: string
  /** Exists if a restore has left it to the next runtime to tell the consumer groups. */
  readonly restoredGroups: string
  /** Exists if the directory was restored from a replica, and may not replace later commits there. */
  readonly keepReplica: string
  /** Litestream's copies of recently changed pages, which `litestream reset` removes. */
  readonly litestreamPages: string
  /** Says whether an operator holds the journal at its format. */
  readonly formatHold: string
  /** The option `redact`, as releases before format 6 kept it. */
  readonly legacyRedact: string
}

export function journalFiles(directory: string): JournalFiles {
  return {
    directory,
    journal: join(directory, 'journal.db'),
    highWater: join(directory, 'high-water'),
    lock: join(directory, 'hold.db'),
    election: join(directory, 'election.db'),
    holder: join(directory, 'holder.json'),
    commands: join(directory, 'restored-commands'),
    restoredGroups: join(directory, 'restored-groups'),
    keepReplica: join(directory, 'keep-replica'),
    litestreamPages: join(directory, '.journal.db-litestream', 'ltx'),
    formatHold: join(directory, 'format-hold.json'),
    legacyRedact: join(directory, 'redact.json'),
  }
}

/** Begins the names of the hard links from which a deleted write-ahead log is restored (log-links.ts). */
export const LINK_PREFIX = 'link-'

export const IS_WINDOWS = process.platform === 'win32'

/** @throws SetupError `DirectoryUnwritable` if the directory cannot be created. */
export function makeDirectory(directory: string): void {
  try {
    // `mkdirSync` returns the topmost directory that it has created, or undefined if it has created none. The parents
    // are created separately, so that they get the default mode.
    const topmost = mkdirSync(dirname(directory), { recursive: true })
    if (mkdirSync(directory, { recursive: true, mode: PRIVATE_FOLDER }) === undefined) return
    if (topmost !== undefined) syncDirectory(topmost)
    syncDirectory(directory)
  } catch (error) {
    throw translated(error, join(directory, 'journal.db'))
  }
}

/** Syncs the parent directory, so that a new directory entry survives a power failure. Windows cannot, and NTFS logs them itself. */
export function syncDirectory(file: string): void {
  if (!IS_WINDOWS) syncFile(dirname(file))
}

/** Syncs a file, including writes of other processes. Ignores a missing file. */
export function syncFile(file: string): void {
  if (!existsSync(file)) return
  // Windows syncs only what is open for writing.
  const fd = openSync(file, IS_WINDOWS ? 'r+' : 'r')
  try {
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

/**
 * Adds up the sizes of the files. The hard links are left out, since they are second names of files that count already.
 */
export function directoryBytes(directory: string): number {
  return readdirSync(directory)
    .filter(name => !name.startsWith(LINK_PREFIX))
    .reduce((sum, name) => sum + fileBytes(join(directory, name)), 0)
}
