/** Runs a user's SQL on a journal, in a thread and with the copy of SQLite that knows the locks of this process. */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { SetupError } from '../../../actors/errors/errors.js'
import { journalFiles } from '../../files/directory.js'
import { queryByThread } from '../../threads/reading-threads.js'
import { inWorker } from '../../threads/start-thread.js'
import type { SqlJob, SqlResult } from './sql-job.js'

/** Each takes about 10 MB, and a service may query once for each request. */
const THREADS_MAX = 4
let threads = 0
const waiting = new Set<() => void>()

/**
 * The rows of one `SELECT` on the views `history` and `actors` of a data directory, whether a runtime runs on it or not. Unlike another SQLite
 * library, it is safe in the process of that runtime. Values are not redacted.
 * @param parameters the values for the `?` in `sql`
 * @throws SetupError `JournalMissing`; TypeError if the statement is invalid or would write
 */
export async function queryJournal<Row = Record<string, unknown>>(
  path: string,
  sql: string,
  parameters: readonly (string | number | bigint | Uint8Array | null)[] = [],
): Promise<Row[]> {
  if (!existsSync(journalFiles(path).journal))
    throw new SetupError('JournalMissing', `there is no journal in ${path} to read`, { directory: path })
  if (!Array.isArray(parameters)) throw new TypeError('queryJournal: expected an array of parameters')
  // The parameters and the working directory may change while the query waits.
  const job: SqlJob = { kind: 'sql', directory: resolve(path), sql, parameters: structuredClone(parameters) }
  const result = await runInTurn(job)
  if ('refused' in result) throw new TypeError(`queryJournal: ${result.refused}`)
  return result.rows as Row[]
}

async function runInTurn(job: SqlJob): Promise<SqlResult> {
  if (threads < THREADS_MAX) threads++
  else await new Promise<void>(begin => waiting.add(begin))
  try {
    return await queryByThread(job.directory, () => inWorker<SqlResult>('copy', job, 'a query'))
  } finally {
    const [next] = waiting
    if (next === undefined) threads--
    else {
      waiting.delete(next)
      next()
    }
  }
}
