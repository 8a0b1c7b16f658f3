/** Invariants and promises of the manual that no test of a single feature depends on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine, emit, setup } from 'xstate'
import {
  type ActivityArguments,
  activity,
  calls,
  createRuntime,
  defineMachine,
  defineWorkflow,
} from '#runtime/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'

test('a recovery loads no actor', async () => {
  const fail = activity(() => Promise.reject(new Error('down')), { retry: { initialMs: '1h' } })
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    actors: { fail },
    *run({ fail }) {
      yield* fail()
    },
  })
  await using rt = await engineFixture([job])
  await rt.actor(job, 'j').start()
  await rt.advance('1s')
  await rt.crash()
  await rt.advance('1s')
  assert.equal(rt.engine.shard.host.cache.size, 0)
  await rt.advance('90m')
  assert.ok(rt.calls('fail').length > 1)
})

/** It replies to its first call only when it has the second. */
const desk = defineWorkflow({
  type: 'desk',
  version: '1',
  create: () => undefined,
  types: { events: {} as { type: 'ASK' } },
  *run({ receive, reply }) {
    const first = yield* receive('ASK')
    const second = yield* receive('ASK')
    reply(first, 'first')
    reply(second, 'second')
  },
})

const visitor = defineMachine({
  version: '1',
  machine: setup({ actors: { ask: calls<{ type: 'ASK' }, string>('desk') } }).createMachine({
    id: 'visitor',
    initial: 'asking',
    states: {
      asking: {
        invoke: {
          src: 'ask',
          input: { key: 'd', event: { type: 'ASK' } },
          onDone: [
            { guard: ({ event }) => event.output === 'second', target: 'served' },
            { target: 'misled' },
          ],
        },
        on: { AGAIN: { target: 'asking', reenter: true } },
      },
      served: {},
      misled: {},
    },
  }),
})

for (const earlier of ['epoch', 'incarnation'])
  test(`a result of an earlier ${earlier} does not reach the call that now has its id`, async () => {
    await using rt = await engineFixture([desk, visitor])
    const actor = rt.actor(visitor, 'v')
    await actor.start()
    await rt.advance('1s')
    if (earlier === 'epoch') await actor.send({ type: 'AGAIN' })
    else await actor.erase().then(() => actor.start())
    await rt.advance('1s')
    assert.equal((await actor.getSnapshot())?.value, 'served')
  })

test('neither a sender nor an activity can change a value that it has given or got', async () => {
  const inputs: string[][] = []
  const pack = activity(({ input, attempt }: ActivityArguments<string[]>) => {
    inputs.push([...input])
    input.push('by the attempt')
    if (attempt === 1) throw new Error('down')
    let reads = 0
    return {
      get reads() {
        return ++reads
      },
    }
  })
  const machine = setup({
    types: {
      context: {} as { items: string[]; reads?: number },
      events: {} as { type: 'PACK'; items: string[] },
    },
    actors: { pack },
  }).createMachine({
    id: 'parcel',
    context: { items: [] },
    initial: 'empty',
    states: {
      empty: { on: { PACK: { target: 'packing', actions: assign({ items: ({ event }) => event.items }) } } },
      packing: {
        invoke: {
          src: 'pack',
          input: ({ context }) => context.items,
          onDone: { target: 'packed', actions: assign({ reads: ({ event }) => event.output.reads }) },
        },
      },
      packed: {},
    },
  })
  const parcel = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([parcel])
  const actor = rt.actor(parcel, 'p')
  await actor.start()
  const items = ['book']
  const sent = actor.send({ type: 'PACK', items })
  items.push('by the sender')
  await sent
  await rt.advance('1m')
  assert.deepEqual(inputs, [['book'], ['book']])
  assert.equal((await actor.getSnapshot())?.value, 'packed')
  assertReplays(rt)
})

for (const [name, options] of [
  ['retention', { retainMs: '1h' }],
  ['pruning', { keep: { entries: 1 } }],
] as const)
  test(`${name} keeps an event that a consumer group has not read`, async () => {
    const machine = createMachine({
      id: 'bell',
      initial: 'hanging',
      states: {
        hanging: {
          on: {
            WAIT: {},
            RING: { actions: emit({ type: 'RUNG' }), target: name === 'retention' ? 'gone' : undefined },
          },
        },
        gone: { type: 'final' },
      },
    })
    const bell = defineMachine({ machine, version: '1', create: () => undefined, ...options })
    await using rt = await engineFixture([bell])
    const group = await rt.consumerGroup('listeners', bell)
    await rt.actor(bell, 'b').send({ type: 'RING' })
    if (name === 'pruning')
      await Promise.all(Array.from({ length: 300 }, () => rt.actor(bell, 'b').send({ type: 'WAIT' })))
    await rt.advance('3h')
    const heard: string[] = []
    group.consume(async ({ event }) => void heard.push(event.type))
    await rt.advance('1m')
    assert.deepEqual(heard, ['RUNG'])
  })

test('a step that changes its event in place leaves the recorded one as it was sent', async t => {
  const machine = createMachine({
    id: 'crate',
    context: { items: [] },
    on: { FILL: { actions: assign({ items: ({ event }) => event.items.splice(0) }) } },
  })
  const crate = defineMachine({ machine, version: '1', create: () => undefined })
  // The test runtime would freeze the event.
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await createRuntime({ actors: [crate], path, limits: testLimits })
  await runtime.actor(crate, 'c').send({ type: 'FILL', items: ['book'] })
  let last: unknown
  for await (const { command } of runtime.actor(crate, 'c').history())
    last = command.kind === 'message' && command.event
  assert.deepEqual(last, { type: 'FILL', items: ['book'] })
})
