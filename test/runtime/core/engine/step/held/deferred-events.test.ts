/** The option `defer`. The fifth rule, on `ask`, is in test/contracts/client-deferred.contract.ts. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { assign, forwardTo, raise, setup, spawnChild } from 'xstate'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { verifyJournal } from '#runtime/core/engine/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { activity, asks, defineMachine, defineStore, NonRetryableError } from '#runtime/index.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { assertReplays, deadLetters, sendUnawaited } from '#test/support/engine-fixture.ts'
import { withWallets } from '#test/support/wallets.ts'

async function duringOutage(t: TestContext, options?: object) {
  const { world, booking } = bookingWith(options)
  const { rt, logged } = withWallets(t, [booking])
  const handle = rt.actor(booking, 'b')
  await handle.start()
  const refund = async (...amounts: number[]) => {
    for (const cents of amounts) await handle.send({ type: 'REFUND', cents })
  }
  const store = (event: { type: string; [field: string]: unknown }, id?: string) =>
    sendUnawaited(rt.engine, handle.id, event, id)
  const why = async () => (await rt.engine.service.api.why({ address: handle.id }))!
  /** Ends the outage. */
  const outcome = async () => {
    world.error = undefined
    await rt.advance('1m')
    assertReplays(rt)
    const { value, context } = (await handle.getSnapshot())!
    return [value, ...context.refunds].join(' ')
  }
  return { world, booking, rt, logged, handle, refund, store, why, outcome }
}

const CONFIRM = { type: 'CONFIRM' }
const upTo = (length: number) => Array.from({ length }, (_, n) => n)
const failing = activity(() => Promise.reject(new Error('down')))

