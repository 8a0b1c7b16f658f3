/**
 * The program whose actors are in `stored.tar.gz`. Release 1.7 stored them by edition 1: its copy of this file called
 * `defineActor`, `workflow` and `agent` in place of the four `define…` functions. No later release can write such
 * entries.
 */
import { tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { assign, createMachine, emit, fromPromise, sendTo, setup } from 'xstate'
import { z } from 'zod'
import { defineAgent } from '#machines/agent/index.ts'
import {
  activity,
  defineMachine,
  defineStore,
  defineWorkflow,
  type Runtime,
  saga,
  step,
  undo,
} from '#runtime/index.ts'

export const world = {
  /** While this is true, slow calls never return, and the bugs are not fixed. */
  isBeforeUpgrade: false,
  /** The idempotency key of each call that has run, by its actor and name. */
  keys: {} as Record<string, string>,
  attemptsOfPromise: 0,
}

const untilUpgrade = () => (world.isBeforeUpgrade ? new Promise<never>(() => {}) : undefined)

function throwBugUntilFixed(): void {
  if (world.isBeforeUpgrade) throw new TypeError('a bug')
}

const pay = activity<void, string>(async ({ actor, input, idempotencyKey }) => {
  world.keys[`${actor.id} ${input}`] = idempotencyKey
})

const paySlowly = activity<void, string>(async ({ actor, input, idempotencyKey }) => {
  world.keys[`${actor.id} ${input}`] = idempotencyKey
  await untilUpgrade()
})

class Declined extends Error {
  override name = 'Declined'
  code = 402
}

const decline = activity(
  async (): Promise<void> => {
    throw new Declined('the card was declined')
  },
  { retry: { nonRetryable: [Declined] } },
)

const types = { events: {} as { type: 'GO' } }

export const inCall = defineWorkflow({
  type: 'inCall',
  version: '1',
  actors: { pay, paySlowly },
  *run({ pay, paySlowly }) {
    yield* pay('first')
    yield* paySlowly('second')
    yield* pay('third')
    return 'paid'
  },
})

export const parent = defineWorkflow({
  type: 'parent',
  version: '1',
  actors: { inCall },
  *run({ inCall }) {
    return yield* inCall()
  },
})

/** It has no version, so its fingerprint names the version. */
export const waiting = defineWorkflow({
  type: 'waiting',
  types,
  actors: { pay },
  *run({ pay, receive, context }) {
    yield* pay('first')
    const drawn = yield* step('draw', () => 7)
    Object.assign(context, { random: Math.random() })
    yield* receive('GO')
    yield* pay('second')
    return { drawn, ...context }
  },
})

export const compensating = defineWorkflow({
  type: 'compensating',
  version: '1',
  actors: { pay, paySlowly, decline },
  *run({ pay, paySlowly, decline }) {
    yield* saga(function* () {
      yield* undo(() => pay('release'))
      yield* undo(() => paySlowly('refund'))
      yield* decline()
    })
  },
})

/** By edition 2, the `TypeError` would have suspended the run, and the error would have been of its listed class. */
export const caught = defineWorkflow({
  type: 'caught',
  version: '1',
  types,
  actors: { pay, decline },
  *run({ pay, decline, receive }) {
    const seen: unknown[] = []
    try {
      yield* saga(function* () {
        yield* undo(() => pay('refund'))
        throw new TypeError('a bug')
      })
    } catch (error) {
      seen.push((error as Error).name)
    }
    try {
      yield* decline()
    } catch (error) {
      seen.push(error instanceof Declined)
    }
    yield* receive('GO')
    return seen
  },
})

export const failed = defineWorkflow({
  type: 'failed',
  version: '1',
  actors: { pay },
  *run({ pay }) {
    yield* pay('once')
    throwBugUntilFixed()
    return 'fixed'
  },
})

/** Its plain promise was retried twice, and its third attempt is running. */
export const inPromise = defineMachine({
  version: '1',
  machine: setup({
    actors: {
      load: fromPromise(async () => {
        if (world.isBeforeUpgrade && ++world.attemptsOfPromise < 3) throw new Error('503')
        await untilUpgrade()
      }),
      pay,
    },
  }).createMachine({
    id: 'inPromise',
    initial: 'loading',
    states: {
      loading: { invoke: { src: 'load', onDone: 'paying' } },
      paying: { invoke: { src: 'pay', input: 'first', onDone: 'done' } },
      done: { type: 'final' },
    },
  }),
})

/** By edition 1, `event.error` is plain data, and its `code` is a string. */
export const keptError = defineMachine({
  version: '1',
  machine: setup({
    types: { ...types, context: {} as { error?: { code?: unknown } } },
    actors: { decline },
  }).createMachine({
    id: 'keptError',
    context: {},
    initial: 'calling',
    states: {
      calling: {
        invoke: {
          src: 'decline',
          onError: { target: 'waiting', actions: assign({ error: ({ event }) => event.error as object }) },
        },
      },
      waiting: { on: { GO: 'done' } },
      done: { type: 'final' },
    },
    output: ({ context }) => ({ code: context.error?.code, isError: context.error instanceof Error }),
  }),
})

const parcel = createMachine({
  id: 'parcel',
  initial: 'packed',
  states: { packed: { on: { GO: 'sent' } }, sent: { on: { GO: 'arrived' } }, arrived: { type: 'final' } },
})

export const watching = defineMachine({
  version: '1',
  machine: setup({
    types: { ...types, context: {} as { seen: unknown[] } },
    actors: { parcel },
  }).createMachine({
    id: 'watching',
    context: { seen: [] },
    initial: 'watching',
    states: {
      watching: {
        invoke: {
          id: 'parcel',
          src: 'parcel',
          onSnapshot: {
            actions: assign({ seen: ({ context, event }) => [...context.seen, event.snapshot.value] }),
          },
          onDone: 'done',
        },
        on: { GO: { actions: sendTo('parcel', { type: 'GO' }) } },
      },
      done: { type: 'final' },
    },
    output: ({ context }) => context.seen,
  }),
})

export const failedTimer = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'failedTimer',
    initial: 'waiting',
    states: {
      waiting: { after: { 10: { target: 'done', actions: assign(() => throwBugUntilFixed() ?? {}) } } },
      done: { type: 'final' },
    },
  }),
})

