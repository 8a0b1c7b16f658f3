/** Stored events for an actor that has no room: their order, their time, and what each end of the actor does to them. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { z } from 'zod'
import type { Limits } from '#actors/limits/limits.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import {
  type AnyDefinition,
  defineStore,
  defineWorkflow,
  NonRetryableError,
  saga,
  step,
  undo,
} from '#runtime/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'

type Event = { type: 'SALE'; n: number; text?: string } | { type: 'STOP'; n: number }
const types = { events: {} as Event }
const range = (to: number, from = 0) => Array.from({ length: to - from }, (_, n) => from + n)
const sales = (to: number, from = 0): Event[] =>
  range(to, from).map(n => ({ type: 'SALE', n, text: 'x'.repeat(20_000) }))
/** Room for three sales in a mailbox, and for two in a hold. */
const SMALL = { stateBytesMax: 90_000, retentionSweepMs: 600_000, heldCommandsMax: 2 }

async function setUp(t: TestContext, definition: AnyDefinition, limits: Partial<Limits> = SMALL) {
  const rt = await engineFixture([definition], limits)
  t.after(() => rt.stop())
  const actor = rt.actor(definition, 'a')
  await actor.start(undefined)
  return {
    rt,
    actor,
    /** Delivers events as an outbox does. */
    async store(events: readonly ActorEvent[], key = 'a') {
      const target = `${definition.type}/${key}`
      for (const event of events) {
        const command = { kind: 'message', target, commandId: `${event.type}-${event.n}`, event } as const
        const bytes = JSON.stringify(command).length
        rt.engine.shard.host.deliver({
          command,
          bytes,
          storedAt: rt.clock.now(),
          isOfOutbox: true,
          wantsNoReply: true,
          respond() {},
        })
      }
      await rt.advance(0)
    },
    queued: () => rt.engine.service.load().queuedEvents,
    /** Those of queued events. What was left in the mailbox has letters too. */
    letters: async () =>
      rt.engine.service.journal
        .deadLetters(undefined, 2_000)
        .filter(({ command }) => !command.commandId.startsWith('unreceived.'))
        .map(({ command, error }) => `${command.commandId} ${error.code}`),
  }
}

/** Books its sales after an hour. */
function tenant(options: { reopen?: 'failed'; retainMs?: number } = {}) {
  const world = { booked: [] as number[], isRefused: false, bugAt: -1 }
  const definition = defineWorkflow({
    type: 'tenant',
    version: '1',
    types,
    create: () => undefined,
    ...options,
    *run({ receive, sleep }) {
      yield* sleep('1h')
      for (;;) {
        const { n } = yield* receive('SALE')
        if (n === world.bugAt) throw new TypeError('a bug')
        yield* step(
          'book',
          ({ input }) => {
            if (world.isRefused) throw new NonRetryableError('no account')
            world.booked.push(input)
          },
          { input: n },
        )
      }
    },
  })
  return { world, definition }
}

test('events beyond the bytes of a mailbox are queued visibly, once, and booked in order after a crash', async t => {
  const { world, definition } = tenant()
  const { rt, store, queued, letters } = await setUp(t, definition)
  await store([...sales(10), ...sales(10)])
  assert.deepEqual([queued(), await letters(), (await rt.stats()).deadLetters], [7, [], 0])
  const { api } = rt.engine.service
  assert.match((await api.why({ address: 'tenant/a' }))!.sentence, /^sleeps .*; it has 7 queued events$/)
  assert.equal(
    (await api.doctor()).find(({ about }) => about === 'queued events')?.found,
    '7, of which 7 for tenant/a',
  )
  await rt.crash()
  await store([{ type: 'SALE', n: 10 }])
  await rt.advance('1h')
  assert.deepEqual([world.booked, queued(), await letters()], [range(11), 0, []])
  assertReplays(rt)
})

test('events beyond the count of a mailbox are queued, and a receive without a wait does not see them', async t => {
  const reader = defineWorkflow({
    type: 'reader',
    version: '1',
    types,
    *run({ receive, sleep }) {
      yield* sleep('1h')
      return [yield* receive('STOP', { timeoutMs: 0 }), yield* receive('STOP')].map(event => event?.n)
    },
  })
  const { rt, actor, store, queued, letters } = await setUp(t, reader, {})
  await store([...range(1_001).map(n => ({ type: 'SALE', n })), { type: 'STOP', n: 7 }])
  assert.equal(queued(), 2)
  await rt.advance('1h')
  assert.deepEqual([await actor.output(), await letters()], [[undefined, 7], ['SALE-1000 NotHandled']])
})

