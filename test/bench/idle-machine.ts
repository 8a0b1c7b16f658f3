/**
 * A typical idle actor: an order that waits for payment, with one state, a distant timer and a small context. NUDGE
 * increments a counter.
 */
import { assign, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { attributesOf, type BenchOrder } from './order-machine.ts'

const waitMs = 90 * 24 * 3600_000

const machine = setup({
  types: {
    input: {} as BenchOrder,
    context: {} as BenchOrder & { readonly nudges: number },
    events: {} as { readonly type: 'NUDGE' },
  },
  delays: { wait: waitMs },
}).createMachine({
  id: 'idle',
  context: ({ input }) => ({ ...input, nudges: 0 }),
  initial: 'awaitingPayment',
  states: {
    awaitingPayment: {
      on: { NUDGE: { actions: assign({ nudges: ({ context }) => context.nudges + 1 }) } },
      after: { wait: 'expired' },
    },
    expired: { type: 'final' },
  },
})

export const idle = defineMachine({
  machine,
  version: '1',
  attributes: ({ context }) => attributesOf(context),
})
