/**
 * What programs rely on when they list events under `defer` or `internalEvents`, call a model from a machine, or
 * explore outages.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineMachine, defineStore, type Receipt } from 'perdure'
import { createTestRuntime, explore } from 'perdure/testing'
import { createMachine, fromPromise } from 'xstate'
import { adviser, booking, world } from './actors.js'

let answer = () => {}
let saved = ''
const answered = new Promise<void>(resolve => {
  answer = resolve
})
const logger = { warn() {}, error() {} }
const gate = defineMachine({
  version: '1',
  defer: ['PASS'],
  machine: createMachine({
    id: 'gate',
    initial: 'idle',
    states: {
      idle: { on: { WAIT: 'waiting' } },
      waiting: { tags: 'defer', on: { OPEN: 'open', SHUT: 'done' } },
      open: { on: { PASS: 'done' } },
      done: { type: 'final' },
    },
  }),
})
const draft = defineStore({
  type: 'draft',
  version: '1',
  create: () => undefined,
  store: {
    context: { text: 'old' },
    on: {
      EDIT: () => ({ text: 'new' }),
      SAVE(_context, _event, enqueue) {
        enqueue.effect(async ({ getSnapshot }) => {
          await answered
          saved = getSnapshot().context.text
        })
      },
    },
  },
})

const startRuntime = () =>
  createTestRuntime({ actors: [booking, gate, draft, adviser], logger, activityWaitMs: 1 })

const fate = async (receipt: Promise<Receipt>) =>
  receipt.then(
    ({ handled, held }) => (held ? 'held' : handled === false ? 'no effect' : 'applied'),
    error => error.code,
  )

test('deferred and internal events are held and refused as in 1.1', async () => {
  world.call = () => answered
  await using runtime = await startRuntime()
  const b = runtime.actor(booking, 'b')
  const extra = (price: number) => ({ type: 'extra.add', price }) as const
  await b.start()
  await runtime.advance('1s')
  // @ts-expect-error only the machine may raise it
  assert.equal(await fate(b.send({ type: 'own.remind' })), 'InvalidEvent')
  assert.deepEqual([await fate(b.ask({ type: 'CONFIRM' })), await fate(b.send(extra(1)))], ['held', 'held'])
  assert.equal(await fate(b.send(extra(1))), 'no effect', 'a double click without ids counts once')
  await runtime.advance('11s')
  const asked = b.ask(extra(1), { until: 'confirmed' })
  for (const type of ['SAVE', 'EDIT'] as const) await runtime.actor(draft, 'd').send({ type })
  answer()
  assert.deepEqual(
    (await asked).snapshot.context.taken,
    ['own.remind', 'CONFIRM', 100, 100],
    '`until` counts from when the event is applied',
  )
  assert.equal(saved, 'new')
})

test('a state with the tag `defer` holds events, as in 1.1', async () => {
  await using runtime = await startRuntime()
  for (const type of ['OPEN', 'SHUT']) {
    const one = runtime.actor(gate, type)
    const fates = []
    await one.start()
    for (const event of ['PASS', 'WAIT', 'PASS', type]) fates.push(await fate(one.send({ type: event })))
    assert.deepEqual(
      [...fates, (await one.getSnapshot())!.value],
      ['no effect', 'applied', 'held', 'applied', 'done'],
    )
  }
  const letters = []
  for await (const { address } of runtime.deadLetters.list()) letters.push(address)
  assert.deepEqual(letters, ['gate/SHUT'], 'an event that is still held at the end is a dead letter')
})

test('a machine gets the results and errors of a model as in 1.1', async () => {
  world.call = async () => {}
  await using runtime = await startRuntime()
  await runtime.actor(adviser, 'a').start()
  const say = async (text: string) =>
    (await runtime.actor(adviser, 'a').ask({ type: 'SAY', text }, { until: 'idle' })).snapshot.context.answer
  assert.deepEqual(
    [await say('rude'), await say('find')],
    [{ code: 'ModelCallRejected' }, { text: 'find,call-1', isFinal: true, finishReason: 'stop', tokens: 30 }],
  )
})

test('`explore` finds an event that an outage loses, as in 1.1', async () => {
  await exploreOutages(['CONFIRM'])
  await assert.rejects(exploreOutages([]), { name: 'ExploreError' })
})

function exploreOutages(defer: string[]) {
  const seat = defineMachine({
    version: '1',
    defer,
    machine: createMachine(
      {
        id: 'seat',
        initial: 'charging',
        states: {
          charging: { invoke: { src: 'charge', onDone: 'paid' } },
          paid: { on: { CONFIRM: 'confirmed' } },
          confirmed: {},
        },
      },
      { actors: { charge: fromPromise(async () => {}) } },
    ),
  })
  return explore(
    () => ({
      actors: [seat],
      logger,
      async scenario(runtime) {
        await runtime.actor(seat, 's').start()
        await runtime.advance('1h')
        await runtime.actor(seat, 's').send({ type: 'CONFIRM' })
      },
      async check(runtime) {
        assert.equal((await runtime.actor(seat, 's').getSnapshot())!.value, 'confirmed')
      },
    }),
    { outages: true, only: ({ kind }) => kind === 'outage', onProgress() {} },
  )
}
