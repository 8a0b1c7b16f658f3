/**
 * A program written against 1.1: deferred and internal events, a state that is only inferred after an edit, a
 * limit that a deploy has added, a machine and an agent whose provider has refused earlier messages, and messages
 * on their way between two shards.
 */
import { APICallError, type ModelMessage, simulateStreamingMiddleware, tool, wrapLanguageModel } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { assign, enqueueActions, raise, setup } from 'xstate'
import { z } from 'zod'
import { defineAgent, modelActivity } from '#machines/agent/index.ts'
import {
  type ActivityArguments,
  activity,
  asks,
  calls,
  defineMachine,
  defineStore,
  defineWorkflow,
  ref,
  sends,
  starts,
} from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const world = {
  hasBug: false,
  refusals: 0,
  call: async (_name: string, _key: string) => {},
  onLine(_line: number) {},
}
const pay = ({ input, idempotencyKey }: ActivityArguments<string>) => world.call(input, idempotencyKey)
export const upTo = (count: number) => Array.from({ length: count }, (_, n) => n + 1)

type BookingEvent =
  | { type: 'CONFIRM' | 'CANCEL' }
  | { type: 'own.remind' }
  | { type: 'extra.add'; price: number }
export const booking = defineMachine({
  version: '1',
  rememberIdsMs: '18000d',
  cancelEvent: { type: 'CANCEL' },
  defer: ['CONFIRM', 'CANCEL', 'extra.*', 'own.remind'],
  internalEvents: ['own.*'],
  events: { 'extra.add': z.object({ price: z.number().transform(euros => 100 * euros) }) },
  machine: setup({
    actors: { pay: activity(pay) },
    types: { events: {} as BookingEvent, context: {} as { taken: unknown[] } },
    actions: {
      take: assign({
        taken: ({ context, event }) => [...context.taken, 'price' in event ? event.price : event.type],
      }),
    },
    guards: {
      isPaid() {
        if (world.hasBug) throw new TypeError('a typo')
        return true
      },
    },
  }).createMachine({
    id: 'booking',
    initial: 'charging',
    context: { taken: [] },
    entry: raise({ type: 'own.remind' }, { delay: 1 }),
    states: {
      charging: {
        invoke: {
          src: 'pay',
          input: ({ self }) => `${self.key} deposit`,
          onDone: { guard: 'isPaid', target: 'unconfirmed' },
        },
      },
      unconfirmed: {
        on: { 'own.remind': { actions: 'take' }, CONFIRM: { target: 'confirmed', actions: 'take' } },
        after: { 1: 'expired' },
      },
      confirmed: {
        on: {
          'extra.add': { target: 'chargingExtra', actions: 'take' },
          CANCEL: { target: 'closed', actions: 'take' },
        },
      },
      chargingExtra: {
        invoke: {
          src: 'pay',
          input: ({ self, context }) => `${self.key} extra ${context.taken.at(-1)}`,
          onDone: 'confirmed',
        },
      },
      expired: { type: 'final' },
      closed: { type: 'final' },
    },
  }),
})

export const minibar = defineWorkflow({
  type: 'minibar',
  version: '1',
  actors: { tell: sends(booking) },
  *run({ tell, key }) {
    for (const price of upTo(9)) yield* tell({ key, event: { type: 'extra.add', price } })
    yield* tell({ key, event: { type: 'CANCEL' } })
  },
})

type Text = { text: string }
const codeOf = (SET: (context: Text, event: Text) => Text, concurrency?: number) => ({
  label: defineStore({ type: 'label', version: '1', store: { context: { text: '' }, on: { SET } } }),
  job: defineWorkflow({
    type: 'job',
    version: '1',
    actors: { work: activity(pay, { concurrency }) },
    *run({ work, key }) {
      yield* work(`${key} job`)
    },
  }),
})

export const code = {
  before: codeOf((_, { text }) => ({ text })),
  edited: codeOf((_, { text }) => ({ text: text.trim() }), 1),
}
/** No digest proves a state of this size. */
export const LONG = 'x'.repeat(2000)

