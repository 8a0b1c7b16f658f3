/** A program written against 2.0. Apart from its limits of time, which outlast the archive, it has default options. */
import { tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { setup } from 'xstate'
import { z } from 'zod'
import { defineAgent } from '#machines/agent/index.ts'
import {
  type ActivityArguments,
  activity,
  defineMachine,
  defineWorkflow,
  NonRetryableError,
  ref,
  saga,
  starts,
  step,
  undo,
} from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

const CENTURY_MS = 36_500 * 86_400_000

/** Stands for every service. A call is named by its actor's key and its purpose, as in `held refund`. */
export const world = { call: async (_name: string, _idempotencyKey: string): Promise<void> => {} }

const call = (name: string) =>
  step(name.split(' ')[1]!, ({ idempotencyKey }) => world.call(name, idempotencyKey))

const charge = activity(({ input, idempotencyKey }: ActivityArguments<string>) =>
  world.call(`${input} charge`, idempotencyKey),
)

export const payment = defineMachine({
  version: '1',
  rememberIdsMs: CENTURY_MS,
  machine: setup({
    types: {
      context: {} as { name: string; token: string },
      input: {} as string,
      events: {} as { type: 'ABORT' | 'CONFIRM' | 'SHIP' },
    },
    actors: { charge },
  }).createMachine({
    id: 'payment',
    context: ({ input }) => ({ name: input, token: crypto.randomUUID() }),
    initial: 'charging',
    states: {
      charging: {
        invoke: { src: 'charge', input: ({ context }) => context.name, onDone: 'paid' },
        on: { ABORT: 'closed' },
      },
      paid: { on: { CONFIRM: 'confirmed' } },
      confirmed: { on: { SHIP: 'closed' } },
      closed: { type: 'final' },
    },
  }),
})

/** What the order does depends on its key. */
export const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'GO' } },
  context: { token: '' },
  actors: { pay: starts(payment) },
  *run({ context, key, pay, race, receive, sendTo }) {
    if (key === 'halted') {
      context.token = crypto.randomUUID()
      let isBooked = false
      const booking = saga(function* () {
        yield* call('halted charge')
        yield* undo(() => call('halted refund'))
        isBooked = true
      })
      yield* race({ booking, other: receive('GO') })
      yield* receive('GO')
      return `${context.token} ${isBooked ? 'booked' : 'declined'}`
    }
    if (key === 'held')
      try {
        throw new Error('sold out')
      } finally {
        yield* call('held refund')
        yield* call('held mail')
      }
    if (key === 'draining') {
      yield* undo(() => call('draining refund'))
      yield* pay({ key, input: key })
    }
    if (key === 'paused')
      yield* step('payout', ({ idempotencyKey }) => world.call('paused payout', idempotencyKey), {
        retry: { initialMs: 10, maxMs: 100, pauseAfterMs: 2_000 },
      })
    if (key === 'hasty') sendTo(ref('payment', 'unconfirmed'), { type: 'SHIP' })
    return 'done'
  },
})

const remind = activity(({ idempotencyKey }) => world.call('ticket remind', idempotencyKey))
const tickets = setup({ actors: { remind } })

export const ticketBeforeEdit = defineMachine({
  version: '1',
  machine: tickets.createMachine({ id: 'ticket', initial: 'open', states: { open: {} } }),
})
export const ticket = defineMachine({
  version: '1',
  machine: tickets.createMachine({
    id: 'ticket',
    initial: 'open',
    states: { open: { invoke: { src: 'remind' } } },
  }),
})

/** It answers each message with a call of `refund`, whose id is that message. */
const model = new MockLanguageModelV4({
  async doGenerate({ prompt }) {
    const last = prompt.at(-1)!
    const toolCallId = /call-\d/.exec(JSON.stringify(last.content))![0]
    const isMessage = last.role === 'user'
    return {
      content: [
        isMessage
          ? { type: 'tool-call', toolCallId, toolName: 'refund', input: '{"order":"o-1"}' }
          : { type: 'text', text: 'I have tried.' },
      ],
      finishReason: { unified: isMessage ? 'tool-calls' : 'stop', raw: undefined },
      usage: {
        inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 1, text: 1, reasoning: 0 },
      },
      warnings: [],
    }
  },
})

const refund = tool({
  inputSchema: z.object({ order: z.string() }),
  async execute(_, { toolCallId }) {
    await world.call('chat refund', toolCallId).catch(cause => {
      throw new NonRetryableError('the reply was lost', { cause })
    })
    return 'paid'
  },
})

export const support = defineAgent({ type: 'support', version: '1', model, stream: false, tools: { refund } })

export const optionsOf = (host: Host) => ({ actors: [order, payment, ticket, support], ...hostOptions(host) })
