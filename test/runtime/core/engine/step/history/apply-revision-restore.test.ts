/** Reset and fork: the restored state, and the effect on running activities, timers and children. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type ActorRefFrom, assign, sendTo, setup } from 'xstate'
import { activity, defineMachine, defineWorkflow, each } from '#runtime/index.ts'
import {
  assertNoFailedSteps,
  assertReplays,
  engineFixture,
  gate,
  historyOf,
} from '#test/support/engine-fixture.ts'
import { HOUR, orderV1 as order } from '#test/support/versioned-orders.ts'

const reason = 'by mistake'

suite('reset', () => {
  test('an order that had charged charges again only with rerun, under another key', async () => {
    await using rt = await engineFixture([order])
    const o = rt.actor(order, 'o')
    await o.start({ euros: 9 })
    await o.ask({ type: 'APPROVE' }, { until: 'paid' })
    await o.send({ type: 'CANCEL' })
    await assert.rejects(o.reset({ toSeq: 2, reason }), {
      code: 'NotHandled',
      details: { running: ['0.order.charging'] },
    })
    const { snapshot } = await o.reset({ toSeq: 3, reason, id: 'once' })
    assert.deepEqual([snapshot.value, snapshot.status, snapshot.seq], ['paid', 'active', 5])
    await rt.crash()
    assert.equal((await o.reset({ toSeq: 3, reason, id: 'once' })).duplicate, true)
    await rt.advance(HOUR)
    assert.equal(rt.calls('charge').length, 1)
    await o.reset({ toSeq: 2, reason, rerun: true })
    await o.waitFor('paid')
    assert.equal(new Set(rt.calls('charge').map(call => call.idempotencyKey)).size, 2)
    assert.equal((await o.getSnapshot({ atSeq: 4 }))?.value, 'cancelled')
    await assert.rejects(o.reset({ toSeq: 99, reason }), { code: 'NotFound' })
    await assert.rejects(o.reset({ toSeq: 0.5, reason }), { code: 'InvalidEvent' })
    await assert.rejects(rt.actor(order, 'none').reset({ toSeq: 1, reason }), { code: 'NotFound' })
    assertNoFailedSteps(rt)
    assertReplays(rt)
  })

  test('an ended actor that is reset does not expire', async () => {
    const expiring = defineMachine({ machine: order.machine, version: '1', retainMs: 60_000 })
    await using rt = await engineFixture([expiring])
    const o = rt.actor(expiring, 'o')
    await o.start({ euros: 9 })
    await o.send({ type: 'CANCEL' })
    await rt.advance(59_999)
    await o.reset({ toSeq: 1, reason })
    await rt.advance(120_000)
    assert.equal((await o.getSnapshot())?.value, 'open')
  })

  test('a timer keeps its due time, and one that has fired gets the time it had left', async () => {
    await using rt = await engineFixture([order])
    const o = rt.actor(order, 'o')
    const valueAfter = async (ms: number) => rt.advance(ms).then(async () => (await o.getSnapshot())?.value)
    await o.start({ euros: 9 })
    await rt.advance(20 * HOUR)
    await o.send({ type: 'ADD' })
    await o.reset({ toSeq: 1, reason })
    assert.equal(await valueAfter(4 * HOUR), 'cancelled')
    await o.reset({ toSeq: 2, reason })
    assert.deepEqual([await valueAfter(4 * HOUR - 1), await valueAfter(1)], ['open', 'cancelled'])
    assertReplays(rt)
  })

  test('keeps running work and finished results, and aborts work begun after that entry', async () => {
    const slow = gate()
    const signals: AbortSignal[] = []
    const double = activity(async ({ input, signal }: { input: number; signal: AbortSignal }) => {
      if (input === 2 && signals.push(signal)) await slow.opened
      return input * 2
    })
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      types: { events: {} as { type: 'GO' } },
      actors: { double: each(double) },
      *run({ double, receive }) {
        yield* receive('GO')
        return (yield* double([1, 2])).map(one => one.status === 'fulfilled' && one.value)
      },
    })
    await using rt = await engineFixture([job])
    const j = rt.actor(job, 'j')
    await j.start()
    await j.ask({ type: 'GO' }, { until: ({ seq }) => seq === 3 })
    await j.reset({ toSeq: 3, reason })
    assert.deepEqual(await j.pending(), [
      { id: 'double', src: 'double', task: 1, state: 'running', attempt: 1 },
    ])
    assert.deepEqual(
      signals.map(one => one.aborted),
      [false],
    )
    await j.reset({ toSeq: 1, reason, rerun: true })
    assert.deepEqual(
      signals.map(one => one.aborted),
      [true],
    )
    slow.open()
    await j.reset({ toSeq: 3, reason, rerun: true })
    assert.deepEqual(await j.output(), [2, 4])
    assert.deepEqual(
      rt.calls('double').map(call => call.input),
      [1, 2, 2],
    )
    assertReplays(rt)
  })
})

suite('fork', () => {
  test('starts from the state at an entry, has its own history and timers, needs a free key', async () => {
    await using rt = await engineFixture([order])
    const [o, copy] = [rt.actor(order, 'o'), rt.actor(order, 'copy')]
    await o.start({ euros: 9 })
    await o.send({ type: 'ADD' })
    assert.equal((await o.fork('now', { id: 'f' })).snapshot.context.euros, 10)
    await o.ask({ type: 'APPROVE' }, { until: 'paid' })
    assert.equal((await o.fork('now', { id: 'f' })).duplicate, true)
    await assert.rejects(o.fork('now'), { code: 'AlreadyExists' })
    await assert.rejects(o.fork('copy', { atSeq: 3 }), { code: 'NotHandled' })
    assert.equal((await o.fork('copy', { atSeq: 1, rerun: true })).snapshot.context.euros, 9)
    await rt.crash()
    await rt.advance(24 * HOUR)
    assert.deepEqual(
      (await historyOf(copy)).map(({ seq, value }) => [seq, value]),
      [
        [1, 'open'],
        [2, 'cancelled'],
      ],
    )
    assert.equal((await o.getSnapshot())?.seq, 4)
    assertReplays(rt)
  })

  test('with rerun starts its own children, and its references point to those', async () => {
    const item = setup({ types: { input: {} as number, context: {} as { count: number } } }).createMachine({
      id: 'item',
      context: ({ input }) => ({ count: input }),
      on: { POKE: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
    })
    const list = defineMachine({
      version: '1',
      machine: setup({
        types: { context: {} as { items: ActorRefFrom<typeof item>[] } },
        actors: { item },
      }).createMachine({
        id: 'list',
        context: { items: [] },
        on: {
          ADD: {
            actions: assign({
              items: ({ context, spawn }) => [...context.items, spawn('item', { input: 10 })],
            }),
          },
          POKE: { actions: sendTo(({ context }) => context.items[0]!, { type: 'POKE' }) },
        },
      }),
    })
    await using rt = await engineFixture([list])
    const [original, copy] = [rt.actor(list, 'a'), rt.actor(list, 'b')]
    const countOf = async (of: typeof copy) =>
      (await of.child(defineMachine({ machine: item }), 'x:2-0').getSnapshot())?.context.count
    await original.start(undefined)
    await original.send({ type: 'ADD' })
    await original.fork('b', { rerun: true })
    for (const type of ['ADD', 'POKE']) await copy.send({ type })
    assert.deepEqual([await countOf(original), await countOf(copy)], [10, 11])
    await original.terminate(reason)
    await original.reset({ toSeq: 2, reason, rerun: true })
    await original.send({ type: 'POKE' })
    assert.equal(await countOf(original), 11)
    assertReplays(rt)
  })
})
