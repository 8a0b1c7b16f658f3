/** The part of `queryJournal` that runs in a child process or, failing that, in a thread of the caller's process. */
import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { type Connection, connect, inodeOf } from '../../files/database.ts'
import { IS_WINDOWS, journalFiles } from '../../files/directory.ts'

export interface SqlJob {
  readonly kind: 'sql'
  readonly directory: string
  readonly sql: string
  readonly parameters: readonly unknown[]
  /** Whether the job runs in a child process. */
  readonly hasOwnProcess?: boolean
}

export type SqlResult = { readonly rows: unknown[] } | { readonly refused: string }

const READING = { readOnly: true, durability: 'normal' } as const
const LOG_HEADER_BYTES = 32

export function runSql(job: SqlJob): SqlResult {
  const { journal } = journalFiles(job.directory)
  // The `-shm` file, the index of the write-ahead log, shows that a runtime may have the journal open.
  if (job.hasOwnProcess && !IS_WINDOWS && existsSync(`${journal}-shm`)) return besideWriter(journal, job)
  using db = connect(journal, READING)
  return select(db, job)
}

/**
 * Runs the query while a runtime may be writing. If the runtime's process has lost its locks, an ordinary reader would
 * truncate the index of the write-ahead log, which kills that process with SIGBUS. With `readonly_shm`, this reader
 * builds a private index instead.
 *
 * The writer may then restart the log during the query, though only once while a transaction stays open. If it has, the
 * query is repeated.
 */
function besideWriter(journal: string, job: SqlJob): SqlResult {
  const before = generationOf(journal)
  using db = connect(`${pathToFileURL(journal)}?readonly_shm=1`, READING)
  // The pragma starts the read, which then stays open until the connection is closed, also during a repetition.
  const result = select(db.exec('BEGIN; PRAGMA schema_version'), job)
  return generationOf(journal) === before ? result : besideWriter(journal, job)
}

/** Changes when the log is restarted, or a compaction replaces the file. */
function generationOf(journal: string): string {
  const header = Buffer.alloc(LOG_HEADER_BYTES)
  const log = openSync(`${journal}-wal`, 'r')
  try {
    readSync(log, header)
    return `${inodeOf(journal)} ${header.toString('hex')}`
  } finally {
    closeSync(log)
  }
}

function select(db: Connection, { sql, parameters }: SqlJob): SqlResult {
  try {
    const statement = db.prepare(sql)
    if (!statement.reader || !statement.readonly) return { refused: 'expected a statement that only reads' }
    const names = statement.columns().map(column => column.name)
    const repeated = names.find((name, index) => names.indexOf(name) < index)
    if (repeated !== undefined) return { refused: `two columns are named '${repeated}': rename one with AS` }
    if (names.includes('__proto__')) return { refused: "a column is named '__proto__': rename it with AS" }
    const rows = statement.safeIntegers().all(...Array.from(parameters, toBound)) as Record<string, unknown>[]
    // An integer stays a bigint only if a number would round it.
    for (const row of rows)
      for (const [name, value] of Object.entries(row))
        if (typeof value === 'bigint' && Number.isSafeInteger(Number(value))) row[name] = Number(value)
    return { rows }
  } catch (error) {
    // These errors are the caller's mistakes. So is an error without a code, such as that of `toBound`.
    const { code = 'SQLITE_ERROR', message } = error as NodeJS.ErrnoException
    if (!/^SQLITE_(ERROR|MISMATCH|TOOBIG)$/.test(code)) throw error
    return { refused: message }
  }
}

/** The driver binds every number as a float, so 42 would be compared with text as '42.0'. An object holds named parameters. */
function toBound(parameter: unknown): unknown {
  // These would be bound as NULL, which matches no row.
  if (parameter === undefined || Number.isNaN(parameter))
    throw new TypeError(`expected a value or null as a parameter, found ${parameter}`)
  if (Number.isSafeInteger(parameter)) return BigInt(parameter as number)
  if (Array.isArray(parameter)) return Array.from(parameter, toBound)
  if (!(parameter instanceof Object) || Object.getPrototypeOf(parameter) !== Object.prototype)
    return parameter
  return Object.fromEntries(Object.entries(parameter).map(([name, value]) => [name, toBound(value)]))
}
