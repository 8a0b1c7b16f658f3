/** Events that a machine without options does not take in its present state. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyStateMachine, assign, createMachine, forwardTo, raise, sendParent, setup } from 'xstate'
import { z } from 'zod'
import type { Limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import { activity, asks, defineMachine, defineStore } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import {
  assertReplays,
  deadLetters,
  engineFixture,
  listeningLogger,
  sendUnawaited,
} from '#test/support/engine-fixture.ts'

/** A booking whose deposit is being retried, or with `isDown: false` takes its first attempt until `world.answer`. */
async function charging(
  t: TestContext,
  { isDown = true, options = {}, limits = {} as Partial<Limits> } = {},
) {
  const world = { isDown, answer() {} }
  const answered = new Promise<void>(resolve => (world.answer = resolve))
  const pay = activity(async () => {
    if (world.isDown) throw new Error('down')
    if (!isDown) await answered
  })
  const machine = setup({ actors: { pay } }).createMachine({
    id: 'booking',
    context: { notes: [] as number[] },
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'pay', onDone: 'open' }, on: { PING: {} } },
      open: {
        on: {
          NOTE: {
            guard: ({ event }) => event.n !== -1,
            actions: assign({ notes: ({ context, event }) => [...context.notes, event.n] }),
          },
          PING: { actions: () => {} },
          EXTRA: 'chargingExtra',
          CANCEL: 'closed',
          FREEZE: 'frozen',
          TIDY: { actions: () => {} },
        },
      },
      chargingExtra: { invoke: { src: 'pay', onDone: 'open' } },
      frozen: { on: { THAW: 'open', PING: {}, TIDY: {}, EXTRA: { guard: () => false } } },
      closed: { type: 'final' },
    },
  })
  const booking = defineMachine({ machine, version: '1', cancelEvent: { type: 'CANCEL' }, ...options })
  const rt = new VirtualTimeRuntime({
    actors: [booking],
    limits,
    logger: listeningLogger(),
  })
  t.after(() => rt[Symbol.asyncDispose]())
  const handle = rt.actor(booking, 'b')
  await handle.start()
  if (isDown) await rt.advance('1m')
  return {
    rt,
    world,
    handle,
    async recover() {
      world.isDown = false
      world.answer()
      await rt.advance('2h')
      assertReplays(rt)
      return (await handle.getSnapshot())!
    },
    publish: (type: string, n?: number) => sendUnawaited(rt.engine, 'booking/b', { type, n }),
    letters: () =>
      deadLetters(rt).map(({ command, error }) => `${Object(command).event?.type} ${error.name}`),
  }
}

test('a late machine defers early events in their order, through a crash', async t => {
  const { rt, handle, publish, recover, letters } = await charging(t)
  assert.equal((await handle.send({ type: 'NOTE', n: 1 })).held, true)
  await publish('NOTE', 2)
  await handle.send({ type: 'NOTE', n: 3 }, { delayMs: '1s' })
  await rt.advance('1m')
  await rt.crash()
  assert.equal((await handle.cancel('at last')).held, true)
  const { value, context } = await recover()
  assert.deepEqual([value, context.notes, letters()], ['closed', [1, 2, 3], []])
})

test('a machine that is on time refuses them, and the letter waits until it can be applied', async t => {
  const { rt, handle, publish, recover, letters } = await charging(t, { isDown: false })
  await assert.rejects(handle.send({ type: 'NOTE', n: 1 }, { id: 'first' }), {
    code: 'NotHandled',
    message: /is busy in state "charging".*the empty transition 'NOTE': \{\}/,
  })
  await publish('NOTE', 2)
  const [{ id }] = deadLetters(rt) as [ReturnType<typeof deadLetters>[0]]
  await assert.rejects(rt.deadLetters.retry(id), { code: 'NotHandled' })
  assert.deepEqual(letters(), ['NOTE UnexpectedEvent'])
  await recover()
  await handle.send({ type: 'NOTE', n: 1 }, { id: 'first' })
  await rt.deadLetters.retry(id)
  assert.deepEqual([(await recover()).context.notes, letters()], [[1, 2], []])
})

