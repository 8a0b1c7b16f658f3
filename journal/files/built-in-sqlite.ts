/**
 * Makes a journal read-only for the SQLite that is built into Node.js or Bun.
 *
 * POSIX locks belong to the process, so that copy of SQLite takes itself for the only user of the files. It would truncate the index of the
 * log when it opens them, and copy the log into the database and delete it when it closes them (sqlite.org/howtocorrupt.html, 2.3).
 *
 * But all its connections to one file, in all threads, share the index that the first one has opened. So an idle connection comes first, and
 * opens the index read-only. Later ones then build a private index, and can neither write nor checkpoint. While the idle one is open,
 * they do not close their descriptors either, which would drop the locks of the process.
 */
import { fstatSync, readdirSync, statSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { IS_WINDOWS } from './directory.js'

interface BuiltInConnection {
  exec(sql: string): void
  close(): void
}

type Open = (uri: string) => BuiltInConnection

/** `SQLITE_OPEN_READONLY | SQLITE_OPEN_URI` */
const BUN_FLAGS = 0x41
const RETRY_MS = 1_000

let openBuiltIn: Open | null | undefined

/** By journal: closes the idle connection that waits for other readers in this process. */
const waiting = new Map<string, () => void>()

/**
 * Call it once a connection has read the journal, which creates the index.
 * @returns a function to call once the journal's own connections are closed.
 */
export function restrictBuiltInSqlite(journal: string): () => void {
  if (openBuiltIn === undefined) openBuiltIn = IS_WINDOWS ? null : load()
  let db: BuiltInConnection | undefined
  try {
    db = openBuiltIn?.(`${pathToFileURL(journal).href}?mode=ro&readonly_shm=1`)
    // The first read opens the index.
    db?.exec('PRAGMA user_version')
    waiting.get(journal)?.()
  } catch {
    // Before version 22.15, Node.js opens no URIs. file-guard.ts still restores a deleted log.
  }
  return () => db && closeWhenAlone(db, journal)
}

/** Loaded in advance, since a host may import it and query at once, or do so in a worker thread. */
function load(): Open | null {
  const { emitWarning } = process
  // Some versions warn that the module is experimental, which would puzzle a host that does not use it.
  process.emitWarning = () => {}
  try {
    const bun = process.getBuiltinModule('bun:sqlite') as
      | { Database: new (uri: string, flags: number) => BuiltInConnection }
      | undefined
    if (bun !== undefined) return uri => new bun.Database(uri, BUN_FLAGS)
    const { DatabaseSync } = process.getBuiltinModule('node:sqlite' as string) as {
      DatabaseSync: new (uri: string, options: { readOnly: true }) => BuiltInConnection
    }
    return uri => new DatabaseSync(uri, { readOnly: true })
  } catch {
    // It is missing or turned off, for the host too.
    return null
  } finally {
    process.emitWarning = emitWarning
  }
}

/** Closing drops the locks of the process, which a backup or a query that outlasts the journal still needs. */
function closeWhenAlone(db: BuiltInConnection, journal: string): void {
  const isAlone = () => descriptorsOf(`${journal}-shm`) <= 1
  if (isAlone()) return db.close()
  const timer = setInterval(() => isAlone() && close(), RETRY_MS).unref()
  const close = () => {
    clearInterval(timer)
    waiting.delete(journal)
    db.close()
  }
  waiting.set(journal, close)
}

/** How often this process has the file open. Each copy of SQLite opens an index once. */
function descriptorsOf(file: string): number {
  try {
    const { dev, ino } = statSync(file)
    return readdirSync('/dev/fd').filter(name => isDescriptorOf(Number(name), dev, ino)).length
  } catch {
    // Usually the last connection has deleted the file.
    return 0
  }
}

function isDescriptorOf(descriptor: number, dev: number, ino: number): boolean {
  try {
    const open = fstatSync(descriptor)
    return open.dev === dev && open.ino === ino
  } catch {
    // It was closed meanwhile.
    return false
  }
}