for (const executor of ['compiled', 'reference'] as const)
  suite(executor, () => {
    async function started(t: TestContext, config: object, defer: string[]) {
      const machine = setup({ actors: { failing, quick: activity(async () => {}) } }).createMachine({
        id: 'plan',
        ...config,
      })
      const plan = defineMachine({ machine, version: '1', defer, executor })
      const { rt } = withWallets(t, [plan])
      const handle = rt.actor(plan, 'p')
      await handle.start()
      await rt.advance(1)
      return { rt, handle, value: async () => (await handle.getSnapshot())?.value }
    }

    test('rule 1: a running invoke or the tag makes a state busy, and nothing else', async t => {
      const from = (first: object) => ({
        initial: 'first',
        states: { first, later: { on: { GO: 'first' } } },
      })
      const invoke = { src: 'failing' }
      const cases = {
        invoke: from({ invoke }),
        tag: from({ tags: 'defer' }),
        ownRegion: { type: 'parallel', states: { a: from({ invoke }), b: {} } },
        idle: from({}),
        endedInvoke: from({ invoke: { src: 'quick' } }),
        root: { ...from({}), invoke },
        spawned: from({ entry: spawnChild('failing', { id: 'spawned' }) }),
        otherRegion: { type: 'parallel', states: { a: from({}), b: { invoke } } },
      }
      const busy = []
      for (const [name, config] of Object.entries(cases))
        if ((await (await started(t, config, ['GO'])).handle.send({ type: 'GO' })).held) busy.push(name)
      assert.deepEqual(busy, ['invoke', 'tag', 'ownRegion'])
    })

    test('rule 2: listed events, delayed ones and a cancellation are held, also across a crash', async t => {
      const cancelEvent = (reason: string) => ({ type: 'CANCEL', reason })
      const { rt, handle, refund, why, outcome } = await duringOutage(t, { executor, cancelEvent })
      assert.equal((await handle.send(CONFIRM)).held, true)
      assert.equal((await handle.send({ type: 'UNKNOWN' } as never)).handled, false)
      await handle.send({ type: 'REFUND', cents: 2 }, { delayMs: '3s' })
      await refund(1)
      await rt.advance('4s')
      await handle.send({ type: 'WAIT' })
      assert.equal((await handle.cancel('its guard refuses it for now')).held, true)
      assert.match((await why()).sentence, /it has deferred CONFIRM, REFUND \(2 times\), a cancellation/)
      const { rows } = await rt.engine.service.api.timeline({ address: handle.id })
      const held = rows.filter(({ status }) => status === 'held').map(({ name }) => name)
      assert.deepEqual(held, ['CONFIRM', 'REFUND', 'REFUND', 'cancel'])
      await rt.crash()
      await handle.send({ type: 'GO' })
      assert.equal(await outcome(), 'canceled 1 2')
    })

    test('rule 3: an equal event within 10 s is a double click, and a later one counts unless it repeats an id', async t => {
      const { world, rt, handle, refund, outcome } = await duringOutage(t, { executor })
      await handle.send(CONFIRM, { id: 'c' })
      await refund(1, 1)
      await rt.advance('10s')
      await rt.crash()
      assert.equal((await handle.send({ type: 'REFUND', cents: 1 })).handled, false)
      await rt.advance(1)
      await refund(1, 2, 1)
      const { duplicate, held } = await handle.send(CONFIRM, { id: 'c' })
      assert.deepEqual([duplicate, held], [true, true])
      await assert.rejects(handle.send({ type: 'WAIT' }, { id: 'c' }), { code: 'IdConflict' })
      assert.equal(await outcome(), 'confirmed 1 1 2 1')
      assert.equal((await handle.send(CONFIRM, { id: 'c' })).duplicate, true)
      world.error = new Error('down')
      await refund(3)
      await handle.send({ type: 'GO' })
      await refund(3)
      assert.equal(await outcome(), 'confirmed 1 1 2 1 3')
    })

    test('rule 4: an idle or ended machine gets the oldest event, and makes a dead letter of one that it ignores', async t => {
      const { rt, handle, refund, outcome } = await duringOutage(t, { executor })
      await refund(1)
      await handle.send(CONFIRM)
      await refund(2, 5_000, 3)
      await handle.send({ type: 'CANCEL' })
      await handle.send(CONFIRM, { id: 'left' })
      assert.equal(await outcome(), 'canceled 2 3')
      assert.deepEqual(
        deadLetters(rt).map(({ command }) => Object(command).event.cents ?? command.commandId),
        [1, 5_000, 'left'],
      )
    })

    test('rule 4: a busy machine gets the oldest event that it would take, before any timer', async t => {
      const isGood = ({ event }: { event: { isGood?: boolean } }) => event.isGood === true
      const states = {
        first: { tags: 'defer', after: { 1000: 'second' }, entry: raise({ type: 'A' }, { delay: 0 }) },
        second: { tags: 'defer', after: { 0: 'late' }, on: { B: { guard: isGood, target: 'third' } } },
        third: { after: { 0: 'late' }, on: { A: 'fourth', B: 'late' } },
        fourth: { on: { B: 'right' } },
        right: {},
        late: {},
      }
      const { rt, handle, value } = await started(t, { initial: 'first', states }, ['A', 'B'])
      await handle.send({ type: 'B' })
      await handle.send({ type: 'B', isGood: true })
      await rt.advance('2s')
      assert.equal(await value(), 'right')
      assertReplays(rt)
    })

    test('rule 6: beyond the room, a client may try again and stored events are queued in order', async t => {
      const { rt, refund, store, why, outcome } = await duringOutage(t, { executor })
      await Promise.all([store(CONFIRM, 'c'), ...upTo(270).map(cents => store({ type: 'REFUND', cents }))])
      await store({ type: 'REFUND', cents: 269 })
      await store(CONFIRM, 'c')
      await assert.rejects(refund(999), { code: 'Overloaded', retryable: true })
      await rt.crash()
      await store({ type: 'WAIT' })
      await store({ type: 'CANCEL' })
      assert.equal(await outcome(), 'resting')
      const { deferredEvents, queuedEvents } = await why()
      assert.deepEqual([deferredEvents?.length, queuedEvents], [limits.heldCommandsMax, 17])
      await store({ type: 'GO' })
      assert.equal(await outcome(), `canceled ${upTo(270).join(' ')}`)
      assert.deepEqual(
        deadLetters(rt).map(({ error }) => error.name),
        ['DoubleClick'],
      )
    })
  })

test('rule 6: one cancellation always has room', async t => {
  const { handle, refund, outcome } = await duringOutage(t, { cancelEvent: { type: 'CANCEL' } })
  await refund(...upTo(limits.heldCommandsMax))
  assert.equal((await handle.cancel('first')).held, true)
  await assert.rejects(handle.cancel('second'), { code: 'Overloaded' })
  assert.equal(await outcome(), 'canceled')
})

