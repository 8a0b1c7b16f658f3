/** Machines that move in from XState, and out again. test/contracts/beside-xstate has random ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type AnyActorRef,
  assign,
  createActor,
  createMachine,
  fromPromise,
  type Snapshot,
  sendTo,
  setup,
} from 'xstate'
import { z } from 'zod'
import { asStartInput } from '#actors/model/start-snapshot.ts'
import { toStartSnapshot } from '#machines/index.ts'
import { permissionsFor } from '#runtime/api/http/permissions.ts'
import { defineMachine, defineWorkflow, starts } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays } from '#test/support/engine-fixture.ts'

const parcel = createMachine({
  initial: 'out',
  states: { out: { on: { ARRIVE: 'there' } }, there: { type: 'final' } },
})
const machine = setup({
  types: { context: {} as { total: number; parcel?: AnyActorRef }, input: {} as { total: number } },
  actors: { parcel, charge: fromPromise(() => new Promise(() => {})) },
}).createMachine({
  id: 'order',
  context: ({ input }) => ({ total: input.total }),
  output: ({ context }) => context.total,
  initial: 'open',
  on: {
    SHIP: { actions: assign({ parcel: ({ spawn }) => spawn('parcel', { id: 'box' }) }) },
    ARRIVE: { actions: sendTo('box', { type: 'ARRIVE' }) },
    CLOSE: '.closed',
  },
  states: {
    open: { on: { PAY: 'paying' }, after: { 1000: 'closed' } },
    paying: { invoke: { id: 'card', src: 'charge' } },
    closed: { type: 'final' },
  },
})
const order = defineMachine({ machine, version: '1', input: z.object({ total: z.number() }) })
const logger = { warn() {}, error() {} }
const asJson = <Value>(value: Value): Value => JSON.parse(JSON.stringify(value))

function snapshotAfter(...types: string[]): Snapshot<unknown> {
  const actor = createActor(machine, { input: { total: 9 } }).start()
  for (const type of types) actor.send({ type })
  const snapshot = asJson(actor.getPersistedSnapshot())
  actor.stop()
  return snapshot
}

test('a snapshot needs no input, can be sent again, and its delay survives a crash', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [order] })
  const handle = runtime.actor(order, 'o')
  await handle.start(undefined as never, { snapshot: snapshotAfter() })
  await runtime.advance(999)
  await runtime.crash()
  const again = await handle.start(undefined as never, { snapshot: snapshotAfter() })
  assert.deepEqual([again.created, again.snapshot.value], [false, 'open'])
  await assert.rejects(handle.start(undefined as never, { snapshot: snapshotAfter('CLOSE') }), {
    code: 'AlreadyExists',
  })
  await runtime.advance(1)
  assert.deepEqual(asJson(await handle.getPersistedSnapshot()), snapshotAfter('CLOSE'))
  await runtime.actor(order, 'ended').start(undefined as never, { snapshot: snapshotAfter('CLOSE') })
  assert.equal(await runtime.actor(order, 'ended').output(), 9)
  assertReplays(runtime)
})

test('a child that has ended moves in and out, and ignores events', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [order] })
  const handle = runtime.actor(order, 'o')
  await handle.start(undefined as never, { snapshot: snapshotAfter('SHIP', 'ARRIVE') })
  await handle.send({ type: 'ARRIVE' })
  const actor = createActor(machine, {
    input: { total: 0 },
    snapshot: asJson(await handle.getPersistedSnapshot()),
  }).start()
  for (const type of ['ARRIVE', 'CLOSE']) actor.send({ type })
  assert.deepEqual([actor.getSnapshot().output, actor.getSnapshot().context.parcel?.id], [9, 'box'])
})

test('running children and promises are refused by name, in both directions', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [order] })
  const handle = runtime.actor(order, 'o')
  await assert.rejects(handle.start(undefined as never, { snapshot: snapshotAfter('SHIP', 'PAY') }), {
    code: 'InvalidEvent',
    message: /'box', 'card'/,
  })
  await assert.rejects(handle.getPersistedSnapshot(), { code: 'NotFound' })
  for (const type of ['SHIP', 'PAY']) await handle.send({ type }, { start: { total: 9 } })
  await assert.rejects(handle.getPersistedSnapshot(), { code: 'NotHandled', message: /card.*box/ })
})

test('a snapshot that does not fit starts nothing', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [order], logger })
  const handle = runtime.actor(order, 'o')
  for (const [snapshot, message] of [
    [null, /getPersistedSnapshot/],
    [JSON.stringify(snapshotAfter()), /parse it first/],
    [{ ...snapshotAfter(), status: 'stopped' }, /'stopped'/],
    [{ ...snapshotAfter(), value: 'lost' }, /cannot restore the state "lost"/],
  ] as const)
    await assert.rejects(handle.start(undefined as never, { snapshot: snapshot as never }), message)
  assert.equal(await handle.getSnapshot(), undefined)
})

test('only a client gives a snapshot, only to a machine, and over HTTP only if it may reset the actor', async () => {
  const input = asStartInput(toStartSnapshot('order/o', snapshotAfter('CLOSE')))
  const shop = defineWorkflow({
    type: 'shop',
    actors: { place: starts('order') },
    *run({ place }) {
      yield* place({ key: 'o', input })
    },
  })
  await using runtime = new VirtualTimeRuntime({ actors: [order, shop], logger })
  await assert.rejects(runtime.actor(shop, 's').start(undefined, { snapshot: snapshotAfter() }), /a machine/)
  await runtime.actor(shop, 's').start()
  await assert.rejects(runtime.actor(shop, 's').output(), /only a client/)
  const deps = { api: runtime.engine.service.api, types: async () => [] }
  const verbs: string[] = []
  for (const [name, fields] of [
    ['start', { input }],
    ['send', { start: { input } }],
  ] as const)
    for await (const { verb } of permissionsFor(name, { address: 'order/o', ...fields }, deps))
      verbs.push(verb)
  assert.deepEqual(verbs, ['start', 'reset', 'send', 'reset'])
})