/**
 * It refuses a rude message, and the item id of its own first answer. It calls the tool if asked to, and otherwise
 * repeats its prompt.
 */
const model = wrapLanguageModel({
  middleware: simulateStreamingMiddleware(),
  model: new MockLanguageModelV4({
    async doGenerate({ prompt }) {
      const whole = JSON.stringify(prompt)
      const message = whole.includes('item-1')
        ? 'Item with id item-1 not found'
        : whole.includes('rude') && 'content_filter'
      if (message) {
        world.refusals++
        throw new APICallError({ message, statusCode: 400, url: '', requestBodyValues: {} })
      }
      const said = prompt.flatMap(({ role, content }) =>
        role === 'user' || role === 'tool'
          ? content.map(part => ('text' in part ? part.text : 'toolCallId' in part && part.toolCallId))
          : [],
      )
      const isCall = said.at(-1) === 'find'
      if (prompt.at(-1)!.role === 'tool') await world.call('model', '')
      return {
        warnings: [],
        finishReason: { unified: isCall ? 'tool-calls' : 'stop', raw: undefined },
        content: [
          isCall
            ? { type: 'tool-call', toolCallId: 'call-1', toolName: 'find', input: '{"id":"o-1"}' }
            : {
                type: 'text',
                text: said.join(),
                ...(said.length === 1 && { providerMetadata: { openai: { itemId: 'item-1' } } }),
              },
        ],
        usage: {
          inputTokens: { total: 20, noCache: 20, cacheRead: 0, cacheWrite: 0 },
          outputTokens: { total: 10, text: 10, reasoning: 0 },
        },
      }
    },
  }),
})

export const bot = defineAgent({ type: 'bot', version: '1', model })
export const adviser = defineMachine({
  version: '1',
  defer: ['SAY'],
  machine: setup({
    actors: {
      think: modelActivity({
        model,
        tools: { find: tool({ inputSchema: z.object({ id: z.string() }) }) },
        skipRefusedMessages: true,
      }),
    },
    types: {
      events: {} as { type: 'SAY'; text: string },
      context: {} as { messages: ModelMessage[]; answer?: object },
    },
  }).createMachine({
    id: 'adviser',
    initial: 'idle',
    context: { messages: [] },
    states: {
      idle: {
        on: {
          SAY: {
            target: 'thinking',
            actions: assign({
              messages: ({ context, event }) => [...context.messages, { role: 'user', content: event.text }],
            }),
          },
        },
      },
      thought: {
        always: [
          { guard: ({ context }) => context.messages.at(-1)!.role === 'tool', target: 'thinking' },
          'idle',
        ],
      },
      thinking: {
        invoke: {
          src: 'think',
          input: ({ context: { messages } }) => ({ messages, activeTools: ['find'] }),
          onError: {
            target: 'idle',
            actions: assign({ answer: ({ event }) => ({ code: (event.error as { code: string }).code }) }),
          },
          onDone: {
            target: 'thought',
            actions: assign(
              ({
                context,
                event: {
                  output: { messages, toolCalls, text, isFinal, finishReason, usage },
                },
              }) => ({
                answer: { text, isFinal, finishReason, tokens: usage.totalTokens },
                messages: [
                  ...context.messages,
                  ...messages,
                  ...toolCalls.map(
                    ({ input, ...call }): ModelMessage => ({
                      role: 'tool',
                      content: [{ type: 'tool-result', ...call, output: { type: 'text', value: input.id } }],
                    }),
                  ),
                ],
              }),
            ),
          },
        },
      },
    },
  }),
})

/** The key under which an actor of this type is in that one of two shards. */
export const keyIn = (shard: number, type: string) =>
  `${Buffer.from(type).reduce((sum, byte) => sum + byte, shard + 1) % 2}`
export const LINES = 200
/**
 * In a cluster, two peers pass a ball until STOP, so it is on its way at any backup. At BURST each sends the other
 * its lines, and its shard sends more behind them.
 */
