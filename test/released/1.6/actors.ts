/** A program written against 1.6, which uses each feature of format 12. */
import { tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { setup } from 'xstate'
import { z } from 'zod'
import { defineAgent } from '#machines/agent/index.ts'
import { type ActivityArguments, activity, defineMachine, defineWorkflow, step } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const DAY = 86_400_000
/** The dates are far ahead, so that no timer is due when a later release opens the archive. */
export const WRONG_DATE = Date.parse('2090-01-01T00:00:00Z')
export const CORRECT_DATE = WRONG_DATE + 22 * DAY
export const IDLE_MS = 36_500 * DAY

export const world = { charge: async (_key: string) => {}, refund: async () => 'refunded' }

const charge = activity(({ idempotencyKey }: ActivityArguments<number>) => world.charge(idempotencyKey))

export const invoice = defineWorkflow({
  type: 'invoice',
  version: '1',
  emitChanges: true,
  actors: { charge },
  *run({ charge }, cents: number) {
    yield* step('sign in', () => 'session', { input: 'a password', keepInput: false })
    yield* step('render', () => 'rendered', { input: 'x'.repeat(5_000) })
    yield* charge(cents)
    return 'paid'
  },
})

const machine = setup({
  types: { context: {} as { renewsAt: number; remindsAt: number } },
  delays: {
    unset: () => Number.NaN,
    untilRenewal: ({ context }) => context.renewsAt - Date.now(),
    untilReminder: ({ context }) => context.remindsAt - Date.now(),
  },
}).createMachine({
  id: 'subscription',
  context: { renewsAt: WRONG_DATE, remindsAt: WRONG_DATE - DAY },
  initial: 'choosing',
  states: {
    choosing: { always: 'active', after: { unset: 'renewed' } },
    active: { after: { untilRenewal: 'renewed', untilReminder: { actions: () => {} } } },
    renewed: { type: 'final' },
  },
})

export const subscriptionV1 = defineMachine({ machine, version: '1' })

/** The upgrade moves the renewal, and has a note about the reminder, which it keeps. */
export const subscription = defineMachine({
  machine,
  version: '2',
  previous: [subscriptionV1],
  migrate: () => ({
    context: { renewsAt: CORRECT_DATE, remindsAt: CORRECT_DATE - DAY },
    reschedule: ['untilRenewal'],
  }),
})

type Delay = number | (() => number)
const untilCorrectDate = () => CORRECT_DATE - Date.now()

const trialWith = (delays: { reminder: Delay; end: Delay }) =>
  setup({ delays }).createMachine({
    id: 'trial',
    initial: 'running',
    states: {
      running: { after: { reminder: { actions: () => {} }, end: 'ended' } },
      ended: { type: 'final' },
    },
  })

export const trialV1 = defineMachine({
  machine: trialWith({ reminder: IDLE_MS, end: () => WRONG_DATE - Date.now() }),
  version: '1',
})

/** A fixed delay has become a date, and fires at that date. A computed delay has become fixed, and keeps its time. */
export const trial = defineMachine({
  machine: trialWith({ reminder: untilCorrectDate, end: DAY }),
  version: '2',
  previous: [trialV1],
  migrate: () => ({ context: {} }),
})

/** Calls the tool `refund` if the last message is "Refund it", and otherwise repeats the last message as JSON. */
const model = new MockLanguageModelV4({
  async doGenerate({ prompt }) {
    const last = JSON.stringify(prompt.at(-1)?.content)
    const isCall = last.includes('Refund it')
    return {
      content: [
        isCall
          ? { type: 'tool-call', toolCallId: 'refund', toolName: 'refund', input: '{}' }
          : { type: 'text', text: last },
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

const settings = {
  type: 'support',
  model,
  stream: false,
  tools: { refund: tool({ inputSchema: z.object({}), replay: 'never', execute: () => world.refund() }) },
}

export const supportV1 = defineAgent({ ...settings, version: '1' })
export const support = defineAgent({ ...settings, version: '2', previous: [supportV1], idleMs: IDLE_MS })

export const firstOptionsOf = (host: Host) => ({
  actors: [invoice, subscriptionV1, trialV1, supportV1],
  ...hostOptions(host),
})

export const optionsOf = (host: Host) => ({
  actors: [invoice, subscription, trial, support],
  ...hostOptions(host),
})
