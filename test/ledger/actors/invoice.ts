/** An invoice is overdue as soon as it exists, so only a payment that was stored before its start is in time. */

import { assign, setup } from 'xstate'
import { activity, NonRetryableError } from '#runtime/index.ts'

/** The keys of the invoices whose booking fails. */
export const unbookable = new Set<string>()

interface Steps {
  readonly key: string
  receive(type: 'NOTE', options: object): Iterable<never, unknown>
  book(key: string): Iterable<never, unknown>
}

export const invoiceParts = {
  actors: {
    book: activity(async ({ input }: { input: string }) => {
      if (unbookable.has(input)) throw new NonRetryableError('the books are closed')
    }),
  },
  *run(steps: unknown): Generator<never, number> {
    const { key, receive, book } = steps as Steps
    const until = new Date(Date.now() + 1)
    let payments = 0
    while (yield* receive('NOTE', { until })) payments++
    yield* book(key)
    return payments
  },
}

/** An invoice as a machine. Its input is a deadline that has passed, and each payment sets its negative delay anew. */
export const billMachine = setup({
  types: { context: {} as { payBy: number; payments: number }, input: 0 as number },
  // Every other bill clamps its delay, which must make no difference.
  delays: {
    deadline: ({ context: { payBy } }) =>
      payBy % 2 === 0 ? payBy - Date.now() : Math.max(0, payBy - Date.now()),
  },
}).createMachine({
  id: 'bill',
  context: ({ input }) => ({ payBy: input, payments: 0 }),
  initial: 'open',
  states: {
    open: {
      on: {
        NOTE: {
          target: 'open',
          reenter: true,
          actions: assign({ payments: ({ context }) => context.payments + 1 }),
        },
      },
      after: { deadline: 'closed' },
    },
    closed: { type: 'final' },
  },
  output: ({ context }) => context.payments,
})
