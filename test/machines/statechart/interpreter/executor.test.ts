/** What a machine gets from its promises, children and actions, with each executor. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { inspect } from 'node:util'
import { createStore } from '@xstate/store'
import {
  type AnyActorRef,
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  createMachine,
  fromPromise,
} from 'xstate'
import { activity, createRuntime, createWorker, defineMachine, defineStore } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { REASONS, readingOf } from '#test/contracts/beside-xstate/machines.ts'
import { assertReplays, historyOf } from '#test/support/engine-fixture.ts'

const logger = { warn() {}, error() {} }

function directory() {
  const path = mkdtempSync(join(tmpdir(), 'perdure-'))
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true }) }
}

/** Passes its input on, and ends with the error that it gets. */
function catching(src: unknown): AnyStateMachine {
  return createMachine({
    id: 'catching',
    initial: 'calling',
    output: ({ context }) => context.error,
    states: {
      calling: {
        invoke: {
          src: src as AnyStateMachine,
          input: ({ event }) => event.input,
          onError: { target: 'failed', actions: assign(({ event }) => ({ error: event.error })) },
        },
      },
      failed: { type: 'final' },
    },
  })
}

const rejecting = fromPromise<never, number>(({ input }) => Promise.reject(REASONS[input]))

for (const executor of ['compiled', 'reference'] as const)
  suite(`the ${executor} executor`, () => {
    const defined = (machine: AnyStateMachine) => defineMachine({ machine, version: '1', executor })

    test('passes what a promise has thrown through a child that does not handle it', async () => {
      const definition = defined(
        catching(createMachine({ invoke: { src: rejecting, input: ({ event }) => event.input } })),
      )
      await using runtime = new VirtualTimeRuntime({ actors: [definition], logger })
      for (const [index, reason] of REASONS.entries()) {
        const { snapshot } = await runtime.actor(definition, `${index}`).start(index, { until: 'done' })
        assert.deepEqual(readingOf(snapshot.output), readingOf(reason))
      }
      assertReplays(runtime)
    })

    test("gives a child's snapshot its methods, and stores it as data", async () => {
      const child = createMachine({
        id: 'c',
        initial: 'a',
        states: { a: { tags: 'busy', meta: 1, on: { GO: 'b' } }, b: {} },
      })
      const seen = new Map<string, unknown>()
      const read =
        (place: string) =>
        ({ event: { snapshot: of } }: { event: AnyEventObject }) =>
          seen
            .set(place, [
              of.matches('a'),
              of.hasTag('busy'),
              of.tags.has('idle'),
              of.can({ type: 'GO' }),
              of.getMeta(),
            ])
            .has(place)
      const definition = defined(
        createMachine({
          id: 'parent',
          invoke: {
            src: child,
            onSnapshot: {
              guard: read('guard'),
              actions: [assign(({ event }) => ({ last: event.snapshot })), read('action')],
            },
          },
          on: {
            ASK: {
              actions: assign(({ context }) => ({ kept: [context.last.value, 'matches' in context.last] })),
            },
          },
        }),
      )
      await using runtime = new VirtualTimeRuntime({ actors: [definition] })
      const handle = runtime.actor(definition, 'p')
      await handle.start(undefined, { until: ({ context }: { context: object }) => 'last' in context })
      assert.deepEqual([...seen.values()], Array(2).fill([true, true, false, true, { 'c.a': 1 }]))
      assert.deepEqual((await handle.ask({ type: 'ASK' })).snapshot.context.kept, ['a', false])
      assertReplays(runtime)
    })

    test('begins a promise that a timer stops at once, but not in a pause', async () => {
      const signals: AbortSignal[] = []
      const src = fromPromise(({ signal }) => {
        signals.push(signal)
        return once(signal, 'abort')
      })
      const states = { a: { invoke: { src }, after: { 0: 'b' }, on: { GO: 'b' } }, b: { on: { GO: 'a' } } }
      const definition = defined(createMachine({ id: 'brief', initial: 'a', states }))
      await using runtime = new VirtualTimeRuntime({ actors: [definition], logger })
      const handle = runtime.actor(definition, 'b')
      await handle.start(undefined, { until: 'b' })
      await runtime.pause()
      await Promise.all([handle.send({ type: 'GO' }), handle.send({ type: 'GO' })])
      assert.deepEqual(
        signals.map(signal => signal.aborted),
        [true],
      )
    })

    test('ends an endless loop', async () => {
      const definition = defined(
        createMachine({
          id: 'loop',
          initial: 'a',
          states: { a: { always: 'b' }, b: { always: { target: 'a', guard: () => true } } },
        }),
      )
      await using runtime = new VirtualTimeRuntime({ actors: [definition], logger })
      await assert.rejects(runtime.actor(definition, 'l').start(undefined), /more than 1000 microsteps/)
    })

    test('reports an action that throws or writes to the context, in production', async () => {
      const machine = createMachine(
        {
          id: 'order',
          context: ({ self }) => ({ items: [1], self }),
          entry: [
            'reads',
            'throws',
            'writes',
            { type: 'pushes', params: ({ context }: { context: { items: number[] } }) => context.items },
            'writesLater',
          ],
        },
        {
          actions: {
            reads: ({ context, event }) => Object.assign(event, context),
            throws: () => assert.fail('a bug'),
            writes: ({ context }) => Object.assign(context, { onPaid() {} }),
            pushes: (_, items) => (items as number[]).push(2),
            writesLater: async ({ context }) => context.items.push(await Promise.resolve(3)),
          },
        },
      )
      const definition = defined(machine)
      const reported: string[] = []
      using data = directory()
      await using runtime = await createRuntime({
        actors: [definition],
        path: data.path,
        logger,
        onActorError: ({ action, error }) =>
          void reported.push(`${action}: ${error.message.split(': ').at(-1)}`),
      })
      await runtime.actor(definition, 'o').start(undefined)
      assert.deepEqual(
        (await runtime.actor(definition, 'o').ask({ type: 'ANY' })).snapshot.context.items,
        [1],
      )
      assert.deepEqual(reported, [
        'throws: a bug',
        'writes: use assign',
        'pushes: use assign',
        'writesLater: use assign',
      ])
    })
  })