test('an event from a backlog is deferred although no call is retried, and so is the one behind it', async t => {
  const { rt, handle, recover } = await charging(t, { isDown: false })
  const command = {
    kind: 'message',
    commandId: 'old',
    target: 'booking/b',
    event: { type: 'NOTE', n: 1 },
  } as const
  const stored = { command, bytes: 1, wantsNoReply: true, storedAt: rt.clock.now() - 1 }
  await new Promise(respond => rt.engine.shard.inbox.offer({ ...stored, respond }))
  await handle.send({ type: 'NOTE', n: 2 })
  assert.deepEqual((await recover()).context.notes, [1, 2])
})

test('an event that a quarantine has held is deferred although no call is retried', async t => {
  const { handle, publish, recover } = await charging(t, { isDown: false })
  await handle.quarantine('a check')
  await publish('NOTE', 1)
  await handle.release()
  assert.deepEqual((await recover()).context.notes, [1])
})

test("an event from the machine's own tree is no backlog, although its sender's step was earlier", async t => {
  const { rt, recover } = await charging(t, { isDown: false })
  const sent = { kind: 'message', commandId: 'sent', sender: 'booking/b/part', target: 'booking/b' } as const
  rt.engine.shard.host.submit({ ...sent, at: rt.clock.now() - 1, event: { type: 'NOTE', n: 1 } })
  assert.deepEqual((await recover()).context.notes, [])
})

test('an event that the state before the work takes is refused, even by a late machine', async t => {
  const { rt, world, handle, recover } = await charging(t)
  await recover()
  world.isDown = true
  await handle.send({ type: 'EXTRA' })
  await rt.advance('1m')
  await assert.rejects(handle.send({ type: 'EXTRA' }), { code: 'NotHandled' })
})

test('a deferred event without an effect becomes a dead letter, unless an empty transition takes it', async t => {
  const { rt, handle, recover, letters } = await charging(t, { options: { defer: ['CANCEL'] } })
  await handle.send({ type: 'NOTE', n: -1 })
  await handle.send({ type: 'FREEZE' })
  assert.equal((await handle.send({ type: 'TIDY' })).held, true)
  await handle.send({ type: 'CANCEL' })
  await handle.cancel('too late')
  assert.equal((await recover()).value, 'frozen')
  assert.deepEqual(letters(), ['NOTE UnexpectedEvent', 'CANCEL UnexpectedEvent', 'undefined UnexpectedEvent'])
  await assert.rejects(rt.deadLetters.retry(deadLetters(rt)[1]!.id), /had deferred 'CANCEL'/)
})

test('an event for another state becomes a dead letter, unless the machine or a client knows of it', async t => {
  const { rt, handle, publish, recover, letters } = await charging(t)
  await recover()
  await handle.send({ type: 'FREEZE' })
  assert.equal((await handle.send({ type: 'NOTE', n: 1 })).handled, false)
  await handle.send({ type: 'NOTE', n: 2 }, { delayMs: '1s' })
  for (const type of ['PING', 'EXTRA', 'UNKNOWN', 'NOTE']) await publish(type, 3)
  await rt.advance('1m')
  assert.deepEqual(letters(), ['NOTE UnexpectedEvent'])
})

test("with unhandled: 'ignore', an early event is ignored", async t => {
  const { handle, publish, recover, letters } = await charging(t, { options: { unhandled: 'ignore' } })
  assert.equal((await handle.send({ type: 'NOTE', n: 1 })).handled, false)
  await publish('NOTE', 2)
  assert.deepEqual([(await recover()).context.notes, letters()], [[], []])
})

test("beyond the machine's room, a stream's early events are queued, and a client is refused", async t => {
  const { handle, publish, recover, letters } = await charging(t, { limits: { heldCommandsMax: 2 } })
  for (const n of [1, 2]) await publish('NOTE', n)
  await assert.rejects(handle.send({ type: 'NOTE', n: 0 }), { code: 'Overloaded' })
  for (const n of [3, 4, 5]) await publish('NOTE', n)
  assert.deepEqual([(await recover()).context.notes, letters()], [[1, 2, 3, 4, 5], []])
})

