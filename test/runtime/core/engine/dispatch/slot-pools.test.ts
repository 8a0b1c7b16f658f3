import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { createMachine, fromPromise } from 'xstate'
import { activity, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { assertReplays, engineFixture, gate } from '#test/support/engine-fixture.ts'

const hang = activity(() => new Promise<never>(() => {}))
/** Its addresses come before those of built-in actors, so that a scan in address order finds its backlog first. */
const bulk = defineWorkflow({
  type: 'bulk',
  version: '1',
  actors: { hang },
  *run({ hang }) {
    yield* hang(undefined)
  },
})
const tick = defineWorkflow({ type: 'tick', version: '1', *run(_, _tick: object) {} })
const few = { activitiesRunningMax: 2, dispatchQueueMax: 4, dueActorsPageMax: 4 }

type Fixture = Awaited<ReturnType<typeof engineFixture>>

async function fillSlots(rt: Fixture) {
  await Promise.all(Array.from({ length: 30 }, (_, n) => rt.actor(bulk, `b${n}`).start()))
  await rt.advance(0)
}

/** An actor whose schema holds up a batch's activity: it answers the check at the batch's start, and later ones once opened. */
function slowToCheck() {
  const { open, opened } = gate()
  const checks = { free: Number.POSITIVE_INFINITY }
  const validate = (value: unknown) => (checks.free-- > 0 ? { value } : opened.then(() => ({ value })))
  const definition = defineWorkflow({
    type: 'slow',
    version: '1',
    schemas: { events: { GO: { '~standard': { version: 1, vendor: 'test', validate } } } } as never,
    types: { events: {} as { type: 'GO' } },
    *run({ receive }) {
      yield* receive('GO')
    },
  })
  async function begin(rt: Fixture, id: string) {
    await rt.actor(definition, id).start()
    checks.free = 1
    const batch = await rt.batch(id, definition, {}, { send: { type: 'GO' } })
    await rt.advance(0)
    return batch
  }
  return { definition, open, begin }
}

suite('while activities of users fill all slots and the queue', () => {
  test('a schedule ticks, and a batch ends their actors', async () => {
    await using rt = await engineFixture([bulk, tick], few)
    await fillSlots(rt)
    assert.equal(rt.calls('hang').length, 2)
    await rt.schedule('s', { cron: '* * * * *', start: tick, missed: 'last', input: {} })
    await rt.advance(3 * 60_000 + 1)
    assert.equal(await rt.count(tick), 3)
    await rt.batch('stop', bulk, {}, { terminate: 'the service is down' })
    await rt.advance(0)
    assert.equal(await rt.count(bulk, { status: 'active' }), 0)
  })

  for (const crashes of [1, 4])
    test(`a batch goes on after ${crashes} crashes during its activity`, async () => {
      const slow = slowToCheck()
      await using rt = await engineFixture([bulk, slow.definition], { ...few, dispatchQueueMax: 8 })
      await fillSlots(rt)
      const batch = await slow.begin(rt, 'go')
      for (let crash = 0; crash < crashes; crash++) {
        await rt.advance(0)
        await rt.crash()
      }
      assert.equal((await batch.getSnapshot())?.status, 'active')
      slow.open()
      await rt.advance(crashes === 1 ? 0 : 60_000)
      assert.equal((await batch.getSnapshot())?.output?.applied, 1)
      assertReplays(rt)
    })
})

test('batches that wait take no slot of users or schedules, and all end though their queue overflows', async () => {
  const slow = slowToCheck()
  const limits = { ...few, activitiesRunningMax: 1, builtInActivitiesRunningMax: 1, dispatchQueueMax: 2 }
  await using rt = await engineFixture([bulk, tick, slow.definition], limits)
  const batches = [await slow.begin(rt, 'first')]
  for (let n = 0; n < 8; n++) batches.push(await rt.batch(`b${n}`, tick, {}, { terminate: 'none is active' }))
  await fillSlots(rt)
  assert.equal(rt.calls('hang').length, 1)
  await rt.schedule('s', { cron: '* * * * *', start: tick, missed: 'last', input: {} })
  await rt.advance(60_001)
  assert.equal(await rt.count(tick), 1)
  slow.open()
  await rt.advance(0)
  for (const batch of batches) assert.equal((await batch.getSnapshot())?.status, 'done', batch.id)
})

test('a plain promise that goes on for a minute gives its slot back, and does so once', async () => {
  const signals: AbortSignal[] = []
  const listen = fromPromise(({ signal }) => new Promise(() => signals.push(signal)))
  const machine = createMachine({
    id: 'listener',
    initial: 'listening',
    states: { listening: { invoke: { src: listen }, on: { STOP: 'stopped' } }, stopped: {} },
  })
  const listener = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([bulk, listener], few)
  await rt.actor(listener, 'brief').start()
  await rt.actor(listener, 'brief').send({ type: 'STOP' })
  for (const key of ['a', 'b']) await rt.actor(listener, key).start()
  await fillSlots(rt)
  await rt.advance('59s')
  assert.equal(rt.calls('hang').length, 0)
  await rt.advance('1s')
  assert.equal(rt.calls('hang').length, 2)
  assert.deepEqual(
    signals.map(signal => signal.aborted),
    [true, false, false],
  )
  await rt.actor(listener, 'a').send({ type: 'STOP' })
  await rt.advance(0)
  assert.equal(signals[1]!.aborted, true)
  assert.equal(rt.calls('hang').length, 2)
})
