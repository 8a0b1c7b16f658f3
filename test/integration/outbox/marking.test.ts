/** A row of the outbox is marked as delivered only once its command is durable in a runtime that goes on. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { Wakeup } from '#actors/util/listeners.ts'
import { outboxDatabase } from '#runtime/addons/outbox/database.ts'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { defineWorkflow, type RuntimeOptions } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { add, itemsOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { inTransaction, type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { untilCalls, untilEqual, untilTrue } from '#test/support/until.ts'

const directory = temporaryDirectory()
let postgres: PostgresServer

before(async () => {
  postgres = await startPostgres()
})
after(() => postgres.stop().finally(directory.remove))

async function setUp(t: TestContext, table: string) {
  const outbox = await postgresOutbox(postgres.pool, { table, pollMs: 10 })
  const options = {
    actors: [list],
    path: join(directory.path, table),
    outbox,
    logger: { warn() {}, error() {} },
  }
  return {
    database: outbox[outboxDatabase],
    async start(more: Partial<RuntimeOptions> = {}) {
      const runtime = (await startRuntime({ ...options, ...more })) as EmbeddedRuntime
      t.after(() => runtime.stop().catch(() => {}))
      return runtime
    },
    writeRow: () =>
      inTransaction(postgres.pool, client =>
        outbox.in(client).actor(list, 'a').send(add(1), { start: OWNER }),
      ),
    pendingRows: async () => (await outbox.status()).pending,
  }
}

test('a row whose shard ends before its commit is delivered by the next owner', async t => {
  const { start, writeRow, pendingRows } = await setUp(t, 'ended_shard')
  const first = await start()
  const { host } = first.shard
  const feed = host.feed.bind(host)
  const feeds = t.mock.method(host, 'feed', (delivery: Parameters<typeof feed>[0]) => {
    feed(delivery)
    host.fail(new Error('the shard is lost'))
  }).mock
  await writeRow()
  await untilEqual(() => feeds.callCount(), 1)
  // A stop waits until the relay has marked the rows that it considers delivered.
  await first.stop().catch(() => {})
  assert.equal(await pendingRows(), 1)

  const second = await start()
  await untilEqual(pendingRows, 0)
  assert.deepEqual(await itemsOf(second, 'a'), [1])
})

test('a row is not marked while its commit waits for space', async t => {
  const { database, start, writeRow, pendingRows } = await setUp(t, 'full_log')
  const runtime = await start()
  const { host, journal } = runtime.shard
  const marks = t.mock.method(database, 'markDelivered').mock
  const append = journal.append.bind(journal)
  const space = new Wakeup()
  const appends = t.mock.method(journal, 'append').mock
  appends.mockImplementationOnce((...commit) => space.wait().then(() => append(...commit)))
  await writeRow()
  await untilEqual(() => appends.callCount(), 1)
  // A member does this while NATS is full. The sender of each waiting command then gets an error.
  host.delayed('the log is full')
  // A relay that took this error as final would begin to mark the row before the database answers this request.
  await pendingRows()
  const marksWhileFull = marks.callCount()
  space.notify()
  assert.equal(marksWhileFull, 0)
  await untilEqual(pendingRows, 0)
  assert.deepEqual(await itemsOf(runtime, 'a'), [1])
})

test('a row that is fetched while a pause begins is left to the successor', async t => {
  const { database, start, writeRow, pendingRows } = await setUp(t, 'late_pause')
  const runtime = await start()
  const fetch = database.fetch.bind(database)
  let isPaused = false
  t.mock.method(database, 'fetch', async (query: Parameters<typeof fetch>[0]) => {
    const fetched = await fetch(query)
    if (fetched.rows.length > 0) {
      await runtime.pause()
      isPaused = true
    }
    return fetched
  })
  await writeRow()
  await untilEqual(() => isPaused, true)
  // The stop waits for the relay's round, and this request lets the round reach the shard first.
  await pendingRows()
  await runtime.stop()
  assert.equal(await pendingRows(), 1)
})

test('a runtime that has not noticed a takeover yet leaves the rows to the new owner', async t => {
  const { database, start, writeRow, pendingRows } = await setUp(t, 'unnoticed_takeover')
  await database.claim('the new owner', 'another host', undefined)
  // The runtime believes that it owns the table, as it does between a takeover and its next renewal.
  t.mock.method(database, 'claim', async () => 'own' as const)
  const fetches = t.mock.method(database, 'fetch').mock
  await writeRow()
  await start()
  // The second fetch begins after the rows of the first are marked.
  await untilCalls(fetches, 2)
  assert.equal(await pendingRows(), 1)
})

test('an expired actor stays while fetches leave rows behind, since one of those may repeat its start', async t => {
  const { database, start, writeRow } = await setUp(t, 'backlog')
  const job = defineWorkflow({ type: 'job', version: '1', retainMs: 1, *run() {} })
  const fetch = database.fetch.bind(database)
  const fetches = t.mock.method(database, 'fetch').mock
  const firstFetch = new Wakeup()
  const secondFetch = new Wakeup()
  const [mayFetchFirst, mayFetchSecond] = [firstFetch.wait(), secondFetch.wait()]
  t.after(() => {
    firstFetch.notify()
    secondFetch.notify()
  })
  // The first fetch waits until the job has expired, and then reports that it has reached its size limit.
  fetches.mockImplementationOnce(async query => {
    await mayFetchFirst
    return { ...(await fetch(query)), isAll: false }
  }, 0)
  fetches.mockImplementationOnce(query => mayFetchSecond.then(() => fetch(query)), 1)
  await writeRow()
  const runtime = await start({ actors: [list, job], limits: { retentionSweepMs: 10 } })
  const statusOfJob = async () => (await runtime.actor(job, 'j').getSnapshot())?.status
  await runtime.actor(job, 'j').start(undefined)
  await untilEqual(statusOfJob, 'done')
  const expiredAt = Date.now() + 1
  await untilTrue('the job to expire', () => Date.now() > expiredAt)
  firstFetch.notify()
  await untilCalls(fetches, 2)
  // A sweep looks for ended actors, and what it removes is committed before the next sweep begins.
  await untilCalls(t.mock.method(runtime.shard.journal, 'ended').mock, 2)
  assert.equal(await statusOfJob(), 'done')
  secondFetch.notify()
  await untilEqual(statusOfJob, undefined)
})
