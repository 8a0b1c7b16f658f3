/** `each` of machines and workflows: one child per item, limited concurrency, and all their results. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createActor, type OutputFrom, setup, toPromise } from 'xstate'
import { activity, defineMachine, defineStore, defineWorkflow, each } from '#machines/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

interface Item {
  readonly name: string
  readonly cents: number
}

const charge = activity(
  async ({ input }: { input: Item }) => {
    if (input.cents < 0) throw Object.assign(new Error(`${input.name} has no money`), { name: 'Declined' })
    return input.cents
  },
  { retry: { attempts: 1 } },
)

/** Charges, waits a second, and outputs the amount paid. */
const payment = setup({
  types: { input: {} as Item, context: {} as Item & { paid: number }, output: {} as { paid: number } },
  actors: { charge },
}).createMachine({
  id: 'payment',
  context: ({ input }) => ({ ...input, paid: 0 }),
  initial: 'charging',
  states: {
    charging: {
      invoke: {
        src: 'charge',
        input: ({ context }) => context,
        onDone: { target: 'resting', actions: assign({ paid: ({ event }) => event.output }) },
      },
    },
    resting: { after: { 1000: 'over' } },
    over: { type: 'final' },
  },
  output: ({ context }) => ({ paid: context.paid }),
})

const many = each(payment, { concurrency: 2 })

const batch = defineMachine({
  machine: setup({
    types: {
      input: {} as readonly Item[],
      context: {} as { items: readonly Item[]; results?: OutputFrom<typeof many> },
      events: {} as { type: 'LEAVE' },
    },
    actors: { many },
  }).createMachine({
    id: 'batch',
    context: ({ input }) => ({ items: input }),
    initial: 'working',
    states: {
      working: {
        invoke: {
          src: 'many',
          id: 'many',
          input: ({ context }) => context.items,
          onDone: { target: 'over', actions: assign({ results: ({ event }) => event.output }) },
        },
        on: { LEAVE: 'over' },
      },
      over: {},
    },
  }),
  version: '1',
})

const items = [
  { name: 'a', cents: 1 },
  { name: 'b', cents: -2 },
  { name: 'c', cents: 3 },
  { name: 'd', cents: 4 },
]
const paid = (cents: number) => ({ status: 'fulfilled', value: { paid: cents } })

test('runs a child per item, two at once, and keeps outcomes in order across crashes', async () => {
  await using rt = await engineFixture([batch])
  const living = () =>
    items.flatMap((_, index) => {
      const child = rt.engine.shard.host.read(`batch/one/many/${index}`)
      return child?.record.status === 'active' ? [index] : []
    })
  const handle = rt.actor(batch, 'one')
  await handle.start(items)
  await rt.advance(0)
  assert.deepEqual(living(), [0, 2], 'the second has failed, and the third took its place')
  await rt.crash()
  await rt.advance(1000)
  assert.deepEqual(living(), [3])
  await rt.crash()
  await rt.advance(1000)
  const { results } = (await handle.getSnapshot())!.context
  const [one, failed, ...others] = results!
  assert.deepEqual([one, ...others], [paid(1), paid(3), paid(4)])
  assert.ok(failed?.status === 'rejected')
  assert.deepEqual([failed.reason.name, failed.reason.message], ['Declined', 'b has no money'])
  assertReplays(rt)
})

test('leaving the state stops all children, and an empty list is done at once', async () => {
  await using rt = await engineFixture([batch])
  const handle = rt.actor(batch, 'one')
  await handle.start(items)
  await rt.advance(0)
  await handle.send({ type: 'LEAVE' })
  await rt.advance(0)
  assert.equal(rt.engine.shard.host.read('batch/one/many/0')?.record.status, 'stopped')
  const none = rt.actor(batch, 'none')
  await none.start([])
  await rt.advance(0)
  assert.deepEqual((await none.getSnapshot())!.context.results, [])
})

test('a workflow can call each() of a machine definition or of a workflow as a step', async () => {
  const double = defineWorkflow({
    type: 'double',
    version: '1',
    *run({ sleep }, n: number) {
      yield* sleep(10)
      if (n === 2) throw new Error('two')
      return 2 * n
    },
  })
  const whole = defineWorkflow({
    type: 'whole',
    version: '1',
    actors: { doubles: each(double), payments: each(defineMachine({ machine: payment, version: '1' })) },
    *run({ doubles, payments }) {
      const results = yield* doubles([1, 2, 3])
      const [first] = yield* payments([items[0]!])
      return {
        first,
        results: results.map(one => (one.status === 'fulfilled' ? one.value : one.reason.message)),
      }
    },
  })
  await using rt = await engineFixture([whole])
  const handle = rt.actor(whole, 'one')
  await handle.start()
  await rt.advance(2000)
  assert.deepEqual(await handle.output(), { first: paid(1), results: [2, 'two', 6] })
})

test('each of a machine also works under plain createActor', async () => {
  const quick = setup({ types: { input: {} as number, output: {} as number } }).createMachine({
    id: 'quick',
    context: ({ input }) => ({ n: input }),
    initial: 'over',
    states: { over: { type: 'final' } },
    output: ({ context }) => 2 * (context as { n: number }).n,
  })
  const results = await toPromise(createActor(each(quick), { input: [1, 2, 3] }).start())
  assert.deepEqual(
    results,
    [2, 4, 6].map(value => ({ status: 'fulfilled', value })),
  )
})

test('each of a store is refused, since a store never ends', () => {
  const store = defineStore({ type: 'ledger', store: { context: {}, on: {} }, version: '1' })
  assert.throws(() => each(store), /the store 'ledger' never ends/)
})
