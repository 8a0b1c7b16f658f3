/** A source's position goes with the next commit or follows within a moment, and a crash in between harms nothing. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { SetupError } from '#actors/errors/errors.ts'
import { sourcesIn } from '#actors/model/source.ts'
import { streamSource } from '#runtime/addons/source/index.ts'
import { SourceIntake } from '#runtime/core/engine/stored-input/source-intake.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, itemsOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { apiOf, rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { untilEqual } from '#test/support/until.ts'

type Save = Parameters<SourceIntake['save']>

async function setUp(t: TestContext, cluster?: { shards: number }) {
  const directory = temporaryDirectory()
  const runtimes: EmbeddedRuntime[] = []
  t.after(async () => {
    await Promise.all(runtimes.map(runtime => runtime.stop()))
    directory.remove()
  })
  const { url: servers } = await serverFor(t)
  const source = streamSource({
    name: 'orders',
    stream: 'ORDERS',
    servers,
    route(message, to) {
      // Of two shards, each has one of these actors.
      for (const key of ['a', 'b']) to.actor(list, key).send(add(message.json()), { start: OWNER })
    },
  })
  async function start(): Promise<EmbeddedRuntime> {
    const logger = { warn() {}, error() {} }
    const options = { actors: [list], path: directory.path, sources: [source], logger }
    const runtime = (await startRuntime({
      ...options,
      ...(cluster && { cluster: { servers, ...cluster } }),
    })) as EmbeddedRuntime
    runtimes.push(runtime)
    await sourceIs(runtime, { state: 'reading' })
    if (cluster === undefined) await runtime.shard.host.sourceIntake.whenSaved('orders')
    return runtime
  }
  return { ...(await rawStream(t, servers)), start }
}

function storedPosition({ shard }: EmbeddedRuntime): number | undefined {
  return sourcesIn(shard.journal.taken()).get('orders')?.sequence
}

/** Lets positions wait for an hour, so that a position is stored only if something else takes it along. */
function holdPositions(t: TestContext, { shard }: EmbeddedRuntime): void {
  const { sourceIntake } = shard.host
  const save = sourceIntake.save.bind(sourceIntake)
  t.mock.method(sourceIntake, 'save', (...[name, state, withinMs]: Save) =>
    save(name, state, withinMs && 3_600_000),
  )
}

/** Ends the shard like a crash, at the moment when it has committed the commands of the message with that sequence. */
function crashAfter(t: TestContext, runtime: EmbeddedRuntime, sequence: number): Promise<void> {
  const { host } = runtime.shard
  const take = host.sourceIntake.take.bind(host.sourceIntake)
  return new Promise(resolve => {
    t.mock.method(host.sourceIntake, 'take', async (batch: Parameters<typeof take>[0]) => {
      await take(batch)
      if (batch.commands.at(-1)?.sequence !== sequence) return
      host.kill()
      resolve(runtime.stop())
    })
  })
}

test('a message takes one commit, which takes the position of the message before along', async t => {
  const { start, publish } = await setUp(t)
  const runtime = await start()
  holdPositions(t, runtime)
  await sourceIs(runtime, { sequence: await publish(['1']) })
  const append = t.mock.method(runtime.shard.journal, 'append')
  for (const body of ['2', '3', '4']) {
    await sourceIs(runtime, { sequence: await publish([body]) })
    await runtime.shard.host.whenIdle()
  }
  assert.equal(append.mock.callCount(), 3)
  assert.equal(storedPosition(runtime), 3)
})

test('without another commit, the position follows by itself', async t => {
  const { start, publish } = await setUp(t)
  const runtime = await start()
  await publish(['1'])
  await untilEqual(() => storedPosition(runtime), 1)
})

test('a position that may wait does not delay one that is due', async t => {
  const runtime = await (await setUp(t)).start()
  const { journal, host } = runtime.shard
  const state = sourcesIn(journal.taken()).get('orders')!
  host.sourceIntake.save('urgent', state)
  const { commitDueAt } = host.sourceIntake
  host.sourceIntake.save('patient', state, 3_600_000)
  assert.equal(host.sourceIntake.commitDueAt, commitDueAt)
  await host.sourceIntake.whenSaved('urgent')
})

