/** A cluster with a worker, a consumer group, an outbox and a source moves from one shard to four. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { connect, createWorker } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { JOB_OPTIONS, job, print, printed } from '#test/support/moved-jobs.ts'
import { Sender, succeed, TROUBLES } from '#test/support/moves.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, itemsOf, lettersOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { inTransaction, type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { rawStream } from '#test/support/source-fixture.ts'
import { until, untilCostly } from '#test/support/until.ts'

const MEMBER = new URL('../../support/moved-jobs-child.ts', import.meta.url)

let postgres: PostgresServer

before(async () => {
  postgres = await startPostgres()
})
after(() => postgres.stop())

/** Its members, and a client, a worker and a consumer. */
async function startCluster(paths: string[], servers: string, name: string, consumed: Map<string, string>) {
  const shards = name === 'perdure' ? '1' : '4'
  const members = await Promise.all(
    paths.map(path => ChildProgram.start(MEMBER, [path, servers, name, shards], postgres)),
  )
  const client = await connect({ ...JOB_OPTIONS, servers, name })
  const { logger } = JOB_OPTIONS
  const worker = await createWorker({ servers, name, logger, queue: 'printers', activities: { print } })
  const group = await client.consumerGroup('mailer', job)
  group.consume(({ key, idempotencyKey }) => void consumed.set(idempotencyKey, key))
  return {
    client,
    async [Symbol.asyncDispose]() {
      await Promise.all([worker.stop(), client.close()])
      await Promise.all(members.map(member => member.end()))
    },
  }
}

async function move(t: TestContext, trouble: string): Promise<void> {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const { url } = await serverFor(t)
  const { nc, publish } = await rawStream(t, url)
  await postgres.pool.query('DROP TABLE IF EXISTS perdure_outbox')
  const outbox = await postgresOutbox(postgres.pool)
  const consumed = new Map<string, string>()
  printed.clear()
  const paths = (isSoak ? ['a', 'b'] : ['a']).map(name => join(path, name))
  await using old = await startCluster(paths, url, 'perdure', consumed)

  let { client } = old
  await using jobs = new Sender('job', id => client.actor(job, id).start(id))
  await using stream = new Sender('stream', id => publish([JSON.stringify(id)]))
  await using rows = new Sender('row', id =>
    inTransaction(postgres.pool, db => outbox.in(db).actor(list, 'rows').send(add(id), { start: OWNER })),
  )
  const senders = [jobs, stream, rows]
  await untilCostly(
    async () =>
      ((await itemsOf(client, 'rows')) && (await itemsOf(client, 'stream')) && consumed.size) || undefined,
  )

  const to = join(path, 'move')
  const wake = await TROUBLES[trouble]!({ url, nc, to, senders })
  await jobs.untilRefused(/is retired/)
  await succeed('restore', to, '--move', '--nats', url, '--cluster-name', 'moved', '--shards', '4')
  // The old members, worker and consumer are still running.
  await using moved = await startCluster([join(path, 'c')], url, 'moved', consumed)
  await wake?.()
  client = moved.client
  await Promise.all(senders.map(sender => sender.untilAcknowledged()))
  await Promise.all(senders.map(sender => sender.stop()))

  for (const [key, { acknowledged }] of Object.entries({ stream, rows })) {
    await untilCostly(async () => (await itemsOf(client, key))?.includes(acknowledged.at(-1)) || undefined)
    assert.deepEqual(await itemsOf(client, key), acknowledged)
  }
  const findUnconsumed = () => jobs.acknowledged.filter(id => ![...consumed.values()].includes(id))
  await until(
    () => findUnconsumed().length === 0 || undefined,
    () => findUnconsumed().join(),
  )
  assert.equal(new Set(consumed.values()).size, consumed.size, 'each event has one idempotency key')
  // Only a takeover may repeat an attempt, under the same key.
  for (const id of jobs.acknowledged)
    assert.equal(wake ? new Set(printed.get(id)).size : printed.get(id)?.length, 1, id)
  for (const [id, why] of jobs.failed)
    if (/is retired/.test(why)) assert.equal(await client.actor(job, id).getSnapshot(), undefined, id)
  assert.deepEqual(await lettersOf(client), [])
}

for (const trouble of Object.keys(TROUBLES).filter(name => isSoak || name.includes('killed')))
  test(`workers, a consumer group, an outbox and a source lose nothing, ${trouble}`, t => move(t, trouble))
