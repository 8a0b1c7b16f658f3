/** A source moves its position only past messages whose commands have all reached their shards. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { UnavailableError } from '#actors/errors/errors.ts'
import { markIn, sourcesIn } from '#actors/model/source.ts'
import { Wakeup } from '#actors/util/listeners.ts'
import { shardOf } from '#cluster/index.ts'
import { SourceCursor } from '#cluster/source/source-stream.ts'
import { streamSource } from '#runtime/addons/source/index.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, itemsOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { apiOf, rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { untilEqual } from '#test/support/until.ts'

const KEYS = ['a', 'b']

/** @param mayFail whether the test makes the runtime fail, so that its stop may reject */
async function setUp(t: TestContext, { mayFail = false } = {}) {
  const directory = temporaryDirectory()
  let runtime: EmbeddedRuntime | undefined
  t.after(async () => {
    await runtime?.stop().catch(error => {
      if (!mayFail) throw error
    })
    directory.remove()
  })
  const { url } = await serverFor(t)
  const source = streamSource({
    name: 'orders',
    stream: 'ORDERS',
    servers: url,
    from: 'start',
    route(message, to) {
      for (const key of KEYS) to.actor(list, key).send(add(message.json()), { start: OWNER })
    },
  })
  return {
    ...(await rawStream(t, url)),
    async start(): Promise<EmbeddedRuntime> {
      const logger = { warn() {}, error() {} }
      const options = { actors: [list], path: directory.path, sources: [source], logger }
      runtime = (await startRuntime(options)) as EmbeddedRuntime
      return runtime
    },
  }
}

async function assertFirstMessageArrives(runtime: EmbeddedRuntime): Promise<void> {
  await sourceIs(runtime, { sequence: 1 })
  for (const key of KEYS) assert.deepEqual(await itemsOf(runtime, key), [1], key)
}

test('a stored message is not skipped although the server is slow to deliver it', async t => {
  const { start, publish } = await setUp(t)
  await publish(['1'])
  t.mock.method(SourceCursor.prototype, 'next').mock.mockImplementationOnce(async () => [])
  await assertFirstMessageArrives(await start())
})

test('a message that expires between its delivery and its routing is not skipped', async t => {
  const { start, publish, streams } = await setUp(t)
  const { next } = SourceCursor.prototype
  // The first read finds nothing. Before it returns, a message reaches the cursor and is purged from the stream.
  t.mock.method(SourceCursor.prototype, 'next').mock.mockImplementationOnce(async function (
    this: SourceCursor,
  ) {
    const none = await next.call(this, 1)
    await publish(['1'])
    await untilEqual(() => this.isEmpty, false)
    await streams.purge('ORDERS')
    return none
  })
  await assertFirstMessageArrives(await start())
})

test('a shard that has committed only the first command of a message gets the rest', async t => {
  const { start, publish } = await setUp(t)
  const runtime = await start()
  const { sourceIntake } = runtime.shard.host
  const take = sourceIntake.take.bind(sourceIntake)
  t.mock.method(sourceIntake, 'take').mock.mockImplementationOnce(async batch => {
    await take({ ...batch, commands: batch.commands.slice(0, 1) })
    throw new UnavailableError('the next commit has failed')
  })
  await publish(['1'])
  await assertFirstMessageArrives(runtime)
})

/**
 * Stores what a restore leaves of two former shards, and stops the runtime. The shard of the actor `a` had taken the
 * messages up to that sequence, and the shard of `b` had taken none.
 */
async function stopAsRestored(runtime: EmbeddedRuntime, sequence: number): Promise<void> {
  const { host, journal } = runtime.shard
  await sourceIs(runtime, { lag: 0 })
  await host.sourceIntake.whenSaved('orders')
  const none = markIn([], 'orders', 1)
  // A mark is never older than the messages that it covers, which the test has yet to publish.
  const ahead = { ...none, sequence, time: '9'.repeat(19) }
  const marks = [0, 1].map(shard => (shard === shardOf('list/a', 2) ? ahead : none))
  host.sourceIntake.save('orders', { ...sourcesIn(journal.taken()).get('orders')!, formerMarks: [marks] })
  await host.sourceIntake.whenSaved('orders')
  await runtime.stop()
}

test('after a restore, what a former shard had taken is left out of each batch, and not only of the first', async t => {
  const { start, publish } = await setUp(t)
  await stopAsRestored(await start(), 2)
  const runtime = await start()
  for (const body of ['1', '2', '3']) await sourceIs(runtime, { sequence: await publish([body]) })
  assert.deepEqual([await itemsOf(runtime, 'a'), await itemsOf(runtime, 'b')], [[3], [1, 2, 3]])
})

test('what the shards before a restore had taken hides no message of another stream', async t => {
  const { start, publish, streams, create } = await setUp(t)
  await stopAsRestored(await start(), 2)
  await streams.delete('ORDERS')
  await create()
  await publish(['1'])
  const runtime = await start()
  await sourceIs(runtime, { state: 'waiting' })
  await apiOf(runtime).resumeSource({ name: 'orders', from: 1 })
  await assertFirstMessageArrives(runtime)
})

/**
 * Gives the shard a command as the retry of a dead letter does. If that succeeds, the source's home shard removes the
 * letter, and in a cluster it has no other way to know whether the command is durable.
 */
function takeRetried({ shard }: EmbeddedRuntime): Promise<void> {
  const command = { kind: 'start', commandId: 'retried', target: 'list/a', input: OWNER } as const
  const commands = [{ command, bytes: 100, sequence: 1, index: 0, time: '1'.repeat(19) }]
  return shard.host.sourceIntake.take({ source: 'orders', generation: undefined, commands })
}

test('the retry of a dead letter fails if a shard ends before it has committed its command', async t => {
  const runtime = await (await setUp(t, { mayFail: true })).start()
  const { host } = runtime.shard
  const deliver = host.deliver.bind(host)
  t.mock.method(host, 'deliver', (delivery: Parameters<typeof deliver>[0]) => {
    deliver(delivery)
    host.fail(new Error('the shard is lost'))
  })
  await assert.rejects(takeRetried(runtime), { code: 'Unavailable' })
})

test('the retry of a dead letter fails while the commit of its command waits for space', async t => {
  const runtime = await (await setUp(t)).start()
  const { host, journal } = runtime.shard
  const append = journal.append.bind(journal)
  const space = new Wakeup()
  let isWaiting = false
  t.mock.method(journal, 'append', async (...args: Parameters<typeof append>) => {
    if (args[0].entries.some(({ address }) => address === 'list/a')) {
      isWaiting = true
      await space.wait()
    }
    return append(...args)
  })
  const retried = takeRetried(runtime)
  await untilEqual(() => isWaiting, true)
  // A member does this while NATS is full.
  host.delayed('the log is full')
  space.notify()
  await assert.rejects(retried, { code: 'JournalFull' })
})