test('rule 6: held and queued events keep their order through a failure and a suspension', async t => {
  const { world, rt, handle, store, outcome } = await duringOutage(t, { onBug: 'wait' })
  await Promise.all([store(CONFIRM), ...upTo(260).map(cents => store({ type: 'REFUND', cents }))])
  world.error = new NonRetryableError('declined')
  await rt.advance('5s')
  assert.equal((await handle.getSnapshot())?.status, 'error')
  await store({ type: 'REFUND', cents: 260 })
  Object.assign(world, { error: undefined, hasBug: true })
  await handle.retry()
  assert.equal(await outcome(), 'confirmed')
  await store({ type: 'REFUND', cents: 261 })
  world.hasBug = false
  await rt.crash()
  assert.equal(await outcome(), `confirmed ${upTo(262).join(' ')}`)
})

test('a child defers by its own definition, with the times of forwarded events, and has no queue', async t => {
  const { world, booking } = bookingWith()
  const machine = setup({ actors: { booking: booking.machine } }).createMachine({
    id: 'trip',
    initial: 'planning',
    states: {
      planning: { tags: 'defer', on: { GO: 'booking' } },
      booking: {
        invoke: { id: 'b', src: 'booking' },
        on: { CONFIRM: { actions: forwardTo('b') }, REFUND: { actions: forwardTo('b') } },
      },
    },
  })
  const trip = defineMachine({ machine, version: '1', defer: ['CONFIRM', 'REFUND'] })
  const { rt } = withWallets(t, [trip])
  const handle = rt.actor(trip, 't')
  await handle.start()
  for (const event of [CONFIRM, { type: 'REFUND', cents: 7 }, { type: 'REFUND', cents: 7 }, { type: 'GO' }]) {
    await rt.advance('1h')
    await handle.send(event)
  }
  await Promise.all([5_000, ...upTo(253)].map(cents => handle.send({ type: 'REFUND', cents })))
  world.error = undefined
  await rt.advance('1m')
  assert.deepEqual((await handle.child(booking, 'b').getSnapshot())?.context.refunds, [7, 7, ...upTo(252)])
  assert.match(
    deadLetters(rt)
      .map(({ error }) => error.message)
      .join(),
    /^[^,]*busy, and has no room[^,]*,trip\/t\/b had deferred 'REFUND', [^,]*$/,
  )
  assertReplays(rt)
})

test('the event of an asks is not deferred', async t => {
  const { booking } = bookingWith()
  const asked = defineMachine({
    machine: booking.machine,
    version: '1',
    defer: ['CONFIRM'],
    selectors: { value: ({ value }) => value },
  })
  const machine = setup({ actors: { ask: asks(asked, 'value') } }).createMachine({
    id: 'desk',
    invoke: {
      src: 'ask',
      input: { key: 'b', event: CONFIRM },
      onDone: { actions: assign({ answer: ({ event }) => event.output }) },
    },
  })
  const desk = defineMachine({ machine, version: '1' })
  const { rt } = withWallets(t, [asked, desk])
  await rt.actor(asked, 'b').start()
  await rt.actor(desk, 'd').start()
  await rt.advance(1)
  assert.deepEqual((await rt.actor(desk, 'd').getSnapshot())?.context, { answer: 'charging' })
  assert.equal((await rt.engine.service.api.why({ address: 'booking/b' }))?.deferredEvents, undefined)
})

test('deferred events outlast a failure, a reset and a quarantine, which keeps the times of equal events', async t => {
  const { world, rt, handle, refund, store, outcome } = await duringOutage(t)
  await handle.send(CONFIRM)
  await refund(1)
  world.error = new NonRetryableError('declined')
  await rt.advance('5s')
  assert.equal((await handle.getSnapshot())?.status, 'error')
  world.error = new Error('down')
  await handle.retry()
  await handle.reset({ toSeq: 1, rerun: true, reason: 'again' })
  await handle.quarantine('a look')
  await store({ type: 'REFUND', cents: 2 })
  await store({ type: 'REFUND', cents: 2 })
  assert.equal(await outcome(), 'charging')
  await store({ type: 'REFUND', cents: 2 })
  await handle.release()
  assert.equal(await outcome(), 'confirmed 1 2 2')
})

