/** What becomes of the listed events that a machine ignores, or still holds when it is stopped. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyEventObject, forwardTo, setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { verifyJournal } from '#runtime/core/engine/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { type AnyDefinition, defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { assertReplays, deadLetters, sendUnawaited } from '#test/support/engine-fixture.ts'
import { withWallets } from '#test/support/wallets.ts'

const CONFIRM = { type: 'CONFIRM' }
const REFUND = { type: 'REFUND', cents: 5 }

/** The booking is busy, and holds its confirmation. */
async function duringOutage(t: TestContext, options?: object) {
  const { world, booking } = bookingWith(options)
  const { rt, logged } = withWallets(t, [booking])
  const handle = rt.actor(booking, 'b')
  await handle.send(CONFIRM, { start: {} })
  const store = (event: AnyEventObject, id?: string) => sendUnawaited(rt.engine, handle.id, event, id)
  const letters = () => deadLetters(rt).map(({ command, error }) => `${command.commandId} ${error.name}`)
  const countRefunds = async () => {
    world.error = undefined
    await rt.advance('1m')
    assertReplays(rt)
    return (await handle.getSnapshot())?.context.refunds.length
  }
  return { world, rt, logged, handle, store, letters, countRefunds }
}

function tripWith(booking: AnyDefinition) {
  const machine = setup({ actors: { booking: booking.machine } }).createMachine({
    id: 'trip',
    initial: 'open',
    states: {
      open: {
        invoke: { id: 'b', src: 'booking' },
        on: { REFUND: { actions: forwardTo('b') }, LEAVE: 'left' },
      },
      left: {},
    },
  })
  return defineMachine({ machine, version: '1' })
}

for (const unhandled of [undefined, 'refuse'])
  test(`a double click for which no client waits is a dead letter, whose retry pays once (unhandled: ${unhandled})`, async t => {
    const { rt, handle, store, letters, countRefunds } = await duringOutage(t, { unhandled })
    for (const id of ['a', 'b', 'a']) await store(REFUND, id)
    await handle.send(REFUND).catch(() => {})
    assert.deepEqual(letters(), ['b DoubleClick'])
    const { id, error } = deadLetters(rt)[0]!
    assert.match(error.message, /doubleClickMs: 0/)
    assert.equal((await rt.deadLetters.retry(id)).held, true)
    await rt.crash()
    await store(REFUND, 'b')
    assert.equal(await countRefunds(), 2)
    await store(REFUND, 'b')
    assert.deepEqual([await countRefunds(), letters()], [2, []])
  })

test('an event that the machine takes only once leaves no dead letter, and a delayed payment does', async t => {
  const { rt, handle, store, letters, countRefunds } = await duringOutage(t)
  await store(CONFIRM)
  assert.deepEqual(letters(), [])
  for (const delayMs of [1, 2]) await handle.send(REFUND, { delayMs })
  await rt.advance(2)
  await rt.deadLetters.retry(deadLetters(rt)[0]!.id)
  assert.equal(await countRefunds(), 2)
})

test('a second cancellation leaves no dead letter, even if the machine could take its event again', async t => {
  const { rt, handle, logged, letters, countRefunds } = await duringOutage(t, { cancelEvent: REFUND })
  for (const commandId of ['a', 'b']) {
    const order = { type: 'cancel', reason: 'a test' } as const
    const command = { kind: 'operator', commandId, target: handle.id, order } as const
    await new Promise(respond =>
      rt.engine.shard.inbox.offer({ command, bytes: 1, wantsNoReply: true, respond }),
    )
  }
  assert.deepEqual([await countRefunds(), letters()], [1, []])
  assert.match(logged.join(), /'REFUND' was ignored as a double click/)
})

for (const isBusy of [true, false])
  test(`a double click stays one if a bug has made dead letters of both halves (busy: ${isBusy})`, async t => {
    const { world, rt, store, letters, countRefunds } = await duringOutage(t)
    await countRefunds()
    world.hasBug = true
    for (const id of ['a', 'b']) await store(REFUND, id)
    await rt.advance('1h')
    await store(REFUND, 'c')
    world.hasBug = false
    if (isBusy) world.error = new Error('down')
    for (const { id } of deadLetters(rt)) {
      await rt.deadLetters.retry(id).catch(() => {})
      await rt.advance('1s')
    }
    assert.deepEqual([await countRefunds(), letters()], [2, ['b DoubleClick']])
    await rt.deadLetters.retry(deadLetters(rt)[0]!.id)
    assert.deepEqual([await countRefunds(), letters()], [3, []])
  })

test('doubleClickMs sets the window, and a history replays under any other', async t => {
  const refundsByWindow = new Map<unknown, number>([
    [0, 3],
    [undefined, 2],
    ['1m', 1],
  ])
  for (const [doubleClickMs, expected] of refundsByWindow) {
    const { rt, store, countRefunds } = await duringOutage(t, { doubleClickMs })
    for (const id of ['a', 'b', 'a']) await store(REFUND, id)
    await rt.advance('11s')
    await store(REFUND, 'c')
    assert.equal(await countRefunds(), expected)
    for (const other of refundsByWindow.keys()) {
      const bindings = new Bindings([bookingWith({ doubleClickMs: other }).booking])
      const { differences, entries } = verifyJournal(rt.engine.shard.journal, bindings, limits)
      assert.deepEqual([differences, entries > 5], [[], true])
    }
  }
})

test("a child has its own definition's doubleClickMs", async t => {
  for (const doubleClickMs of [0, undefined]) {
    const trip = tripWith(bookingWith({ doubleClickMs }).booking)
    const { rt } = withWallets(t, [trip])
    for (const id of ['a', 'b']) await rt.actor(trip, 't').send(REFUND, { id, start: {} })
    await rt.advance(0)
    assert.equal(deadLetters(rt).length, doubleClickMs === 0 ? 0 : 1)
  }
})

test('doubleClickMs is checked', () => {
  for (const doubleClickMs of [-1, 'soon'])
    assert.throws(() => bookingWith({ doubleClickMs }), /doubleClickMs.*expected/)
  const store = { type: 's', store: { context: {}, on: {} }, doubleClickMs: 0 }
  assert.throws(() => defineStore(store), /only defineMachine takes 'doubleClickMs'/)
})

test('an erasure logs no dead letters for the events that were held, and a termination does', async t => {
  for (const isErased of [true, false]) {
    const { rt, handle, logged, letters } = await duringOutage(t)
    await (isErased ? handle.erase() : handle.terminate('a test'))
    await rt.advance('5m')
    assert.deepEqual(
      [/dead letters/.test(logged.join()), letters().length],
      isErased ? [false, 0] : [true, 1],
    )
  }
})

test('a machine that a workflow calls keeps its defer and its doubleClickMs', async t => {
  const { world, booking } = bookingWith({ doubleClickMs: 0 })
  const trip = defineWorkflow({
    type: 'trip',
    version: '1',
    actors: { booking },
    *run({ booking }) {
      yield* booking({})
    },
  })
  const { rt } = withWallets(t, [trip])
  await rt.actor(trip, 't').start()
  await rt.advance(1)
  const child = rt.actor(trip, 't').child(booking, 'booking')
  for (const event of [CONFIRM, REFUND, REFUND]) assert.equal((await child.send(event)).held, true)
  world.error = undefined
  await rt.advance('1m')
  assert.equal((await child.getSnapshot())?.context.refunds.length, 2)
  assertReplays(rt)
})
