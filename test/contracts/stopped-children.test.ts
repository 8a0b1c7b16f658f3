/** Children and cancelled workflows that run their clean-up, together with upgrade, reset, retention and erasure. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { sendTo, setup } from 'xstate'
import { type AnyDefinition, activity, defineMachine, defineWorkflow, each, starts } from '#runtime/index.ts'
import { assertNoFailedSteps, assertReplays, engineFixture, entriesAt } from '#test/support/engine-fixture.ts'

const [MINUTE, DAY] = [60_000, 86_400_000]
const act = activity(
  async ({ input }: { input: string }) => {
    if (input === 'release broken') throw new Error('the release failed')
  },
  { retry: { attempts: 1 } },
)
const types = { events: {} as { type: 'CANCEL' } | { type: 'AGAIN' } | { type: 'END' } | { type: 'HELLO' } }

const booking = defineWorkflow({
  type: 'booking',
  version: '1',
  types,
  actors: { act },
  *run({ act, sleep, receive }, name: string) {
    try {
      for (;;) yield* act(`${(yield* receive('HELLO')).type} ${name}`)
    } finally {
      yield* sleep(MINUTE)
      yield* act(`release ${name}`)
    }
  },
})

const trip = defineWorkflow({
  type: 'trip',
  version: '1',
  types,
  actors: { child: booking, started: starts(booking) },
  *run({ child, started, race, receive }, { how, name }: { how: 'child' | 'started'; name: string }) {
    const booked = how === 'child' ? child(name) : started({ key: name, input: name })
    return (yield* race({ booked, cancelled: receive('CANCEL') })).first
  },
})

const desk = defineMachine({
  version: '1',
  retainMs: 1_000,
  machine: setup({
    types: { ...types, context: {} as object },
    actors: { booking: booking.machine },
  }).createMachine({
    id: 'desk',
    initial: 'open',
    states: {
      open: {
        entry: sendTo('booking', { type: 'HELLO' }),
        invoke: { id: 'booking', src: 'booking', input: () => `at ${Date.now() % DAY}` },
        on: { AGAIN: { target: 'open', reenter: true }, END: 'closed' },
      },
      closed: { type: 'final' },
    },
  }),
})

async function fixture(t: TestContext, actors: readonly AnyDefinition[] = [trip, booking, desk]) {
  const runtime = await engineFixture(actors, { retentionSweepMs: 20_000 })
  t.after(() => runtime.stop())
  return { runtime, calls: () => runtime.calls('act').map(({ input }) => input) }
}

suite('a child workflow', () => {
  for (const how of ['child', 'started'] as const) {
    test(`as ${how}: runs its finally blocks before the race that it lost returns`, async t => {
      const { runtime, calls } = await fixture(t)
      const parent = runtime.actor(trip, 't')
      await parent.start({ how, name: 'b' })
      await parent.send({ type: 'CANCEL' })
      await runtime.advance(MINUTE - 1)
      assert.equal((await parent.getSnapshot())?.status, 'active')
      await runtime.crash()
      await runtime.advance(1)
      assert.deepEqual([calls(), await parent.output()], [['release b'], 'cancelled'])
      assertReplays(runtime)
    })

    test(`as ${how}: makes that race throw the error of its finally block`, async t => {
      const { runtime } = await fixture(t)
      const parent = runtime.actor(trip, 't')
      await parent.start({ how, name: 'broken' })
      await parent.send({ type: 'CANCEL' })
      await runtime.advance(MINUTE)
      await assert.rejects(parent.output(), /the release failed/)
      assertReplays(runtime)
    })
  }

  test('gets the cancelEvent of its definition instead', async t => {
    const polite = defineWorkflow({
      type: 'polite',
      version: '1',
      types,
      actors: { act },
      cancelEvent: { type: 'END' },
      *run({ act, receive }) {
        yield* receive('END')
        yield* act('END')
        throw new Error('ended on request')
      },
    })
    const host = defineWorkflow({
      type: 'host',
      version: '1',
      actors: { polite },
      *run({ polite, race, sleep }) {
        return (yield* race({ polite: polite(), late: sleep(1) })).first
      },
    })
    const { runtime, calls } = await fixture(t, [host])
    await runtime.actor(host, 'h').start()
    await runtime.advance(1)
    assert.deepEqual([calls(), await runtime.actor(host, 'h').output()], [['END'], 'late'])
  })

  test('ends at once when its parent is terminated', async t => {
    const { runtime, calls } = await fixture(t)
    const parent = runtime.actor(trip, 't')
    await parent.start({ how: 'child', name: 'b' })
    await parent.terminate('closed')
    await runtime.advance(DAY)
    assert.deepEqual([calls(), (await parent.child(booking, 'child').getSnapshot())?.status], [[], 'stopped'])
  })

  test('of a machine ends its clean-up before the next one starts at its address, with its messages', async t => {
    const { runtime, calls } = await fixture(t)
    const parent = runtime.actor(desk, 'd')
    await parent.start(undefined)
    for (const _ of [1, 2]) {
      await runtime.advance(1_000)
      await parent.send({ type: 'AGAIN' })
    }
    await runtime.crash()
    await runtime.advance(MINUTE)
    assert.deepEqual(calls(), ['HELLO at 0', 'release at 0', 'HELLO at 2000'])
    assertNoFailedSteps(runtime)
    assertReplays(runtime)
  })

  test('keeps its ended parent from expiring until the clean-up is done', async t => {
    const { runtime, calls } = await fixture(t)
    const parent = runtime.actor(desk, 'd')
    await parent.start(undefined)
    await runtime.advance(0)
    await parent.send({ type: 'END' })
    await runtime.advance(MINUTE - 1)
    assert.equal((await parent.getSnapshot())?.status, 'done')
    await runtime.advance(MINUTE)
    assert.deepEqual([calls().at(-1), await parent.getSnapshot()], ['release at 0', undefined])
  })

  test('is erased with its parent in the middle of its clean-up', async t => {
    const { runtime, calls } = await fixture(t)
    const parent = runtime.actor(desk, 'd')
    await parent.start(undefined)
    await runtime.advance(0)
    await parent.send({ type: 'AGAIN' })
    await parent.send({ type: 'END' })
    await parent.erase()
    await runtime.advance(DAY)
    assert.deepEqual([calls(), entriesAt(runtime, 'desk/d/booking')], [['HELLO at 0'], []])
  })
})

test('an upgrade does not begin a workflow again while it runs the finally blocks of a stop', async t => {
  const first = defineWorkflow({
    type: 'stay',
    version: '1',
    types,
    actors: { act },
    *run({ act, sleep, race, receive }) {
      function* hold() {
        try {
          yield* sleep(DAY)
        } finally {
          yield* sleep(MINUTE)
          yield* act('release')
        }
      }
      yield* race({ held: hold(), cancelled: receive('CANCEL') })
    },
  })
  const second = defineWorkflow({
    type: 'stay',
    version: '2',
    previous: [first],
    migrate: () => undefined,
    actors: { act },
    *run({ act }) {
      yield* act('charge')
    },
  })
  const { runtime, calls } = await fixture(t, [second])
  const token = { actor: 'stay/none', incarnation: 1, id: 'stay', epoch: 1, task: 0, attempt: 1 }
  const { service } = runtime.engine
  for (const target of ['stay/cancelled', 'stay/racing'])
    await service.submit({
      kind: 'start',
      commandId: 's',
      target,
      input: undefined,
      version: '1',
      link: token,
    })
  await service.submit({
    kind: 'operator',
    commandId: 'c',
    target: 'stay/cancelled',
    order: { type: 'cancel', token },
  })
  await runtime.actor(first, 'racing').send({ type: 'CANCEL' })
  const actors = ['cancelled', 'racing'].map(key => runtime.actor(second, key))
  const refusals = actors.map(one =>
    assert.rejects(one.upgrade({ timeoutMs: 1 }), { code: 'NotHandled', message: /finally blocks/ }),
  )
  await runtime.advance(DAY)
  await Promise.all(refusals)
  const statuses = await Promise.all(actors.map(async one => (await one.getSnapshot())?.status))
  assert.deepEqual(
    [calls(), statuses],
    [
      ['release', 'release'],
      ['stopped', 'done'],
    ],
  )
})

suite('an each that loses a race', () => {
  const tour = defineWorkflow({
    type: 'tour',
    version: '1',
    types,
    actors: { child: each(booking, { concurrency: 2 }), started: each(starts(booking), { concurrency: 2 }) },
    *run({ child, started, race, receive }, { how, names }: { how: string; names: string[] }) {
      const items = names.map(key => ({
        key,
        input: key,
        cancel: key === 'left' ? ('abandon' as const) : ('wait' as const),
      }))
      const booked = how === 'child' ? child(names) : started(items)
      return (yield* race({ booked, cancelled: receive('CANCEL') })).first
    },
  })

  async function cancelled(t: TestContext, how: string, names: string[]) {
    const { runtime, calls } = await fixture(t, [tour, booking])
    const parent = runtime.actor(tour, 't')
    await parent.start({ how, names })
    await runtime.advance(0)
    await parent.send({ type: 'CANCEL' })
    return { runtime, calls, parent }
  }

  for (const how of ['child', 'started']) {
    test(`of ${how} workflows: waits for their finally blocks, and starts no more`, async t => {
      const { runtime, calls, parent } = await cancelled(t, how, ['a', 'b', 'c'])
      await runtime.advance(MINUTE - 1)
      assert.equal((await parent.getSnapshot())?.status, 'active')
      await runtime.crash()
      await runtime.advance(DAY)
      assert.deepEqual([calls().sort(), await parent.output()], [['release a', 'release b'], 'cancelled'])
      assertReplays(runtime)
    })

    test(`of ${how} workflows: throws the error of a finally block`, async t => {
      const { runtime, calls, parent } = await cancelled(t, how, ['broken', 'b'])
      await runtime.advance(MINUTE)
      await assert.rejects(parent.output(), /the release failed/)
      assert.deepEqual(calls().sort(), ['release b', 'release broken'])
      assertReplays(runtime)
    })
  }

  test('does not wait for an abandoned actor', async t => {
    const { runtime, calls, parent } = await cancelled(t, 'started', ['left', 'b'])
    await runtime.advance(MINUTE)
    assert.deepEqual([calls(), await parent.output()], [['release b'], 'cancelled'])
    assert.equal((await runtime.actor(booking, 'left').getSnapshot())?.status, 'active')
  })
})

suite('a reset during the clean-up of a cancelled actor', () => {
  async function cancelled(t: TestContext, how: 'child' | 'started') {
    const { runtime, calls } = await fixture(t)
    const parent = runtime.actor(trip, 't')
    await parent.start({ how, name: 'b' })
    await parent.send({ type: 'CANCEL' })
    await runtime.advance(0)
    return { runtime, calls, parent }
  }

  for (const how of ['child', 'started'] as const)
    test(`as ${how}: is refused, and so is a fork`, async t => {
      const { runtime, parent } = await cancelled(t, how)
      await assert.rejects(parent.reset({ toSeq: 1, reason: 'undo' }), { code: 'NotHandled' })
      await assert.rejects(parent.fork('copy', { rerun: true }), /is running its clean-up/)
      await runtime.advance(MINUTE)
      assert.equal(await parent.output(), 'cancelled')
    })

  test('is refused for the started actor itself until it has ended', async t => {
    const { runtime, calls, parent } = await cancelled(t, 'started')
    const started = runtime.actor(booking, 'b')
    const reset = () => started.reset({ toSeq: 1, reason: 'undo', rerun: true })
    await assert.rejects(reset(), {
      code: 'NotHandled',
      message: /trip\/t cancelled this actor after that entry/,
    })
    await runtime.advance(MINUTE)
    assert.deepEqual([calls(), await parent.output()], [['release b'], 'cancelled'])
    await reset()
    await reset()
    assert.equal((await started.getSnapshot())?.status, 'active')
    assertReplays(runtime)
  })

  test('is refused for a started machine that has received its cancelEvent', async t => {
    const door = defineMachine({
      version: '1',
      cancelEvent: { type: 'CANCEL' },
      machine: setup({ types }).createMachine({
        id: 'door',
        initial: 'open',
        states: {
          open: { on: { CANCEL: 'closing' } },
          closing: { after: { [MINUTE]: 'closed' } },
          closed: { type: 'final' },
        },
      }),
    })
    const visit = defineWorkflow({
      type: 'visit',
      version: '1',
      types,
      actors: { door: starts(door) },
      *run({ door, race, receive }) {
        return (yield* race({ door: door({ key: 'd' }), cancelled: receive('CANCEL') })).first
      },
    })
    const { runtime } = await fixture(t, [visit, door])
    const parent = runtime.actor(visit, 'v')
    await parent.start()
    await parent.send({ type: 'CANCEL' })
    await runtime.advance(0)
    const started = runtime.actor(door, 'd')
    await assert.rejects(started.reset({ toSeq: 1, reason: 'undo' }), /clean-up is still running/)
    await started.reset({ toSeq: 2, reason: 'keeps the cancellation' })
    await runtime.advance(MINUTE)
    assert.equal(await parent.output(), 'cancelled')
  })

  test('starts the child again with rerun', async t => {
    const { runtime, calls, parent } = await cancelled(t, 'child')
    await parent.reset({ toSeq: 1, reason: 'undo', rerun: true })
    await runtime.advance(DAY)
    assert.deepEqual([calls(), (await parent.getSnapshot())?.status], [['release b'], 'active'])
    await parent.send({ type: 'CANCEL' })
    await runtime.advance(MINUTE)
    assert.deepEqual([calls(), await parent.output()], [['release b', 'release b'], 'cancelled'])
    assertReplays(runtime)
  })
})

suite('a reset to before a starts', () => {
  const define = (reopen?: 'failed') => {
    const parcel = defineWorkflow({
      type: 'parcel',
      version: '1',
      types,
      ...(reopen && { reopen }),
      *run({ receive }) {
        if ((yield* receive(['END', 'CANCEL'])).type === 'CANCEL') throw new Error('lost')
      },
    })
    const shipping = defineWorkflow({
      type: 'shipping',
      version: '1',
      actors: { parcel: starts(parcel) },
      *run({ parcel }, key: string) {
        yield* parcel({ key })
      },
    })
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      types: { events: {} as { type: 'SHIP'; key: string; byChild?: boolean } },
      actors: { parcel: starts(parcel), shipping },
      *run({ parcel, shipping, receive }) {
        const { key, byChild } = yield* receive('SHIP')
        yield* byChild ? shipping(key) : parcel({ key })
        return key
      },
    })
    return { parcel, order }
  }

  async function shipped(t: TestContext, byChild: boolean, reopen?: 'failed') {
    const { parcel, order } = define(reopen)
    const { runtime } = await fixture(t, [order, parcel])
    const actor = runtime.actor(order, 'o')
    await actor.start()
    await actor.send({ type: 'SHIP', key: 'p', byChild })
    await runtime.advance(0)
    await runtime.actor(parcel, 'p').send({ type: 'CANCEL' })
    await runtime.advance(0)
    const shipAgain = async (key: string) => {
      await actor.send({ type: 'SHIP', key })
      await runtime.advance(0)
      await runtime.actor(parcel, key).send({ type: 'END' })
      return actor.output()
    }
    return { actor, shipAgain }
  }

  for (const byChild of [false, true])
    test(`${byChild ? 'of a child ' : ''}is refused, unless other keys will be started`, async t => {
      const { actor, shipAgain } = await shipped(t, byChild)
      for (const rerun of [false, true])
        await assert.rejects(actor.reset({ toSeq: 1, reason: 'again', rerun }), {
          code: 'NotHandled',
          message: /has started 'parcel\/p' after entry 1/,
        })
      await actor.reset({ toSeq: 1, reason: 'again', newKeys: true })
      assert.equal(await shipAgain('q'), 'q')
    })

  test('works where reopen lets the key start again', async t => {
    const { actor, shipAgain } = await shipped(t, false, 'failed')
    await actor.reset({ toSeq: 1, reason: 'again' })
    assert.equal(await shipAgain('p'), 'p')
  })
})
