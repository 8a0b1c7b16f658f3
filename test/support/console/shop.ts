/** The actors that the console's tests look at: orders with a gateway that can fail, their shipments, and an agent for refunds. */
import { tool } from 'ai'
import { assign, setup } from 'xstate'
import { z } from 'zod'
import { callsTools, modelAt, type Script, says } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { activity, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { NEVER_MS } from '../timeouts.ts'

const Purchase = z.object({ customer: z.string().min(1), total: z.number().positive() })
type Purchase = z.output<typeof Purchase>

/** Orders above this total wait in `review`. */
const REVIEWED_ABOVE = 500

/** The model asks for a refund of 80, which needs approval, and then confirms it. */
export const refundScript: Script = ({ messages }) =>
  messages.at(-1)?.role === 'tool'
    ? says('I have refunded 80 for order o-1.')
    : callsTools(['refund', { id: messages.at(-1)?.content === 'Secret' ? '[redacted]' : 'o-1', amount: 80 }])

const newsletter = defineWorkflow({
  type: 'newsletter',
  version: '1',
  actors: { mail: activity(async () => 'sent', { queue: 'mail' }) },
  types: { emitted: {} as { type: 'WRITTEN' } },
  *run({ mail, emit }, _: { at?: number }) {
    emit({ type: 'WRITTEN' })
    yield* mail(undefined)
  },
})

const refundsOf = (modelUrl: string) =>
  defineAgent({
    type: 'refunds',
    version: '1',
    model: modelAt(modelUrl),
    instructions: 'You help customers of a small shop.',
    tools: {
      refund: tool({
        description: 'Gives money back',
        inputSchema: z.object({ id: z.string(), amount: z.number() }),
        execute: async ({ amount }) => `refunded ${amount}`,
      }),
    },
    toolApproval: { refund: () => 'user-approval' },
  })

function shipmentOf(check: (address: string) => void) {
  const book = activity(
    async ({ input }: { input: { address: string } }) => {
      check(input.address)
      return { tracking: 'T-4711' }
    },
    { retry: { attempts: 1 } },
  )
  return defineWorkflow({
    type: 'shipment',
    version: '1',
    actors: { book },
    types: { events: {} as { type: 'DELIVERED' } },
    *run({ book, receive }, { address }: { address: string }) {
      const { tracking } = yield* book({ address })
      yield* receive(['DELIVERED'], { timeoutMs: 24 * NEVER_MS })
      return { tracking }
    },
  })
}

export type Shop = ReturnType<typeof shopOf>

export function shopOf(modelUrl: string) {
  /** What charging a customer, or booking a shipment to an address, throws. */
  const failures = new Map<string, Error>()
  const check = (name: string) => {
    if (failures.has(name)) throw failures.get(name)
  }
  const charge = activity(
    async ({ input }: { input: Purchase }) => {
      check(input.customer)
      return { receipt: `r-${input.total}` }
    },
    { retry: { attempts: 20, initialMs: NEVER_MS, maxMs: NEVER_MS } },
  )
  const shipment = shipmentOf(check)
  const refunds = refundsOf(modelUrl)
  const machine = setup({
    types: {
      input: {} as Purchase,
      context: {} as Purchase & { receipt?: string; reviewer?: string },
      events: {} as
        | { type: 'APPROVE'; by: string }
        | { type: 'REJECT' }
        | { type: 'SHIP' }
        | { type: 'CANCEL' },
    },
    actors: { charge },
  }).createMachine({
    id: 'order',
    context: ({ input }) => input,
    initial: 'placed',
    states: {
      placed: {
        always: [
          { guard: ({ context }) => context.total > REVIEWED_ABOVE, target: 'review' },
          { target: 'charging' },
        ],
      },
      review: {
        tags: 'needs-person',
        on: {
          APPROVE: { target: 'charging', actions: assign({ reviewer: ({ event }) => event.by }) },
          REJECT: 'canceled',
        },
        after: { [24 * NEVER_MS]: 'canceled' },
      },
      charging: {
        invoke: {
          src: 'charge',
          input: ({ context }) => context,
          onDone: { target: 'paid', actions: assign({ receipt: ({ event }) => event.output.receipt }) },
          onError: 'canceled',
        },
        on: { CANCEL: 'canceled' },
      },
      paid: { on: { SHIP: 'shipped', CANCEL: 'canceled' } },
      shipped: { type: 'final' },
      canceled: { type: 'final' },
    },
  })
  const order = defineMachine({
    machine,
    cancelEvent: { type: 'REJECT' },
    version: '1',
    input: Purchase,
    events: { APPROVE: z.object({ by: z.string().min(1) }) },
    attributes: ({ context }) => ({ customer: context.customer, total: context.total }),
  })
  return { order, shipment, refunds, newsletter, failures }
}