export const peer = defineMachine({
  version: '1',
  machine: setup({
    types: {
      input: 0,
      events: {} as { type: 'BALL' | 'LINE'; n: number } | { type: 'BURST' | 'STOP' },
      context: {} as Record<'shard' | 'ball' | 'lines' | 'wrong', number>,
    },
  }).createMachine({
    id: 'peer',
    initial: 'playing',
    context: ({ input: shard }) => ({ shard, ball: shard - 2, lines: 0, wrong: 0 }),
    on: {
      LINE: {
        actions: [
          assign(({ context: { lines, wrong }, event: { n } }) => ({
            lines: n,
            wrong: wrong + Number(n !== lines + 1),
          })),
          ({ event }) => world.onLine(event.n),
        ],
      },
      BURST: {
        actions: enqueueActions(({ context: { shard }, enqueue }) => {
          for (const n of upTo(LINES))
            enqueue.sendTo(ref('peer', keyIn(1 - shard, 'peer')), { type: 'LINE', n })
          for (const type of ['errand', 'clerk'])
            enqueue.sendTo(ref(type, keyIn(shard, type)), { type: 'GO' })
        }),
      },
    },
    states: {
      stopped: {},
      playing: {
        on: {
          STOP: 'stopped',
          BALL: {
            actions: enqueueActions(({ context: { shard, ball, wrong }, event: { n }, enqueue }) => {
              enqueue.assign({ ball: n, wrong: wrong + Number(n !== ball + 2) })
              enqueue.sendTo(ref('peer', keyIn(1 - shard, 'peer')), { type: 'BALL', n: n + 1 })
            }),
          },
        },
      },
    },
  }),
})

export const stock = defineStore({
  type: 'stock',
  version: '1',
  create: () => undefined,
  selectors: { items: ({ context }) => context.items },
  store: {
    context: { items: [] as unknown[] },
    on: { PUT: ({ items }, { item }: { item: unknown }) => ({ items: [...items, item] }) },
  },
})

export const ITEM = { at: new Date(5), sizes: new Map([['zoë', 7n]]) }
export const clerk = defineWorkflow({
  type: 'clerk',
  version: '1',
  types: { events: {} as { type: 'QUOTE' } | { type: 'GO' } },
  *run({ receive, reply }) {
    const first = yield* receive('QUOTE')
    yield* receive('GO')
    reply(first, 'first')
    reply(yield* receive('QUOTE'), 'second')
  },
})

export const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  // biome-ignore lint/correctness/useYield: this workflow ends at once
  *run(_, sku: string) {
    return `sent ${sku}`
  },
})
export const watch = defineWorkflow({
  type: 'watch',
  version: '1',
  types: { events: {} as { type: 'NEVER' } },
  *run({ receive }) {
    yield* receive('NEVER')
  },
})
/**
 * At GO, it sends the other shard a cancellation, a message, an ask, a call and a start. The reply to its first
 * call comes from there.
 */
export const errand = defineWorkflow({
  type: 'errand',
  version: '1',
  types: { events: {} as { type: 'GO' } },
  actors: {
    put: sends(stock),
    count: asks(stock, 'items'),
    quote: calls(clerk),
    ship: starts(parcel),
    guard: starts(watch),
  },
  *run({ put, count, quote, ship, guard, receive, all, race }, shard: number) {
    const to = (type: string) => ({ key: keyIn(1 - shard, type) })
    const price = () => quote({ ...to('clerk'), event: { type: 'QUOTE' } })
    return yield* all([
      price(),
      (function* () {
        yield* race({
          go: receive('GO'),
          never: guard({ ...to('watch'), input: undefined, cancel: 'request' }),
        })
        yield* put({ ...to('stock'), event: { type: 'PUT', item: ITEM } })
        return yield* all([
          count({ ...to('stock'), event: { type: 'PUT', item: 'asked' } }),
          price(),
          ship({ ...to('parcel'), input: 'tea' }),
        ])
      })(),
    ])
  },
})

export const optionsOf = ({ label, job }: typeof code.before, host: Host) => ({
  actors: [booking, minibar, label, job, bot, adviser, peer, stock, clerk, parcel, watch, errand],
  ...hostOptions(host),
})
