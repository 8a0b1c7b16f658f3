/** An invoice is overdue as soon as it exists, so only a payment that was stored before its start is in time. */
import { activity, NonRetryableError } from 'perdure'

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