test('a position whose commit has met a full disk is stored once there is space', async t => {
  const { start, publish } = await setUp(t)
  const runtime = await start()
  const { journal } = runtime.shard
  const append = journal.append.bind(journal)
  let hasBeenFull = false
  t.mock.method(journal, 'append', async (...call: Parameters<typeof append>) => {
    const hasPosition = sourcesIn(call[0].taken ?? []).get('orders')?.sequence === 1
    if (hasBeenFull || !hasPosition) return append(...call)
    hasBeenFull = true
    throw new SetupError('JournalFull', 'no room')
  })
  await publish(['1'])
  await untilEqual(() => [hasBeenFull, storedPosition(runtime)], [true, 1])
})

test('a stop saves the position that was waiting', async t => {
  const { start, publish, streams } = await setUp(t)
  const first = await start()
  holdPositions(t, first)
  await sourceIs(first, { sequence: await publish(['1']) })
  await first.stop()
  await streams.delete('ORDERS')
  assert.equal(storedPosition(await start()), 1)
})

for (const [deleted, missed, items] of [
  ['only applied messages', 0, [1, 2, 3, 4]],
  ['an unread message too', 1, [1, 2, 4]],
] as const)
  test(`after a crash, the stream has deleted ${deleted}, and ${missed} count as missed`, async t => {
    const { start, publish, streams } = await setUp(t)
    const first = await start()
    const crashed = crashAfter(t, first, 2)
    await publish(['1', '2'])
    await crashed
    await publish(['3', '4'])
    await streams.purge('ORDERS', { seq: 3 + missed })
    const second = await start()
    await sourceIs(second, { sequence: 4 })
    assert.equal((await apiOf(second).system()).sources?.[0]?.missed, missed)
    assert.deepEqual(await itemsOf(second, 'a'), items)
  })

test('a deleted message counts as missed if a crash has left only its first command applied', async t => {
  const { start, publish, streams } = await setUp(t)
  const first = await start()
  const { host } = first.shard
  const take = host.sourceIntake.take.bind(host.sourceIntake)
  const crashed = new Promise(resolve => {
    t.mock.method(host.sourceIntake, 'take', async (batch: Parameters<typeof take>[0]) => {
      await take({ ...batch, commands: batch.commands.slice(0, 1) })
      host.kill()
      resolve(first.stop())
    })
  })
  await publish(['1'])
  await crashed
  await publish(['2'])
  await streams.purge('ORDERS', { seq: 2 })
  const second = await start()
  const { missed } = await sourceIs(second, { sequence: 2 })
  assert.equal(missed, 1)
  assert.deepEqual([await itemsOf(second, 'a'), await itemsOf(second, 'b')], [[1, 2], [2]])
})

test('a loss stays counted through a crash right after the messages that follow the gap', async t => {
  const { start, publish, streams } = await setUp(t)
  const first = await start()
  await sourceIs(first, { sequence: await publish(['1']) })
  await first.pause()
  await publish(['2', '3', '4'])
  await streams.purge('ORDERS', { seq: 4 })
  const crashed = crashAfter(t, first, 4)
  await first.resume()
  await crashed
  const second = await start()
  await sourceIs(second, { sequence: 4 })
  assert.equal((await apiOf(second).system()).sources?.[0]?.missed, 2)
  assert.deepEqual(await itemsOf(second, 'a'), [1, 4])
})

test("with several shards, the home shard's mark hides no missed message", async t => {
  const { start, publish, streams } = await setUp(t, { shards: 2 })
  const { save } = SourceIntake.prototype
  const losing = t.mock.method(SourceIntake.prototype, 'save', function (this: SourceIntake, ...call: Save) {
    const [, , withinMs = 0] = call
    if (withinMs === 0) save.apply(this, call)
  })
  const first = await start()
  await sourceIs(first, { sequence: await publish(['1', '2']) })
  await first.stop()
  losing.mock.restore()
  await publish(['3'])
  await streams.purge('ORDERS', { seq: 3 })
  const second = await start()
  await sourceIs(second, { sequence: 3, missed: 2 })
  assert.deepEqual(await itemsOf(second, 'a'), [1, 2, 3])
})
