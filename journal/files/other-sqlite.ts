/**
 * Keeps other copies of SQLite in this process from damaging a journal: that of Node.js or Bun, and other installations
 * of better-sqlite3 ("addons"). The host, which is the application that embeds Perdure, may open the journal with one.
 *
 * POSIX locks belong to the process, so such a copy takes itself for the only user of the files. Its first connection
 * truncates the index of the write-ahead log. Its last connection copies the log into the database, deletes the log,
 * and drops the locks (sqlite.org/howtocorrupt.html, 2.3).
 *
 * Each copy therefore gets an idle connection, so that no connection of the host, in any thread, is its first or last.
 * All connections of a copy share the index as the first one has opened it. In the built-in copy the idle connection
 * opens the index read-only, so the host's connections build a private index, and cannot write at all.
 */
import { fstatSync, readdirSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type Database from 'better-sqlite3'
import { here } from '#actors/util/here.ts'
import { inodeOf } from './database.ts'
import { IS_WINDOWS } from './directory.ts'

interface IdleConnection {
  exec(sql: string): unknown
  close(): unknown
}

type Open = (journal: string) => IdleConnection

/** The idle connection of each copy of SQLite. The key is the path of an addon's main file, or 'built-in'. */
type IdleConnections = Map<string, IdleConnection>

/** `SQLITE_OPEN_READONLY | SQLITE_OPEN_URI` */
const BUN_FLAGS = 0x41
const RETRY_MS = 1_000
const ADDON_MAIN = '/better-sqlite3/lib/index.js'

/** Opens a connection with the SQLite of Node.js or Bun. It is undefined until loaded, and null if there is none. */
let builtIn: Open | null | undefined

/** By journal: the idle connections that wait for other readers in this process. */
const waiting = new Map<string, { readonly idle: IdleConnections; readonly timer: NodeJS.Timeout }>()

/**
 * Opens an idle connection to the journal in each other copy of SQLite. Call it once a connection has read the journal,
 * which creates the index, and before the writer starts.
 * @param isBeingRead whether another thread uses the index. An addon's idle connection truncates it, which would kill
 * that thread.
 * @returns a function to call once the journal's own connections are closed.
 */
export function restrictOtherSqlite(journal: string, isBeingRead: boolean): () => void {
  if (IS_WINDOWS) return () => {}
  // The journal may have been closed just now, with its idle connections still waiting to be closed. They are taken
  // over. The loop closes each one only after its successor is open, so that it is not its copy's last connection.
  const idle = stopWaiting(journal) ?? new Map()
  const copies = isBeingRead ? new Map<string, Open>() : otherAddons()
  if (builtIn === undefined) builtIn = loadBuiltIn()
  if (builtIn !== null) copies.set('built-in', builtIn)
  for (const [copy, open] of copies)
    try {
      const [before, db] = [idle.get(copy), open(journal)]
      idle.set(copy, db)
      // The first read opens the index.
      db.exec('PRAGMA user_version')
      before?.close()
    } catch {
      // An addon may not load, and before version 22.15 Node.js opens no URIs. file-guard.ts still restores a deleted log.
    }
  return () => closeWhenAlone(idle, journal)
}

/**
 * Loads the SQLite of Node.js or Bun, or returns null if there is none. It is loaded in advance, since a host may
 * import it and query at once, or do so in a worker thread.
 */
function loadBuiltIn(): Open | null {
  const { emitWarning } = process
  // Some versions warn that the module is experimental, which would puzzle a host that does not use it.
  process.emitWarning = () => {}
  try {
    const bun = process.getBuiltinModule('bun:sqlite') as
      | { Database: new (uri: string, flags: number) => IdleConnection }
      | undefined
    if (bun !== undefined) return journal => new bun.Database(uriOf(journal), BUN_FLAGS)
    const { DatabaseSync } = process.getBuiltinModule('node:sqlite' as string) as {
      DatabaseSync: new (uri: string, options: { readOnly: true }) => IdleConnection
    }
    return journal => new DatabaseSync(uriOf(journal), { readOnly: true })
  } catch {
    // It is missing or turned off, for the host too.
    return null
  } finally {
    process.emitWarning = emitWarning
  }
}

function uriOf(journal: string): string {
  return `${pathToFileURL(journal).href}?mode=ro&readonly_shm=1`
}

/** The installations of better-sqlite3 that the host has imported, except Perdure's own. */
function otherAddons(): Map<string, Open> {
  const addons = new Map<string, Open>()
  const require = createRequire(here)
  for (const main of Object.keys(require.cache ?? {}).filter(file => file.endsWith(ADDON_MAIN)))
    try {
      const manifest = join(main, '../../package.json')
      // Hard links to one installation load one copy.
      if (inodeOf(manifest) === inodeOf(require.resolve('better-sqlite3/package.json'))) continue
      const Addon = require(main) as typeof Database
      addons.set(main, journal => new Addon(journal, { readonly: true, fileMustExist: true }))
    } catch {
      // The host cannot use it either.
    }
  return addons
}

/**
 * Closes the idle connections once no other connection of this process uses the journal. Closing drops the locks of the
 * whole process, and a backup or a query that outlasts the journal still needs them.
 */
function closeWhenAlone(idle: IdleConnections, journal: string): void {
  // Each copy in `idle` accounts for one descriptor of the index. Any further one belongs to another connection.
  if (idle.size === 0 || descriptorsOf(`${journal}-shm`) <= idle.size) {
    for (const db of idle.values()) db.close()
    return
  }
  const timer = setTimeout(() => {
    stopWaiting(journal)
    closeWhenAlone(idle, journal)
  }, RETRY_MS)
  waiting.set(journal, { idle, timer: timer.unref() })
}

function stopWaiting(journal: string): IdleConnections | undefined {
  const { idle, timer } = waiting.get(journal) ?? {}
  clearTimeout(timer)
  waiting.delete(journal)
  return idle
}

/** How often this process has the file open. Each copy of SQLite opens an index once. */
function descriptorsOf(file: string): number {
  try {
    const { dev, ino } = statSync(file, { bigint: true })
    return readdirSync('/dev/fd').filter(name => isDescriptorOf(Number(name), dev, ino)).length
  } catch {
    // Usually the last connection has deleted the file.
    return 0
  }
}

function isDescriptorOf(descriptor: number, dev: bigint, ino: bigint): boolean {
  try {
    // The descriptor may be a socket or a pipe, whose stat without `bigint` triggers a bug of Node.js (sockets.ts).
    const open = fstatSync(descriptor, { bigint: true })
    return open.dev === dev && open.ino === ino
  } catch {
    // It was closed meanwhile.
    return false
  }
}
