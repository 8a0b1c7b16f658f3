/** Blobs in a cluster: one object store for all shards, through a failover, on workers, and until their last holder is gone. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { Wakeup } from '#actors/util/listeners.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { ClusterMetadata, Reservation } from '#cluster/index.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { activity, connect, createWorker, defineWorkflow } from '#runtime/index.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { clientBlobsContract } from '#test/contracts/client-blobs.contract.ts'
import { bytesOf, gone, report, sha256, shelf, shelfWith } from '#test/support/blob-actors.ts'
import { ChildMembers } from '#test/support/child-members.ts'
import { clusterFixture } from '#test/support/cluster-fixture.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { isSoak } from '#test/support/effort.ts'
import { connectionTo, jetstreamOf, managerOf } from '#test/support/nats/nats-fixture.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

clientBlobsContract(
  'through a cluster',
  clusterFixture(() => server.url),
)

async function storeOf(t: TestContext, fixture: RepairFixture) {
  const connection = await connectionTo(t, fixture.server.url)
  const { streams } = await managerOf(connection)
  return { js: jetstreamOf(connection), state: async () => (await streams.info('OBJ_perdure_blobs')).state }
}

test('a large file passes three steps and a failover, is stored once, and is erased from all files', async t => {
  const size = isSoak ? 50_000_000 : 5_000_000
  const fixture = await RepairFixture.open(t, [report])
  const children = new ChildMembers(t, new URL('../../support/blob-member.ts', import.meta.url))
  const servers = fixture.server.url
  await children.start('a', {
    path: join(children.directory, 'a'),
    cluster: { servers, shards: 2, member: 'a' },
  })
  await using client = await connect({ actors: [report], servers, limits: testLimits })
  const actor = client.actor(report, 'r')
  await actor.start({ text: 'secret-', size }, { until: state => state.context.file !== undefined })
  await children.end('a', 'SIGKILL')
  await fixture.start('b', { shards: 2 })
  await actor.send({ type: 'GO' })
  const { hash, copy } = (await actor.output())!
  const expected = await sha256(bytesOf('secret-', size))
  assert.deepEqual([hash, await sha256(copy)], [expected, expected])

  const store = await storeOf(t, fixture)
  const { bytes } = await store.state()
  assert.ok(bytes > size && bytes < 1.01 * size, `${bytes} bytes are stored`)
  assert.deepEqual(filesWith(fixture.path('b'), 'secret-secret-'), [])
  assert.notDeepEqual(filesWith(fixture.server.storeDir, 'secret-secret-'), [])
  // Another object, so that the server keeps the last file of the stream.
  const other = client.actor(report, 'other')
  await other.start({ text: 'other', size: 10 }, { until: state => state.context.file !== undefined })
  await actor.erase({ wait: true })
  assert.equal((await store.state()).messages, 2)
  assert.deepEqual(filesWith(fixture.server.storeDir, 'secret-secret-'), [])
})

test('the sweep overwrites objects and chunks that no commit named, and nothing that is held', async t => {
  const fixture = await RepairFixture.open(t, [shelf])
  const limits = { blobUnusedMs: 0, blobSweepMs: 20 }
  const member = await fixture.start('a', { shards: 2 })
  const store = await storeOf(t, fixture)
  const held = (await member.actor(shelf, 'a').start({ item: new Blob(['held']) })).snapshot.context.item!
  await member.handlerDeps.blobs().write(await sha256(Buffer.from('secret-blob')), new Blob(['secret-blob']))
  await store.js.publish('$O.perdure_blobs.C.left-by-a-killed-client', 'secret-chunk')
  await fixture.stop('a')
  const sweeping = await fixture.start('a', { shards: 2 }, limits)
  // The description and the chunk of one object.
  await until(async () => (await store.state()).messages === 2 || undefined)
  assert.equal(await held.text(), 'held')
  await until(() => filesWith(fixture.server.storeDir, 'secret-').length === 0 || undefined)
  assert.deepEqual(
    fixture.warnings.filter(({ message }) => /blob/.test(message)),
    [],
  )
  await sweeping.actor(shelf, 'a').erase()
  assert.equal((await store.state()).messages, 0)
})

test('an erasure with wait deletes the young blobs that its actor has lost, and leaves an upload', async t => {
  const brief = shelfWith({ type: 'brief', retainMs: 1 })
  const fixture = await RepairFixture.open(t, [brief, shelf])
  const member = await fixture.start('a', { shards: 2 }, { retentionSweepMs: 10 })
  const blobs = member.handlerDeps.blobs()
  const upload = async (text: string) => blobs.write(await sha256(Buffer.from(text)), new Blob([text]))
  const exists = async (text: string) => (await blobs.size(await sha256(Buffer.from(text)))) !== undefined
  const ann = member.actor(brief, 'ann')
  await ann.start({ item: new Blob(['secret-sent']) })
  await ann.send({ type: 'PUT', item: new Blob(['terms']) })
  await member.actor(shelf, 'bob').start({ item: new Blob(['held by bob']) })
  await ann.send({ type: 'END' })
  await until(async () => (await ann.getSnapshot()) === undefined || undefined)

  // A running backup may need the blobs that other actors have lost, so none is deleted meanwhile.
  const metadata = new ClusterMetadata(await connectionFor(t, fixture.server.url), namesOf())
  const backup = await Reservation.take('backup', metadata, new SystemClock())
  t.after(() => backup.abandon())
  await assert.rejects(ann.erase({ wait: true }), {
    code: 'Unavailable',
    message: /while a backup is running/,
  })
  assert.ok(await exists('secret-sent'))
  await backup.release()

  // Another caller uploads a file of its own, and the same terms that Ann had.
  const kept = ['fresh upload', 'terms']
  for (const text of kept) await upload(text)
  await ann.erase({ wait: true })
  assert.deepEqual(filesWith(fixture.server.storeDir, 'secret-'), [])
  for (const text of [...kept, 'held by bob']) assert.ok(await exists(text), text)
})

test('a blob is not deleted with its last holder while a command that names it waits in an inbox', async t => {
  const admission = new Wakeup()
  let checks = 0
  // The first check is the sender's, the second that of the shard.
  const validate = async (value: unknown) => {
    if (++checks === 2) await admission.wait()
    return { value }
  }
  const slow = defineWorkflow({
    type: 'slow',
    version: '1',
    schemas: { input: { '~standard': { version: 1, vendor: 'test', validate } } } as never,
    // biome-ignore lint/correctness/useYield: it only returns its input
    *run(_, item: Blob) {
      return item
    },
  })
  const fixture = await RepairFixture.open(t, [shelf, slow])
  const member = await fixture.start('a')
  const store = await storeOf(t, fixture)
  const { item } = (await member.actor(shelf, 'first').start({ item: new Blob(['in transit']) })).snapshot
    .context
  const { last_seq: stored } = await store.state()
  const started = member.actor(slow, 's').start(item!)
  // The sender and the shard have touched it, so only the wait for the inbox protects it.
  await until(async () => (await store.state()).last_seq > stored + 1 || undefined)
  const { blobs, journal } = member.shard(0)!.running!
  const requests = t.mock.method(blobs, 'handle').mock
  const erased = member.actor(shelf, 'first').erase()
  const confirm = await until(() => requests.calls[1])
  // The shard confirms when the journal shows the command's commit, and its append has not returned yet.
  const append = journal.append.bind(journal)
  t.mock.method(journal, 'append', async (...args: Parameters<typeof append>) => {
    await append(...args)
    if (args[0].entries.some(({ address }) => address === 'slow/s')) await confirm.result
  })
  admission.notify()
  await Promise.all([started, erased])
  assert.equal(await (await member.actor(slow, 's').output()).text(), 'in transit')
})

test('a worker reads and returns blobs', async t => {
  const double = activity(async ({ input }: { input: Blob }) => new Blob([input, input]), { queue: 'files' })
  const doubling = defineWorkflow({
    type: 'doubling',
    version: '1',
    actors: {
      double: activity<Blob, Blob>(async () => assert.fail('only the worker runs it'), { queue: 'files' }),
    },
    *run({ double }, item: Blob) {
      return yield* double(item)
    },
  })
  const fixture = await RepairFixture.open(t, [doubling])
  const member = await fixture.start('a')
  await using _ = await createWorker({ servers: fixture.server.url, queue: 'files', activities: { double } })
  const bytes = bytesOf('worker', 1_000_000)
  await member.actor(doubling, 'd').start(new Blob([bytes]))
  const output = await member.actor(doubling, 'd').output()
  assert.equal(await sha256(output), await sha256(Buffer.concat([bytes, bytes])))
  await member.actor(doubling, 'd').erase()
  await gone(output)
})
