/**
 * Runs a user's SQL on a journal, where it can harm neither the journal nor this process.
 *
 * Each query runs in a child process, and integers beyond 2^53 are returned as bigints. A program that is built as a
 * single executable uses a thread instead. That thread cannot be interrupted, so both the `AbortSignal` and
 * `process.exit` wait for the query to end.
 */

import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { SetupError } from '#actors/errors/errors.ts'
import { limitConcurrency } from '#actors/util/concurrency-limit.ts'
import { journalFiles } from '../../files/directory.ts'
import { inChildProcess } from '../../threads/child-process.ts'
import { queryByThread } from '../../threads/reading-threads.ts'
import { inWorker } from '../../threads/start-thread.ts'
import type { SqlJob, SqlResult } from './sql-job.ts'

/** The most queries that run at once. Each takes about 60 MB, and a service may query once for each request. */
const RUNNING_MAX = 4
const inTurn = limitConcurrency(RUNNING_MAX)

/**
 * Runs one `SELECT` on the SQL views `history` and `actors` of a data directory, and returns the rows. Values are not
 * redacted.
 *
 * It works whether or not a runtime is using the directory. It is also safe inside that runtime's process, where
 * opening the journal with another SQLite library is not.
 * @param parameters the values for the `?` in `sql`
 * @param signal ends the query, which then throws its reason
 * @throws SetupError `JournalMissing`; TypeError if the statement is invalid or would write
 * @example
 * const entries = await queryJournal('./data', 'SELECT * FROM history WHERE address = ?', ['order/o-1'])
 */
export async function queryJournal<Row = Record<string, unknown>>(
  path: string,
  sql: string,
  parameters: readonly (string | number | bigint | Uint8Array | null)[] = [],
  signal?: AbortSignal,
): Promise<Row[]> {
  if (!existsSync(journalFiles(path).journal))
    throw new SetupError('JournalMissing', `there is no journal in ${path} to read`, { directory: path })
  if (!Array.isArray(parameters)) throw new TypeError('queryJournal: expected an array of parameters')
  if (signal !== undefined && typeof signal?.throwIfAborted !== 'function')
    throw new TypeError('queryJournal: expected an AbortSignal after the parameters')
  // The parameters and the working directory may change while the query waits.
  const job: SqlJob = { kind: 'sql', directory: resolve(path), sql, parameters: structuredClone(parameters) }
  // This registers the query as a reader of the directory, and delays it while a compaction needs the files.
  const result = await inTurn(() => queryByThread(job.directory, () => run(job, signal)), signal)
  if ('refused' in result) throw new TypeError(`queryJournal: ${result.refused}`)
  return result.rows as Row[]
}

/**
 * Runs the query in a child process. If no process can be started, or the process reports a failure, a thread runs the
 * query instead. If the process dies without a result, this function throws.
 */
async function run(job: SqlJob, signal: AbortSignal | undefined): Promise<SqlResult> {
  const result = await inChildProcess<SqlResult>(
    { role: 'copy', job: { ...job, hasOwnProcess: true } },
    'a query',
    signal,
  )
  if (result !== undefined && 'done' in result) return result.done
  // A thread shares the runtime's copy of SQLite, and so can read even without locks. It reports any lasting failure.
  return await inWorker<SqlResult>('copy', job, 'a query', signal)
}