test('a condition finds its event in the queue, as an asynchronous schema returns it', async t => {
  const picker = defineWorkflow({
    type: 'picker',
    version: '1',
    events: { SALE: z.object({ n: z.number().transform(async n => n + 100), text: z.string() }) },
    *run({ receive }) {
      const found = [yield* receive('SALE', { where: ({ n }) => n === 108 })]
      while (found.length < 10) found.push(yield* receive('SALE'))
      return found.map(({ n }) => n - 100)
    },
  })
  const { rt, actor, store } = await setUp(t, picker)
  await actor.quarantine('a check')
  await store(sales(10))
  await rt.crash()
  await actor.release()
  await until(async () => Object(await actor.getSnapshot()).status === 'done' || undefined)
  assert.deepEqual(await actor.output(), [8, 0, 1, 2, 3, 4, 5, 6, 7, 9])
})

test('held events that the mailbox has no room for stay before the queue, also across crashes', async t => {
  const { world, definition } = tenant()
  const { rt, actor, store, letters } = await setUp(t, definition)
  await store(sales(3))
  await actor.quarantine('a check')
  await store(sales(10, 3))
  await rt.crash()
  await actor.release()
  await rt.crash()
  world.bugAt = 4
  await rt.advance('40d')
  assert.deepEqual(world.booked, range(4))
  world.bugAt = -1
  await rt.crash()
  await rt.advance(0)
  assert.deepEqual([world.booked, await letters()], [range(10), []])
})

for (const obstacle of ['quarantine', 'bug', 'sleep'])
  for (const [storedAfter, outcome] of [
    ['59m', 'in time'],
    ['61m', 'late'],
  ] as const)
    test(`behind a ${obstacle}, an event that was stored ${outcome} stays so`, async t => {
      let hasBug = obstacle === 'bug'
      const order = defineWorkflow({
        type: 'order',
        version: '1',
        types,
        *run({ receive, sleep }) {
          const deadline = new Date(Date.now() + 3_600_000)
          yield* sleep(obstacle === 'sleep' ? '2h' : 1)
          if (hasBug) throw new TypeError('a bug')
          return (yield* receive('STOP', { until: deadline })) ? 'in time' : 'late'
        },
      })
      const { rt, actor, store } = await setUp(t, order)
      await rt.advance(1)
      if (obstacle === 'quarantine') await actor.quarantine('a check')
      await store(sales(10))
      await rt.advance(storedAfter)
      await store([{ type: 'STOP', n: 0 }])
      await rt.advance('3h')
      hasBug = false
      await (obstacle === 'quarantine' ? actor.release() : rt.crash())
      assert.equal(await actor.output(), outcome)
      assertReplays(rt)
    })

test('a failed actor keeps its queue for a retry, beyond its retention', async t => {
  const { world, definition } = tenant({ retainMs: 1_000 })
  const { rt, actor, store, letters } = await setUp(t, definition)
  world.isRefused = true
  await store(sales(10))
  await rt.advance('2h')
  await store(sales(12, 10))
  world.isRefused = false
  await actor.retry()
  await rt.advance(0)
  assert.deepEqual([world.booked, await letters()], [range(12), []])
})

test('failed actors that keep their queues neither hold up retention nor make it sweep more often', async t => {
  const { world, definition } = tenant({ retainMs: 1_000 })
  const { rt, store } = await setUp(t, definition, {
    ...SMALL,
    retentionPerSecond: 200,
    retentionShareMax: 2,
  })
  world.isRefused = true
  // They fail in the same millisecond, and are more than one sweep reads.
  const keys = ['b', 'c', 'd']
  for (const key of keys) await rt.actor(definition, key).start(undefined)
  for (const key of keys) await store(sales(10), key)
  await rt.advance('61m')
  await rt.actor(definition, 'a').terminate('closed')
  await rt.advance('20m')
  assert.equal(await rt.count(definition), keys.length)
  const sweeps = t.mock.method(rt.engine.shard.journal, 'ended').mock
  await rt.advance('10m')
  assert.ok(sweeps.callCount() < 10, `${sweeps.callCount()} sweeps`)
})

for (const undone of ['the run', 'its saga', 'an earlier saga'])
  test(`a failed workflow that has compensated ${undone} keeps its queue only if a retry can resume it`, async t => {
    const charge = () => step('charge', () => Promise.reject(new NonRetryableError('declined')))
    function* pay() {
      yield* undo(() => step('refund', () => {}))
      yield* charge()
    }
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      types,
      *run({ sleep, allSettled }) {
        yield* sleep('1h')
        if (undone === 'the run') yield* pay()
        if (undone === 'its saga') yield* saga(pay)
        yield* allSettled([saga(pay)])
        yield* charge()
      },
    })
    const { rt, store, queued, letters } = await setUp(t, order)
    await store(sales(5))
    await rt.advance('2h')
    assert.deepEqual(
      [queued(), await letters()],
      undone === 'an earlier saga' ? [2, []] : [0, ['SALE-3 NotHandled', 'SALE-4 NotHandled']],
    )
  })