test('heartbeats take no room from other events, and the rest is counted in a notice that leads to their entries', async t => {
  const { rt, handle, publish, recover, letters } = await charging(t, { limits: { unexpectedLettersMax: 4 } })
  await recover()
  await handle.send({ type: 'FREEZE' })
  const beat = async (count: number) => {
    for (let n = 0; n < count; n++) await publish('NOTE', n)
    await rt.advance('1m')
  }
  await beat(10)
  await rt.crash()
  await beat(5)
  for (let n = 0; n < 4; n++) await publish('CANCEL')
  const notes = (count: number) => Array(count).fill('NOTE UnexpectedEvent')
  assert.deepEqual(letters(), [
    ...notes(4),
    'NOTE TooManyUnexpectedEvents',
    ...Array(4).fill('CANCEL UnexpectedEvent'),
  ])
  const { problems } = await rt.engine.api.problems({})
  const counting = problems.filter(({ name }) => name === 'TooManyUnexpectedEvents')
  assert.deepEqual(
    counting.map(({ count }) => count),
    [11],
  )
  const notice = deadLetters(rt)[4]!
  const { fromSeq, toSeq } = Object(notice.error.details)
  const entries = rt.engine.shard.journal.entries('booking/b', fromSeq - 1, toSeq - fromSeq + 1)
  assert.deepEqual(
    entries.map(({ command }) => Object(command).event.n),
    [4, 5, 6, 7, 8, 9, 0, 1, 2, 3, 4],
  )
  await handle.send({ type: 'THAW' })
  await assert.rejects(rt.deadLetters.retry(notice.id), { code: 'NotHandled', message: /cannot be retried/ })
  await handle.send({ type: 'FREEZE' })

  for (const { id } of deadLetters(rt)) await rt.deadLetters.drop(id)
  await beat(4)
  assert.deepEqual(letters(), notes(4))
})

test('heartbeats that were deferred in vain share that limit, but a message of sends keeps its letter', async t => {
  const { rt, publish, recover, letters } = await charging(t, { limits: { unexpectedLettersMax: 2 } })
  await publish('FREEZE')
  for (let n = 0; n < 10; n++) await publish('NOTE', n)
  const sent = { kind: 'message', commandId: 'sent', sender: 'other/o', target: 'booking/b' } as const
  rt.engine.shard.host.submit({ ...sent, mustArrive: true, event: { type: 'NOTE', n: 10 } })
  await rt.advance(0)
  await recover()
  assert.deepEqual(letters().toSorted(), [
    'NOTE TooManyUnexpectedEvents',
    'NOTE UnexpectedEvent',
    'NOTE UnexpectedEvent',
    'NOTE UnexpectedEvent',
  ])
})

test('a runtime that stops stores the count at once', async t => {
  const { rt, handle, publish, recover } = await charging(t, { limits: { unexpectedLettersMax: 1 } })
  await recover()
  await handle.send({ type: 'FREEZE' })
  for (const n of [1, 2, 3]) await publish('NOTE', n)
  await rt.engine.stop()
  const journal = openJournal({ path: rt.directory, readOnly: true })
  const counts = journal.deadLetters(undefined, 10).map(({ error }) => Object(error.details).count)
  journal.close()
  assert.deepEqual(counts, [undefined, 2])
})

test('an erasure also removes an event that is only counted so far', async t => {
  const { rt, handle, publish, recover, letters } = await charging(t, { limits: { unexpectedLettersMax: 1 } })
  await recover()
  await handle.send({ type: 'FREEZE' })
  for (const n of [1, 2, 3]) await publish('NOTE', n)
  await handle.erase()
  await rt.advance('1m')
  assert.deepEqual(letters(), [])
})