test('a reset that sets the timer of a deferred event again does not double the event', async t => {
  const { rt, handle, outcome } = await duringOutage(t)
  await handle.send(CONFIRM)
  await handle.send({ type: 'REFUND', cents: 1 }, { delayMs: '20s' })
  const { seq } = (await handle.getSnapshot())!
  await rt.advance('21s')
  await handle.reset({ toSeq: seq, rerun: true, reason: 'again' })
  assert.equal(await outcome(), 'confirmed 1')
})

for (const [how, expected] of [
  ['retry', '1 2 3'],
  ['crash', '1 2 3'],
  ['drop', '2 3'],
] as const)
  test(`a bug on a deferred event suspends the actor, and the order holds after a ${how}`, async t => {
    const { world, rt, handle, refund, outcome } = await duringOutage(t, { onBug: 'wait' })
    await handle.send(CONFIRM)
    await refund(1, 2)
    world.hasBug = true
    assert.equal(await outcome(), 'confirmed')
    await refund(3)
    world.hasBug = false
    await {
      retry: () => handle.retry(),
      crash: () => rt.crash(),
      drop: () => handle.release({ drop: true }),
    }[how]()
    assert.equal(await outcome(), `confirmed ${expected}`)
  })

test('a dead letter is not retried while its repeat is deferred', async t => {
  const { world, rt, handle, refund, store, outcome } = await duringOutage(t)
  await handle.send(CONFIRM)
  assert.equal(await outcome(), 'confirmed')
  world.hasBug = true
  await store({ type: 'REFUND', cents: 1 }, 'r')
  Object.assign(world, { hasBug: false, error: new Error('down') })
  await refund(2)
  await handle.send({ type: 'REFUND', cents: 1 }, { id: 'r' })
  await rt.deadLetters.retry(deadLetters(rt)[0]!.id)
  assert.equal(await outcome(), 'confirmed 2 1')
})

test('an asynchronous schema runs once', async t => {
  const events = { REFUND: z.object({ cents: z.number().transform(async euros => euros * 100) }) }
  const { rt, handle, refund, outcome } = await duringOutage(t, { events })
  await handle.send(CONFIRM)
  await refund(1, 1, 2)
  await rt.crash()
  assert.equal(await outcome(), 'confirmed 100 200')
})

test('a termination names the deferred events, and an erasure leaves none', async t => {
  const { booking, rt, handle, refund } = await duringOutage(t)
  await refund(1, 2)
  assert.match(JSON.stringify((await handle.terminate('over')).dropped), /"REFUND","count":2/)
  const other = rt.actor(booking, 'other')
  assert.equal((await other.send(CONFIRM, { start: {} })).held, true)
  await other.erase()
  assert.deepEqual(
    deadLetters(rt).map(({ command }) => command.target),
    ['booking/b', 'booking/b'],
  )
})

test('a replay does not read the option', async t => {
  for (const [written, read] of [
    [{}, { defer: undefined }],
    [{ defer: undefined }, {}],
  ]) {
    const { rt, handle, refund, outcome } = await duringOutage(t, written)
    await handle.send(CONFIRM)
    await refund(1, 1, 2)
    await outcome()
    const { differences, entries } = verifyJournal(
      rt.engine.shard.journal,
      new Bindings([bookingWith(read).booking]),
      limits,
    )
    assert.deepEqual([differences, entries > 5], [[], true])
  }
})

test('the list is checked', () => {
  assert.throws(() => bookingWith({ defer: ['CONFIRN'] }), /no transition has .*did you mean 'CONFIRM'/)
  assert.throws(() => bookingWith({ defer: 'CONFIRM' }), /expected a list/)
  const store = { type: 's', store: { context: {}, on: {} }, defer: ['A'] }
  assert.throws(() => defineStore(store), /only defineMachine takes 'defer'/)
  const machine = setup({ types: { events: {} as { type: 'A' } } }).createMachine({
    id: 'typed',
    on: { A: {} },
  })
  // @ts-expect-error the machine has no such event
  assert.throws(() => defineMachine({ machine, defer: ['B'] }), { code: 'InvalidDefinition' })
})
