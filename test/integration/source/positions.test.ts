/** A source moves its position only past messages whose commands have all reached their shards. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { UnavailableError } from '#actors/errors/errors.js'
import { SourceCursor } from '#cluster/source/source-stream.js'
import { streamSource } from '#runtime/addons/source/index.js'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.js'
import { temporaryDirectory } from '#test/support/journal-files.js'
import { startRuntime } from '#test/support/members.js'
import { serverFor } from '#test/support/nats/nats-fixture.js'
import { add, itemsOf, list, OWNER } from '#test/support/outbox-actors.js'
import { rawStream, sourceIs } from '#test/support/source-fixture.js'
import { untilEqual } from '#test/support/until.js'

const KEYS = ['a', 'b']

async function setUp(t: TestContext) {
  const directory = temporaryDirectory()
  let runtime: EmbeddedRuntime | undefined
  t.after(async () => {
    await runtime?.stop()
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