test('what was thrown loses its credentials, and what cannot be stored becomes an Error', async () => {
  const fields = {
    password: 'hunter2',
    url: 'https://a:hunter2@shop.test',
    response: { status: 401, headers: { a: 'hunter2' } },
  }
  const error = Object.assign(new Error('refused'), fields)
  const thrown = [
    error,
    fields,
    { ...fields, inner: [error] },
    { ...fields, retry() {} },
    { ...fields, text: 'x'.repeat(100_000) },
  ]
  const definition = defineMachine({
    machine: catching(fromPromise<never, number>(({ input }) => Promise.reject(thrown[input]))),
  })
  await using runtime = new VirtualTimeRuntime({ actors: [definition], logger })
  for (const [index, isError] of [true, false, false, true, true].entries()) {
    const handle = runtime.actor(definition, `${index}`)
    const { output } = (await handle.start(index, { until: 'done' })).snapshot
    assert.deepEqual([output instanceof Error, output.response], [isError, { status: 401 }])
    assert.doesNotMatch(inspect([output, await historyOf(handle)], { depth: null }), /hunter2/)
  }
})

test('an error from a worker reaches onError as it was thrown', async () => {
  const charge = activity<never, number>(({ input }) => Promise.reject(REASONS[input]), {
    queue: 'cards',
    retry: { attempts: 1 },
  })
  const definition = defineMachine({
    version: '1',
    machine: catching('charge').provide({ actors: { charge } }),
  })
  using data = directory()
  const options = { actors: [definition], path: data.path, logger }
  await using runtime = await createRuntime({ ...options, queues: 'elsewhere' })
  await using _ = await createWorker({ path: data.path, logger, queue: 'cards', activities: { charge } })
  for (const [index, reason] of REASONS.entries()) {
    const { snapshot } = await runtime.actor(definition, `${index}`).start(index, { until: 'done' })
    assert.deepEqual(readingOf(snapshot.output), readingOf(reason))
  }
})

test("a promise's events arrive before its result, also from a listener after a takeover", async () => {
  const feed = new EventEmitter()
  const src = fromPromise<unknown, AnyActorRef>(({ input: parent }) => {
    parent.send({ type: 'LINE', line: 'open' })
    feed.on('line', line => parent.send({ type: 'LINE', line }))
    return once(feed, 'end')
  })
  const machine = createMachine({
    id: 'reader',
    context: { lines: [] as string[] },
    initial: 'reading',
    on: { LINE: { actions: assign({ lines: ({ context, event }) => [...context.lines, event.line] }) } },
    states: {
      reading: { invoke: { src, input: ({ self }) => self, onDone: 'read' } },
      read: { type: 'final' },
    },
  })
  const definition = defineMachine({ machine, version: '1' })
  using data = directory()
  const take = () => createRuntime({ actors: [definition], path: data.path, logger, ifHeld: 'take' })
  await using first = await take()
  await first.actor(definition, 'r').start(undefined, { until: ({ context }) => context.lines.length > 0 })
  feed.emit('line', 'a')
  await using second = await take()
  for (const line of ['b', 'c']) feed.emit('line', line)
  feed.emit('end')
  assert.deepEqual((await second.actor(definition, 'r').waitFor('read')).context.lines, [
    'open',
    'a',
    'b',
    'c',
  ])
})

test('a send to the store that a definition was made from is reported', async () => {
  const store = createStore({
    context: {},
    on: {
      buy: (_context, _event, enqueue): void => enqueue.effect(() => store.trigger.bought()),
      bought: () => {},
    },
  })
  const actors = ['wallet', 'purse'].map(type => defineStore({ type, store }))
  const reported: string[] = []
  await using runtime = new VirtualTimeRuntime({
    actors,
    logger,
    onActorError: ({ actor, error }) => void reported.push(`${actor.id}: ${error.message}`),
  })
  await runtime.actor(actors[0]!, 'w').send({ type: 'buy' }, { start: undefined })
  assert.match(reported.join('\n'), /^wallet\/w: 'bought' was sent to the store .* reaches no actor.*$/)
})
