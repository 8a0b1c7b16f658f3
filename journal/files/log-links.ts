/**
 * Second names (hard links) for the write-ahead log and its index, from which they are restored when another program deletes them.
 *
 * SQLite deletes both when it takes itself for the last connection. It can be wrong about that, because POSIX locks belong to the
 * process: a second copy of SQLite in it, such as another addon's, does not see them, and closing any descriptor of a file drops them
 * (sqlite.org/howtocorrupt.html, 2.2 and 2.3). Windows has neither problem.
 *
 * The names hold the inode of the database, so that they never apply to a copy of it, or to a file that has replaced it.
 */
import { linkSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { threadId } from 'node:worker_threads'
import { fileBytes, inodeOf } from './database.ts'
import { IS_WINDOWS, LINK_PREFIX, syncDirectory } from './directory.ts'

const SUFFIXES = ['-shm', '-wal'] as const

function linkOf(journal: string, suffix: (typeof SUFFIXES)[number]): string {
  return join(dirname(journal), `${LINK_PREFIX}${inodeOf(journal)}${suffix}`)
}

/**
 * Creates the links for the log and its index. Call it once a connection has read the journal, which creates the log.
 */
export function linkLog(journal: string): void {
  unlinkLog(journal)
  if (IS_WINDOWS) return
  try {
    for (const suffix of SUFFIXES) linkSync(journal + suffix, linkOf(journal, suffix))
    // Some FUSE and network file systems number each name by itself. The log would then seem to be replaced.
    if (inodeOfLog(journal) === inodeOf(`${journal}-wal`)) return
  } catch {
    // Some file systems have no hard links. A deleted log then ends the writer.
  }
  unlinkLog(journal)
}

export function unlinkLog(journal: string): void {
  const directory = dirname(journal)
  if (inodeOf(directory) === undefined) return
  for (const name of readdirSync(directory))
    if (name.startsWith(LINK_PREFIX)) rmSync(join(directory, name), { force: true })
}

/** The inode of the log that the connections of this process have open. */
export function inodeOfLog(journal: string): number | undefined {
  return inodeOf(linkOf(journal, '-wal')) ?? inodeOf(`${journal}-wal`)
}

/** Gives the open log its name again. Returns false if there is no link, or if another log with contents has taken the name. */
export function restoreLog(journal: string): boolean {
  const [wal, inode] = [`${journal}-wal`, inodeOf(linkOf(journal, '-wal'))]
  if (inode === undefined || (fileBytes(wal) > 0 && inodeOf(wal) !== inode)) return false
  for (const suffix of SUFFIXES) restore(linkOf(journal, suffix), journal + suffix)
  syncDirectory(journal)
  return true
}

/** Restores a log that was deleted after the last commit of a killed process. Call it before the journal is opened. */
export function restoreLogAfterKill(journal: string): void {
  const link = linkOf(journal, '-wal')
  const log = statSync(link, { throwIfNoEntry: false })
  if (log === undefined || log.size === 0 || fileBytes(`${journal}-wal`) > 0) return
  // If the database has changed since the log's last write, the log was copied into it, or no longer belongs to it.
  if (statSync(journal).ctimeMs >= log.mtimeMs) return
  // SQLite builds a new index from the restored log.
  rmSync(`${journal}-shm`, { force: true })
  restore(link, `${journal}-wal`)
  syncDirectory(journal)
}

/** Gives a linked file its name again. It does so atomically, since two threads may do it at once. */
function restore(link: string, name: string): void {
  const temporary = `${link}.${threadId}`
  rmSync(temporary, { force: true })
  linkSync(link, temporary)
  renameSync(temporary, name)
  // A rename does nothing if both names are those of one file.
  rmSync(temporary, { force: true })
}
