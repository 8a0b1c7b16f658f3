/**
 * A program written against 0.7: a `sends` that has arrived, one that is a dead letter, messages, an ask and a
 * call that are queued behind a bug, a run with debts, random values in a workflow and a machine, and an agent
 * whose answers nobody has read.
 */
import { convertArrayToReadableStream, MockLanguageModelV4 } from 'ai/test'
import { assign, createMachine } from 'xstate'
import { defineAgent } from '#machines/agent/index.ts'
import { asks, calls, defineMachine, defineStore, defineWorkflow, sends, step, undo } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

/** More than a suspended actor has room for. */
export const LINES = 280
export const world = {
  hasBug: false,
  call: async (_name: string, key: string) => key,
  answer: async (prompt: string) => `re: ${prompt}`,
}
const call = (name: string, input: string) =>
  step(name, ({ idempotencyKey }) => world.call(`${input} ${name}`, idempotencyKey), { input })
const typo = () => {
  if (world.hasBug) throw new TypeError('a typo')
}

export const wallet = defineStore({
  type: 'wallet',
  version: '1',
  create: () => undefined,
  onBug: 'wait',
  selectors: { credits: ({ context }) => context.credits },
  store: {
    context: { credits: [] as number[] },
    on: {
      CREDIT: ({ credits }, { cents }: { cents: number }) => {
        if (cents === 0) typo()
        return { credits: [...credits, cents] }
      },
      READ: context => context,
    },
  },
})

export const desk = defineWorkflow({
  type: 'desk',
  version: '1',
  types: { events: {} as { type: 'LINE' } | { type: 'COUNT' } },
  *run({ receive, reply }) {
    for (let lines = 0; ; lines++) {
      const event = yield* receive(['LINE', 'COUNT'])
      typo()
      if (event.type === 'COUNT') return reply(event, lines)
    }
  },
})

export const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  types: { events: {} as { type: 'LABEL'; text: string } },
  *run({ receive }) {
    return (yield* receive('LABEL')).text
  },
})

export const sale = defineWorkflow({
  type: 'sale',
  version: '1',
  types: { events: {} as { type: 'CLOSE' } },
  actors: { credit: sends(wallet), label: sends<{ type: 'LABEL'; text: string }>('parcel') },
  *run({ credit, label, receive }) {
    yield* credit({ key: 'ann', event: { type: 'CREDIT', cents: 900 } })
    yield* label({ key: 'unborn', event: { type: 'LABEL', text: 'fragile' } })
    yield* undo(() => credit({ key: 'ann', event: { type: 'CREDIT', cents: -900 } }))
    yield* receive('CLOSE')
  },
})

export const payday = defineWorkflow({
  type: 'payday',
  version: '1',
  actors: { credit: sends(wallet), askWallet: asks(wallet, 'credits') },
  *run({ credit, askWallet }) {
    for (let cents = 0; cents < LINES; cents++) yield* credit({ key: 'bo', event: { type: 'CREDIT', cents } })
    return yield* askWallet({ key: 'bo', event: { type: 'READ' } })
  },
})

export const census = defineWorkflow({
  type: 'census',
  version: '1',
  actors: { tell: sends(desk), callDesk: calls(desk) },
  *run({ tell, callDesk }) {
    for (let line = 0; line < LINES; line++) yield* tell({ key: 'd', event: { type: 'LINE' } })
    return yield* callDesk({ key: 'd', event: { type: 'COUNT' } })
  },
})

const draw = () => [Math.random(), crypto.randomUUID(), Date.now()].join(' ')
export const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  types: { events: {} as { type: 'NOTE' } },
  *run({ key }) {
    const drawn = draw()
    yield* undo(() => call('refund', key))
    yield* step('print', () => world.call(`${key} drawn`, drawn))
    yield* call('transfer', key)
    yield* call('receipt', key)
    return drawn
  },
})

export const raffle = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'raffle',
    context: { drawn: '' },
    on: { DRAW: { actions: assign({ drawn: draw }) } },
  }),
})

export const bot = defineAgent({
  type: 'bot',
  version: '1',
  emitAnswers: true,
  model: new MockLanguageModelV4({
    async doStream({ prompt }) {
      const [part] = prompt.at(-1)!.content as { text: string }[]
      return {
        stream: convertArrayToReadableStream([
          { type: 'text-start', id: 't' },
          { type: 'text-delta', id: 't', delta: await world.answer(part!.text) },
          { type: 'text-end', id: 't' },
          {
            type: 'finish',
            finishReason: { unified: 'stop', raw: undefined },
            usage: {
              inputTokens: { total: 20, noCache: 20, cacheRead: 0, cacheWrite: 0 },
              outputTokens: { total: 10, text: 10, reasoning: 0 },
            },
          },
        ]),
      }
    },
  }),
})

export const optionsOf = (host: Host) => ({
  actors: [wallet, desk, parcel, sale, payday, census, payout, raffle, bot],
  ...hostOptions(host),
})
