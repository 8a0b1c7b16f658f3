/**
 * A workflow that pays in the obvious way which its input names, and must keep the money only if its trip is booked.
 */
import { type AnyDefinition, defineWorkflow, type Step, saga, step, undo } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'

export const TRIPS = [
  'undo after its charge',
  'refund in finally',
  'loser of a race',
  'loser of a race during its charge',
] as const
export type Trip = (typeof TRIPS)[number]

export function tripWorkflow(outside: Outside): AnyDefinition {
  return defineWorkflow({
    type: 'trip',
    version: '1',
    types: { events: {} as { type: 'FULL' | 'CONFIRMED' } },
    *run({ begin, key, race, receive }, trip: Trip) {
      const call = (name: string): Step<string> =>
        step(name, attempt => outside.call(`${key}.${name}`, attempt.idempotencyKey, { signal: NEVER }), {
          retry: { maxMs: 100 },
        })
      let isPaid = false
      function* book(): Step<void> {
        yield* call('charge')
        yield* undo(() => call('refund'))
        isPaid = true
        yield* receive('CONFIRMED')
      }
      if (trip === 'undo after its charge') return yield* saga(book)
      if (trip === 'loser of a race') {
        yield* race({ booked: book(), full: receive('FULL') })
        return void (yield* begin(call('apology')))
      }
      if (trip === 'loser of a race during its charge') {
        yield* race({ booked: saga(book), full: receive('FULL') })
        return void (yield* call(isPaid ? 'ticket' : 'apology'))
      }
      try {
        yield* call('charge')
      } finally {
        yield* call('refund')
      }
      yield* receive('CONFIRMED')
    },
  })
}

/** The gateway goes on with a request although its step is stopped. */
const NEVER = new AbortController().signal