export const sum = defineStore({
  type: 'sum',
  version: '1',
  store: {
    context: { total: 0 },
    on: { ADD: ({ total }, event: { item?: { cents: number } }) => ({ total: total + event.item!.cents }) },
  },
})

export const ticket = defineMachine({
  version: '1',
  machine: setup({ types: { emitted: {} as { type: 'opened' } } }).createMachine({
    id: 'ticket',
    entry: emit({ type: 'opened' }),
  }),
})

export const report = defineWorkflow({
  type: 'report',
  version: '1',
  types,
  *run({ receive }, _tick: { at: number }) {
    yield* receive('GO')
  },
})

/** Calls the tool `refund` if the last message is "Refund it", and otherwise answers "Done." */
const model = new MockLanguageModelV4({
  async doGenerate({ prompt }) {
    const isCall = JSON.stringify(prompt.at(-1)?.content).includes('Refund it')
    return {
      content: [
        isCall
          ? { type: 'tool-call', toolCallId: 'call-1', toolName: 'refund', input: '{}' }
          : { type: 'text', text: 'Done.' },
      ],
      finishReason: { unified: isCall ? 'tool-calls' : 'stop', raw: undefined },
      usage: {
        inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 1, text: 1, reasoning: 0 },
      },
      warnings: [],
    }
  },
})

export const support = defineAgent({
  type: 'support',
  version: '1',
  model,
  stream: false,
  tools: {
    refund: tool({
      inputSchema: z.object({}),
      async execute(_input, { toolCallId }) {
        world.keys['support refund'] = toolCallId
        await untilUpgrade()
        return 'refunded'
      },
    }),
  },
})

export const actors = [
  inCall,
  parent,
  waiting,
  compensating,
  caught,
  failed,
  inPromise,
  keptError,
  watching,
  failedTimer,
  sum,
  ticket,
  report,
  support,
]

export async function listDeadLetters(runtime: Runtime) {
  const letters = []
  for await (const letter of runtime.deadLetters.list()) letters.push(letter)
  return letters
}
