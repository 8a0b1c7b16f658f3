/** Insurance claims, whose attributes are whatever a test gives them, for the tests of list screens. */
import { assign, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'

export interface Claim {
  readonly customer: string
  readonly reviewers?: readonly string[]
  readonly amount?: number
  readonly score?: number | boolean | string
}

export const claim = defineMachine({
  version: '1',
  machine: setup({
    types: {
      input: {} as Claim,
      context: {} as Claim,
      events: {} as { type: 'NEXT' | 'PAY' } | { type: 'EDIT'; to: Claim },
    },
  }).createMachine({
    id: 'claim',
    context: ({ input }) => input,
    initial: 'review',
    on: {
      EDIT: { actions: assign(({ event }) => ({ amount: undefined, score: undefined, ...event.to })) },
      PAY: '.paid',
    },
    states: {
      review: {
        tags: 'open',
        initial: 'first',
        states: { first: { on: { NEXT: 'second' } }, second: { on: { NEXT: '#claim.escalated' } } },
      },
      escalated: { tags: 'late', on: { NEXT: 'review' } },
      paid: { type: 'final' },
    },
  }),
  selectors: {
    times: ({ context }, _now, factor: bigint) => BigInt(context.amount ?? 0) * factor,
    owner: ({ context }) => context.customer,
    broken: ({ context }): string => {
      throw new Error(`the amount is ${context.amount}`)
    },
  },
  attributes: ({ context: { customer, reviewers, amount, score } }) => ({
    customer,
    reviewers,
    amount,
    score,
  }),
})
