/**
 * What programs rely on when they give no options: receipts, events that a state does not take, `self.key`, and
 * asks in a quarantine.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, defineMachine, defineStore, defineWorkflow, type Receipt, sends } from 'perdure'
import { createTestRuntime } from 'perdure/testing'
import { assign, createMachine, fromPromise, setup } from 'xstate'
import { buyer, stock, ticket, world } from './actors.js'

let answer = () => {}
const answered = new Promise<void>(resolve => {
  answer = resolve
})
const booking = defineMachine({
  version: '1',
  machine: setup({ actors: { charge: fromPromise(() => answered) } }).createMachine({
    id: 'booking',
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'charge', onDone: 'paid' } },
      paid: { on: { CONFIRM: 'confirmed' } },
      confirmed: { type: 'final' },
    },
  }),
})
const sender = defineWorkflow({
  type: 'sender',
  version: '1',
  actors: { tell: sends(booking) },
  *run({ tell }) {
    yield* tell({ key: 'b', event: { type: 'CONFIRM' } })
  },
})
const child = createMachine({
  initial: 'done',
  context: ({ self }) => ({ key: self.key }),
  states: { done: { type: 'final' } },
  output: ({ context }) => context.key,
})
const parent = defineMachine({
  version: '1',
  machine: setup({ actors: { child } }).createMachine({
    id: 'parent',
    context: { key: undefined as unknown },
    invoke: { src: 'child', onDone: { actions: assign({ key: ({ event }) => event.output }) } },
  }),
})
const hasty = defineWorkflow({
  type: 'hasty',
  version: '1',
  actors: { take: asks(stock, 'takers', { timeoutMs: '23h' }) },
  *run({ take }) {
    try {
      return yield* take({ key: 's', event: { type: 'TAKE', by: 'hasty' } })
    } catch (error) {
      return (error as { code: string }).code
    }
  },
})
const echo = defineStore({
  type: 'echo',
  version: '1',
  create: () => undefined,
  store: {
    context: { isBack: false },
    on: {
      OUT(_context, _event, enqueue) {
        enqueue.effect(({ send }) => send({ type: 'BACK' }))
      },
      BACK: () => ({ isBack: true }),
    },
  },
})

const startRuntime = () =>
  createTestRuntime({
    actors: [booking, sender, parent, hasty, echo, buyer, stock, ticket],
    logger: { warn() {}, error() {} },
  })

const fate = async (receipt: Promise<Receipt & { handled?: boolean; held?: boolean }>) =>
  receipt.then(
    ({ handled, held }) => (held ? 'held' : handled === false ? 'no effect' : 'applied'),
    error => error.code,
  )

test('an event that a state does not take has no effect, as in 1.0', async () => {
  await using runtime = await startRuntime()
  const b = runtime.actor(booking, 'b')
  await b.start()
  assert.deepEqual(
    [await fate(b.send({ type: 'CONFIRM' })), await fate(b.ask({ type: 'CONFIRM' }))],
    ['no effect', 'no effect'],
  )
  await runtime.actor(sender, 's').start(undefined, { until: 'done' })
  answer()
  await runtime.advance('1h')
  assert.equal(
    (await b.getSnapshot())!.value,
    'paid',
    'an event that comes during an invoke is ignored, and not kept for the next state',
  )
  for await (const letter of runtime.deadLetters.list()) assert.fail(`a dead letter for ${letter.address}`)
  assert.deepEqual(
    [
      await fate(b.send({ type: 'CONFIRM' })),
      await fate(b.send({ type: 'CONFIRM' })),
      await fate(b.cancel('late')),
      await fate(b.terminate('late')),
    ],
    ['applied', 'NotHandled', 'no effect', 'no effect'],
  )
})

test('quarantined and suspended actors answer as in 1.0', async t => {
  await using runtime = await startRuntime()
  const s = runtime.actor(stock, 's')
  const suspended = runtime.actor(ticket, 't')
  await s.start(undefined)
  assert.deepEqual(
    [
      await fate(s.release()),
      await fate(s.quarantine('a recount')),
      await fate(s.send({ type: 'TAKE', by: 'client' })),
    ],
    ['no effect', 'applied', 'Unavailable'],
  )
  world.hasBug = true
  t.after(() => {
    world.hasBug = false
  })
  for (const one of [
    suspended,
    runtime.actor(buyer, 'ann'),
    runtime.actor(hasty, 'h'),
    runtime.actor(parent, 'zoë/1'),
  ])
    await one.start(undefined)
  await runtime.actor(echo, 'e').send({ type: 'OUT' })
  await runtime.advance('3d')
  const note = { type: 'NOTE', text: 'hello' } as const
  assert.deepEqual(
    [
      await fate(suspended.send(note)),
      await fate(suspended.cancel('no show')),
      await fate(suspended.ask(note)),
    ],
    ['held', 'held', 'Unavailable'],
  )
  await s.release()
  await runtime.advance('1m')
  assert.deepEqual(
    [
      (await runtime.actor(buyer, 'ann').getSnapshot())!.value,
      await runtime.actor(hasty, 'h').output(),
      await s.select('takers'),
    ],
    ['served', 'Unavailable', ['ann']],
  )
  assert.equal((await runtime.actor(parent, 'zoë/1').getSnapshot())!.context.key, 'zoë/1')
  assert.ok((await runtime.actor(echo, 'e').getSnapshot())!.context.isBack)
})
