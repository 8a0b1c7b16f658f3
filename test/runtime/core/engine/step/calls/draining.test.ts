/** A refund waits for the charge of a machine that its workflow has started. Only messages connect the two actors. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyActorLogic, fromPromise, sendTo, setup } from 'xstate'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import {
  type AnyDefinition,
  activity,
  defineMachine,
  defineWorkflow,
  starts,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

function invoking(id: string, work: AnyActorLogic) {
  return setup({ actors: { work } }).createMachine({
    id,
    initial: 'working',
    states: {
      working: { invoke: { src: 'work', onDone: 'done' }, on: { SKIP: 'done', VOID: 'voiding' } },
      voiding: { after: { 1000: 'done' } },
      done: { type: 'final' },
    },
  })
}

const machine = (id: string, work: AnyActorLogic) =>
  defineMachine({ version: '1', machine: invoking(id, work) })

const cancelable = (id: string, charge: () => Promise<void>, type: string) =>
  defineMachine({ version: '1', machine: invoking(id, activity(charge)), cancelEvent: { type } })

/** The first definition is the one that the order starts. */
type Payment = (charge: () => Promise<void>) => readonly AnyDefinition[]

async function cancelDuringCharge(t: TestContext, payment: Payment, format = CURRENT_FORMAT) {
  const done: string[] = []
  const [began, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const definitions = payment(async () => {
    began.resolve()
    await answered.promise
    done.push('charge')
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { pay: starts(definitions[0] as ReturnType<typeof machine>) },
    *run({ pay, key }) {
      yield* undo(() => step('refund', () => void done.push('refund')))
      yield* pay({ key, input: undefined })
    },
  })
  const runtime = new VirtualTimeRuntime({
    actors: [order, ...definitions],
    logger: { warn() {}, error() {} },
    format: () => format,
  })
  t.after(() => runtime.stop())
  await runtime.actor(order, 'o').start()
  await began.promise
  await runtime.actor(order, 'o').cancel('the customer asked')
  await runtime.advance('10s')
  const started = runtime.actor(definitions[0] as ReturnType<typeof machine>, 'o')
  return { runtime, started, done, answer: answered.resolve }
}

const PAYMENTS: Readonly<Record<string, Payment>> = {
  'a started machine': charge => [machine('payment', activity(charge))],
  'the child of a started machine': charge => [machine('payment', invoking('card', activity(charge)))],
  'the child machine of a started workflow': charge => [
    defineWorkflow({
      type: 'payment',
      version: '1',
      actors: { card: machine('card', activity(charge)) },
      *run({ card }) {
        yield* card(undefined)
      },
    }),
  ],
}

for (const [name, payment] of Object.entries(PAYMENTS))
  test(`a refund waits for the charge of ${name}`, async t => {
    const { runtime, started, done, answer } = await cancelDuringCharge(t, payment)
    assert.deepEqual(done, [])
    answer()
    await runtime.advance(0)
    assert.deepEqual([done, (await started.getSnapshot())?.status], [['charge', 'refund'], 'stopped'])
  })

const CANCELABLE: Readonly<Record<string, Payment>> = {
  'a started machine': charge => [cancelable('payment', charge, 'SKIP')],
  'the child machine of a started workflow': charge => [
    defineWorkflow({
      type: 'payment',
      version: '1',
      actors: { card: cancelable('card', charge, 'SKIP') },
      *run({ card }) {
        yield* card(undefined)
      },
    }),
  ],
}

for (const [name, payment] of Object.entries(CANCELABLE))
  test(`a refund waits for the charge of ${name} that its cancelEvent ends at once`, async t => {
    const { runtime, started, done, answer } = await cancelDuringCharge(t, payment)
    assert.deepEqual(done, [])
    answer()
    await runtime.advance(0)
    const status = name === 'a started machine' ? 'done' : 'stopped'
    assert.deepEqual([done, (await started.getSnapshot())?.status], [['charge', 'refund'], status])
  })

test('a refund waits for the charge of a child whose parent its cancelEvent ends at once', async t => {
  const { runtime, started, done, answer } = await cancelDuringCharge(t, charge => [
    defineMachine({
      version: '1',
      machine: invoking('payment', invoking('card', activity(charge))),
      cancelEvent: { type: 'SKIP' },
    }),
  ])
  assert.deepEqual(done, [])
  answer()
  await runtime.advance(0)
  assert.deepEqual([done, (await started.getSnapshot())?.status], [['charge', 'refund'], 'done'])
})

test('the guard of a cancelEvent reads the time of the cancellation, also after a long wait', async t => {
  const { runtime, started } = await cancelDuringCharge(t, charge => [
    defineMachine({
      version: '1',
      cancelEvent: { type: 'CANCEL' },
      machine: setup({ actors: { charge: activity(charge, { attemptMs: '12m' }) } }).createMachine({
        id: 'payment',
        context: () => ({ freeUntil: Date.now() + 5_000 }),
        initial: 'charging',
        states: {
          charging: {
            invoke: { src: 'charge' },
            on: { CANCEL: { guard: ({ context }) => Date.now() < context.freeUntil, target: 'canceled' } },
          },
          canceled: { type: 'final' },
        },
      }),
    }),
  ])
  await runtime.advance('12m')
  assert.equal((await started.getSnapshot())?.value, 'canceled')
})

test('a child gets the message that its parent sends on its cancelEvent', async t => {
  let isReleased = false
  const release = () => {
    isReleased = true
  }
  const stock = setup({}).createMachine({ on: { ABORT: { actions: release } } })
  await cancelDuringCharge(t, charge => [
    defineMachine({
      version: '1',
      cancelEvent: { type: 'CANCEL' },
      machine: setup({ actors: { stock, charge: activity(charge) } }).createMachine({
        id: 'payment',
        invoke: { id: 'stock', src: 'stock' },
        initial: 'charging',
        states: {
          charging: {
            invoke: { src: 'charge' },
            on: { CANCEL: { target: 'canceled', actions: sendTo('stock', { type: 'ABORT' }) } },
          },
          canceled: { type: 'final' },
        },
      }),
    }),
  ])
  assert.ok(isReleased)
})

test('in a step of format 12, which a replay may take, a machine gets its cancelEvent at once', async t => {
  const { started, done } = await cancelDuringCharge(t, CANCELABLE['a started machine']!, 12)
  assert.deepEqual([done, (await started.getSnapshot())?.status], [['refund'], 'done'])
})

test('a machine that cleans up in a state of its own gets its cancelEvent at once', async t => {
  const { started } = await cancelDuringCharge(t, charge => [cancelable('payment', charge, 'VOID')])
  assert.equal((await started.getSnapshot())?.value, 'done')
})

test('a machine that waits for its charge runs no code, and refuses events', async t => {
  const { runtime, started, answer } = await cancelDuringCharge(t, PAYMENTS['a started machine']!)
  await assert.rejects(started.send({ type: 'SKIP' }), /only waits for its running calls/)
  answer()
  await runtime.advance(0)
  assert.equal((await started.getSnapshot())?.value, 'working')
})

test('a function without a timeout delays the refund for five minutes', async t => {
  const { runtime, done } = await cancelDuringCharge(t, charge => [machine('payment', fromPromise(charge))])
  await runtime.advance('4m')
  assert.deepEqual(done, [])
  await runtime.advance('1m')
  assert.deepEqual(done, ['refund'])
})

test('a crash during the wait neither repeats the charge nor loses the refund', async t => {
  const { runtime, done } = await cancelDuringCharge(t, PAYMENTS['a started machine']!)
  await runtime.crash()
  await runtime.advance('1s')
  assert.deepEqual(done, ['refund'])
})

const LONG_CHARGES: Readonly<Record<string, Payment>> = {
  'a started machine': charge => [machine('payment', activity(charge, { attemptMs: '30m' }))],
  'the child of a started machine': charge => [
    machine('payment', invoking('card', activity(charge, { attemptMs: '30m' }))),
  ],
}

for (const [name, payment] of Object.entries(LONG_CHARGES))
  test(`a refund waits for the whole attemptMs of ${name}, and no longer`, async t => {
    const { runtime, done } = await cancelDuringCharge(t, payment)
    await runtime.advance('29m')
    assert.deepEqual(done, [])
    await runtime.advance('1m')
    assert.deepEqual(done, ['refund'])
  })

test('work that was handed off delays the refund for five minutes', async t => {
  const { runtime, done } = await cancelDuringCharge(t, charge => [
    machine(
      'payment',
      activity(
        ({ elsewhere }) => {
          void charge()
          return elsewhere()
        },
        { attemptMs: '7d' },
      ),
    ),
  ])
  await runtime.advance('4m')
  assert.deepEqual(done, [])
  await runtime.advance('1m')
  assert.deepEqual(done, ['refund'])
})