test('an event that reopens a failed actor does not pass its queue', async t => {
  const { world, definition } = tenant({ reopen: 'failed' })
  const { rt, store, queued } = await setUp(t, definition)
  world.isRefused = true
  await store(sales(10))
  await rt.advance('1h')
  const first = 10 - queued()
  world.isRefused = false
  await store(sales(11, 10))
  await rt.advance('1h')
  assert.deepEqual(world.booked, range(11, first))
})

for (const end of ['cancel', 'terminate', 'erase'] as const)
  test(`${end} passes the queue, and leaves ${end === 'erase' ? 'nothing' : 'dead letters'}`, async t => {
    const { rt, actor, store, queued, letters } = await setUp(t, tenant().definition)
    await store(sales(5))
    await (end === 'erase' ? actor.erase() : actor[end]('a test'))
    await rt.advance(0)
    assert.deepEqual(
      [queued(), await letters()],
      [0, end === 'erase' ? [] : ['SALE-3 NotHandled', 'SALE-4 NotHandled']],
    )
    await rt.crash()
    assert.equal(Object(await actor.getSnapshot()).status, end === 'erase' ? undefined : 'stopped')
  })

for (const limit of [{ deployCommandsMax: 4 }, { deployBytesMax: 80_000 }])
  test(`beyond half of ${Object.keys(limit)}, events become dead letters`, async t => {
    const { world, definition } = tenant()
    const { rt, store, letters } = await setUp(t, definition, { ...SMALL, ...limit })
    await store(sales(6))
    await rt.advance('1h')
    assert.deepEqual([world.booked, await letters()], [range(5), ['SALE-5 Overloaded']])
  })

test('a queue waits during a pause', async t => {
  const { rt, actor, store, queued } = await setUp(t, tenant().definition)
  await actor.quarantine('a check')
  await store(sales(3))
  await rt.pause()
  await actor.release()
  await rt.advance(0)
  assert.equal(queued(), 1)
  await rt.resume()
  await rt.advance(0)
  assert.equal(queued(), 0)
})

test("with onBug: 'wait', only a bug on an event without a waiting sender suspends a store", async t => {
  const errors = new Map<number, Error>([
    [0, new Error('invalid')],
    [2, new TypeError('a bug')],
  ])
  const SALE = ({ all }: { all: number[] }, { n }: { n: number }) => {
    if (errors.has(n)) throw errors.get(n)
    return { all: [...all, n] }
  }
  const options = {
    type: 'book',
    version: '1',
    onBug: 'wait' as const,
    store: { context: { all: [] as number[] }, on: { SALE } },
  }
  assert.throws(() => defineStore({ ...options, onBug: 'stop' as 'wait' }), /expected 'wait'/)
  const { rt, actor, store, queued, letters } = await setUp(t, defineStore(options))
  await assert.rejects(actor.send({ type: 'SALE', n: 2 }), { code: 'StepFailed' })
  await store(sales(8))
  assert.deepEqual([Object(await actor.getSnapshot()).context.all, queued()], [[1], 4])
  errors.delete(2)
  await rt.crash()
  await rt.advance(0)
  assert.deepEqual(
    [Object(await actor.getSnapshot()).context.all, (await letters()).length],
    [range(8, 1), 1],
  )
})

test('a suspended actor with a full hold still takes a cancellation', async t => {
  const { world, definition } = tenant()
  const { rt, actor, store, letters } = await setUp(t, definition)
  await rt.advance('1h')
  world.bugAt = 0
  await store(sales(3))
  await actor.cancel('a test')
  world.bugAt = -1
  await rt.crash()
  await rt.advance(0)
  assert.deepEqual(
    [Object(await actor.getSnapshot()).status, await letters()],
    ['stopped', ['SALE-2 NotHandled']],
  )
})

test('a queued event does not pass those of a mailbox that takes several steps to read', async t => {
  const reader = defineWorkflow({
    type: 'reader',
    version: '1',
    types,
    *run({ receive, sleep }) {
      yield* sleep('1h')
      const read: number[] = []
      while (read.length < 1_150) read.push((yield* receive('SALE')).n)
      return read
    },
  })
  const { rt, actor, store, letters } = await setUp(t, reader, {})
  await store(range(1_150).map(n => ({ type: 'SALE', n })))
  await rt.advance('1h')
  assert.deepEqual([await actor.output(), await letters()], [range(1_150), []])
})