test('a retried letter takes effect at the time of the retry', async t => {
  const { rt, handle, recover } = await charging(t)
  await recover()
  await handle.send({ type: 'FREEZE' })
  const sent = { kind: 'message', commandId: 'sent', sender: 'other/o', target: 'booking/b' } as const
  rt.engine.shard.host.submit({ ...sent, at: rt.clock.now(), event: { type: 'NOTE', n: 1 } })
  await rt.advance('1h')
  await handle.send({ type: 'THAW' })
  await rt.advance('1d')
  await rt.deadLetters.retry(deadLetters(rt)[0]!.id)
  assert.equal(rt.engine.shard.journal.read('booking/b')?.record.at, rt.clock.now())
})

test("the letter of an actor's event is parsed only once, at its retry", async t => {
  const events = { NOTE: z.object({ n: z.number().transform(euros => euros * 100) }) }
  const { rt, handle, recover } = await charging(t, { options: { events } })
  await recover()
  await handle.send({ type: 'FREEZE' })
  const sent = { kind: 'message', commandId: 'sent', sender: 'other/o', target: 'booking/b' } as const
  rt.engine.shard.host.submit({ ...sent, event: { type: 'NOTE', n: 1 } })
  await handle.send({ type: 'THAW' })
  await rt.deadLetters.retry(deadLetters(rt)[0]!.id)
  assert.deepEqual((await recover()).context.notes, [100])
})

test("a parent is late if its child is, and a child's own events make no letters", async () => {
  let isDown = true
  const pay = activity(async () => {
    if (isDown) throw new Error('down')
  })
  const payment = setup({ actors: { pay } }).createMachine({
    initial: 'authorizing',
    entry: sendParent({ type: 'RETURNED' }),
    states: {
      authorizing: { invoke: { src: 'pay', onDone: 'challenge' } },
      challenge: { on: { VERIFIED: 'paid' } },
      paid: { type: 'final' },
    },
  })
  const machine = setup({ actors: { payment } }).createMachine({
    id: 'checkout',
    initial: 'paying',
    states: {
      paying: {
        invoke: { id: 'payment', src: 'payment', onDone: 'paid' },
        on: { VERIFIED: { actions: forwardTo('payment') } },
      },
      paid: { on: { SHIPPED: 'shipped' } },
      shipped: { on: { RETURNED: 'paid' } },
    },
  })
  const checkout = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([checkout])
  const handle = rt.actor(checkout, 'c')
  await handle.start()
  await rt.advance('1m')
  for (const type of ['VERIFIED', 'SHIPPED']) await handle.send({ type })
  isDown = false
  await rt.advance('1h')
  assert.deepEqual([(await handle.getSnapshot())?.value, deadLetters(rt)], ['shipped', []])
  assertReplays(rt)
})

const uploading = { invoke: { src: 'upload', onDone: 'sent' } }
const waitsForReport = {
  initial: 'uploading',
  states: { uploading, sent: { on: { SLOW: 'warned' } }, warned: {} },
}
const reporting = { invoke: { src: 'reporter' } }

for (const [child, config, value] of [
  [
    'that the machine waits for is ignored, as it is without trouble',
    {
      ...waitsForReport,
      states: { ...waitsForReport.states, uploading: { invoke: [uploading.invoke, reporting.invoke] } },
    },
    'sent',
  ],
  [
    'of a parent state is deferred',
    { initial: 'job', states: { job: { ...reporting, ...waitsForReport } } },
    { job: 'warned' },
  ],
  [
    'of another region is deferred',
    { type: 'parallel', states: { reporting, job: waitsForReport } },
    { reporting: {}, job: 'warned' },
  ],
] as const)
  test(`while a machine is late, the event of a child ${child}`, async () => {
    let isDown = true
    const upload = activity(async () => {
      if (isDown) throw new Error('down')
    })
    const reporter = createMachine({ after: { 30000: { actions: sendParent({ type: 'SLOW' }) } } })
    const machine: AnyStateMachine = createMachine({ id: 'job', ...config } as never, {
      actors: { upload, reporter },
    })
    const job = defineMachine({ machine, version: '1' })
    await using rt = await engineFixture([job])
    await rt.actor(job, 'j').start(undefined)
    await rt.advance('1m')
    isDown = false
    await rt.advance('1h')
    assert.deepEqual([(await rt.actor(job, 'j').getSnapshot())?.value, deadLetters(rt)], [value, []])
    assertReplays(rt)
  })

