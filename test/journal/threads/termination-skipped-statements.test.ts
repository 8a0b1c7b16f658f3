/**
 * better-sqlite3 13 skips the statements of a thread that is being terminated. A test cannot time that to one
 * statement, so these threads simulate it.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Worker } from 'node:worker_threads'
import type { JournalThread } from '#journal/index.ts'
import type { ThreadSetup } from '#journal/sqlite/writer/journal-writer.ts'
import { type ThreadData, threadSource } from '#journal/threads/start-thread.ts'
import { terminationLock } from '#journal/threads/termination.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { refusal } from '#test/support/journal-refusal.ts'
import { ended } from '#test/support/until.ts'

/** A journal thread that skips all statements from the first that begins with `sql`. It exits once it waits. */
function terminatedAt(t: TestContext, sql: string, data: Omit<ThreadData, 'lock'>): Worker {
  const program = `{
    const Database = require(${JSON.stringify(createRequire(import.meta.url).resolve('better-sqlite3'))})
    const statement = Object.getPrototypeOf(new Database(':memory:').prepare('SELECT 1'))
    const { mock } = require('node:test')
    let isTerminating = false
    for (const name of ['run', 'get', 'all']) {
      const original = statement[name]
      mock.method(statement, name, function (...values) {
        if (isTerminating) return undefined
        if (!this.source.startsWith(${JSON.stringify(sql)})) return original.apply(this, values)
        isTerminating = true
        mock.method(Atomics, 'wait', () => process.exit(7))
        setImmediate(() => process.exit(7))
      })
    }
  }
  import(${JSON.stringify(threadSource())})`
  const workerData = { ...data, lock: terminationLock() }
  const worker = new Worker(program, { eval: true, execArgv: [], workerData })
  t.after(() => worker.terminate())
  return worker
}

function asJournalThread(worker: Worker): JournalThread {
  const running = {
    open(setup: ThreadSetup, onExit: (reason: string) => void) {
      worker.on('exit', code => onExit(`code ${code}`)).postMessage(setup, [setup.port])
      return 0
    },
    addBusy() {},
    close: () => worker.terminate(),
  }
  return { running: () => running } as unknown as JournalThread
}

for (const [sql, stored] of [
  ['BEGIN IMMEDIATE', 1],
  ['INSERT INTO new_segment', 1],
  ['COMMIT', 1],
  // Runs between the commit and its report.
  ['PRAGMA wal_checkpoint(NOOP)', 2],
] as const)
  test(`a writer that is terminated at ${sql} fails its commit, and leaves a journal that opens`, async t => {
    const { path, remove } = temporaryDirectory()
    const maker = new CommitMaker()
    let journal = openForTest(path)
    t.after(() => {
      journal.close()
      remove()
    })
    await journal.append(maker.make([{ address: 'order/1' }]))
    journal.close()

    const worker = terminatedAt(t, sql, { role: 'write' })
    const exited = once(worker, 'exit')
    journal = openForTest(path, { sharedThread: asJournalThread(worker) })
    const failure = await journal.append(maker.make([{ address: 'order/1' }])).catch(error => error)
    await ended(exited)
    journal.close()

    journal = openForTest(path)
    assert.equal(journal.verifyChain(), stored)
    refusal('JournalFailed', /writer thread .* has failed: code 7/)(failure)
  })

test('a job that is terminated reports no result', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  openForTest(path).close()
  const results: unknown[] = []
  const worker = terminatedAt(t, 'ATTACH', { role: 'checkpoint' }).on('message', result =>
    results.push(result),
  )
  worker.postMessage({ number: 1, kind: 'make', from: path, file: join(path, 'checkpoint') })
  assert.deepEqual(await ended(once(worker, 'exit')), [7])
  assert.deepEqual(results, [])
})
