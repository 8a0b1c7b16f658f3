/**
 * In-place mutation by a machine or a client: an actor is the same before and after a restart, and snapshots
 * that were handed out do not change.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyStateMachine, assign, emit, enqueueActions, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

interface Context {
  readonly items: { n: number }[]
  readonly seen: Map<string, { n: number }>
}

const types = {
  context: {} as Context,
  events: {} as { type: string; item: { n: number }; list: number[] },
  emitted: {} as { type: 'told'; items: { n: number }[] },
}
const sorted = ({ context }: { context: Context }) => {
  context.items.sort((a, b) => a.n - b.n)
  context.seen.set('sorted', { n: 1 })
  return false
}
const item = { n: 4 }

const machine = setup({
  types,
  actions: { reverse: (_, items: { n: number }[]) => void items.reverse() },
}).createMachine({
  id: 'cart',
  context: { items: [{ n: 3 }, { n: 1 }, { n: 2 }], seen: new Map() },
  on: {
    ADD: { actions: assign({ items: ({ context, event }) => [...context.items, event.item] }) },
    ADD_IN_PLACE: {
      actions: assign(({ context, event }) => {
        event.list.pop()
        context.items.push({ ...event.item, n: event.item.n + event.list.length })
        return {}
      }),
    },
    GUARD: { guard: sorted },
    ENQUEUE: { actions: enqueueActions(({ context }) => void sorted({ context })) },
    ACT: {
      actions: ({ context, event }) => {
        sorted({ context })
        event.item.n = 50
      },
    },
    ACT_LATER: {
      actions: async ({ context }) => {
        await Promise.resolve()
        sorted({ context })
      },
    },
    PARAMS: { actions: { type: 'reverse', params: ({ context }) => context.items } },
    TELL: { actions: emit(({ context }) => ({ type: 'told' as const, items: context.items })) },
    READ: {},
  },
})

const cases: [what: string, events: string[], expected: number[]][] = [
  ['a guard', ['GUARD'], [3, 1, 2]],
  ['enqueueActions', ['ENQUEUE'], [3, 1, 2]],
  ['a custom action', ['ADD', 'ACT'], [3, 1, 2, 4]],
  ['a custom action, later', ['ACT_LATER'], [3, 1, 2]],
  ['params of the context', ['PARAMS'], [3, 1, 2]],
  ['an assign, of context and event', ['ADD_IN_PLACE', 'ADD_IN_PLACE'], [3, 1, 2, 5, 5]],
]

const cartOf = (executor: 'compiled' | 'reference', unhandled: 'ignore' | 'refuse' = 'ignore') =>
  defineMachine({ machine: machine as AnyStateMachine as typeof machine, version: '1', executor, unhandled })

for (const executor of ['compiled', 'reference'] as const)
  test(`in-place mutations give the same state live, restarted and replayed: ${executor}`, async () => {
    const cart = cartOf(executor)
    await using runtime = new VirtualTimeRuntime({ actors: [cart], isFrozen: false })
    const seen = new Map<string, { seq: number; context: Context }>()
    for (const [what, events, expected] of cases) {
      const actor = runtime.actor(cart, what)
      await actor.start(undefined)
      await Promise.all(events.map(type => actor.send({ type, item, list: [1, 2] })))
      const { snapshot } = await actor.ask({ type: 'READ', item, list: [] })
      assert.deepEqual([what, ...snapshot.context.items.map(({ n }) => n)], [what, ...expected])
      seen.set(what, { seq: snapshot.seq, context: snapshot.context })
    }
    await runtime.crash()
    for (const [what, { seq, context }] of seen) {
      const actor = runtime.actor(cart, what)
      assert.deepEqual((await actor.getSnapshot())?.context, context, what)
      assert.deepEqual((await actor.getSnapshot({ atSeq: seq }))?.context, context, what)
    }
  })

test('a refused event leaves no mutation behind', async () => {
  const cart = cartOf('compiled', 'refuse')
  await using runtime = new VirtualTimeRuntime({ actors: [cart], isFrozen: false })
  const actor = runtime.actor(cart, 'c')
  await actor.start(undefined)
  await assert.rejects(actor.ask({ type: 'GUARD', item, list: [] }), { code: 'NotHandled' })
  const { snapshot } = await actor.ask({ type: 'ADD', item, list: [] })
  assert.deepEqual(
    snapshot.context.items.map(({ n }) => n),
    [3, 1, 2, 4],
  )
})

test('returned snapshots do not change, and each listener gets its own copy of an event', async () => {
  const cart = cartOf('compiled')
  await using runtime = new VirtualTimeRuntime({ actors: [cart], isFrozen: false })
  const actor = runtime.actor(cart, 'c')
  const { snapshot: born } = await actor.start(undefined)
  const both = await Promise.all([1, 2].map(() => actor.ask({ type: 'ADD_IN_PLACE', item, list: [1] })))
  assert.deepEqual(
    [born, ...both.map(({ snapshot }) => snapshot)].map(({ context }) => context.items.length),
    [3, 4, 5],
  )
  assert.equal(born.can({ type: 'GUARD', item, list: [] }), false)
  assert.equal((await actor.getSnapshot())?.context.seen.size, 0)

  const heard: number[] = []
  for (let listener = 0; listener < 2; listener++)
    actor.on('told', ({ items }) => void heard.push(items.splice(0).length))
  await actor.ask({ type: 'TELL', item, list: [] })
  assert.deepEqual(heard, [5, 5])
})

test('two fields that hold the same object still share it after a restart', async () => {
  const picker = defineMachine({
    version: '1',
    machine: setup({ types: { context: {} as { items: object[]; selected: object } } }).createMachine({
      id: 'picker',
      context: { items: [item], selected: item },
      on: {
        REMOVE: {
          actions: assign({ items: ({ context }) => context.items.filter(one => one !== context.selected) }),
        },
      },
    }),
  })
  await using runtime = new VirtualTimeRuntime({ actors: [picker] })
  await runtime.actor(picker, 'p').start()
  await runtime.crash()
  const { snapshot } = await runtime.actor(picker, 'p').ask({ type: 'REMOVE' })
  assert.deepEqual(snapshot.context, { items: [], selected: item })
})