test("a second click is refused while only the call of its state's parent is retried", async () => {
  const upload = activity(() => Promise.reject(new Error('down')))
  const states = { first: { on: { APPROVE: 'approved' } }, approved: { on: { REOPEN: 'first' } } }
  const machine = setup({ actors: { upload } }).createMachine({
    id: 'job',
    initial: 'uploading',
    states: { uploading: { invoke: { src: 'upload' }, initial: 'first', states } },
  })
  const job = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([job])
  const handle = rt.actor(job, 'j')
  await handle.start()
  await handle.send({ type: 'APPROVE' })
  await rt.advance('1m')
  await assert.rejects(handle.send({ type: 'APPROVE' }), { code: 'NotHandled' })
})

/** A parcel that does the work, and then takes `SHIPPED`. */
function parcelAfter(invoke: object, entry: object[] = []) {
  const states = {
    packing: { entry, invoke: { ...invoke, onDone: 'packed' } },
    packed: { on: { SHIPPED: 'shipped' } },
    shipped: {},
  }
  const machine: AnyStateMachine = createMachine({ id: 'parcel', initial: 'packing', states } as never)
  return defineMachine({ machine, version: '1' })
}

test('a late machine ignores its own delayed event, as XState does', async () => {
  const src = activity(async ({ attempt }) => {
    if (attempt < 10) throw new Error('down')
  })
  const parcel = parcelAfter({ src }, [raise({ type: 'SHIPPED' }, { delay: 5_000 })])
  await using rt = await engineFixture([parcel])
  await rt.actor(parcel, 'p').start(undefined)
  await rt.advance('2h')
  assert.deepEqual([(await rt.actor(parcel, 'p').getSnapshot())?.value, deadLetters(rt)], ['packed', []])
})

test('a machine is late if its child waits for a fix', async () => {
  const slip = assign(() => Object(undefined).fees.total)
  const parcel = parcelAfter({ src: createMachine({ after: { 1000: { actions: slip } } }) })
  await using rt = await engineFixture([parcel])
  const handle = rt.actor(parcel, 'p')
  await handle.start(undefined)
  await assert.rejects(handle.send({ type: 'SHIPPED' }), { code: 'NotHandled' })
  await rt.advance('1m')
  assert.equal((await handle.send({ type: 'SHIPPED' })).held, true)
})

test('a machine is late once its ask is overdue', async () => {
  const store = { context: {}, on: { take: () => ({}) } }
  const shelf = defineStore({ type: 'shelf', version: '1', store, selectors: { isThere: () => true } })
  const parcel = parcelAfter({ src: asks(shelf, 'isThere'), input: { key: 's', event: { type: 'take' } } })
  await using rt = await engineFixture([parcel, shelf])
  await rt.actor(shelf, 's').start()
  await rt.actor(shelf, 's').quarantine('a check')
  const handle = rt.actor(parcel, 'p')
  await handle.start(undefined)
  await assert.rejects(handle.send({ type: 'SHIPPED' }), { code: 'NotHandled' })
  await rt.advance('5m')
  assert.equal((await handle.send({ type: 'SHIPPED' })).held, true)
})

test('the receipt of a send always says whether the event was handled, and a held event counts as handled', async t => {
  const { handle, recover } = await charging(t)
  const send = async (n: number) => {
    const { handled, held } = await handle.send({ type: 'NOTE', n })
    return [handled, held]
  }
  assert.deepEqual(await send(1), [true, true])
  await recover()
  assert.deepEqual(
    [await send(2), await send(-1)],
    [
      [true, undefined],
      [false, undefined],
    ],
  )
})

test('a problem names the event and the state of its dead letters', async t => {
  const { rt, handle, publish, recover } = await charging(t)
  await recover()
  await publish('THAW')
  await handle.send({ type: 'FREEZE' })
  for (const n of [1, 2]) await publish('NOTE', n)
  assert.deepEqual(
    (await rt.problems()).map(({ message }) => message?.split('.')[0]),
    [`* does not take 'NOTE' in state "frozen"`, `* does not take 'THAW' in state "open"`],
  )
})
