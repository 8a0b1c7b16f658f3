/**
 * A workflow that goes from stop to stop: charges beside each other, a race that cuts one off, events that come early, and
 * actors that it starts, waits for and leaves.
 */
import { activity, starts, workflow } from '../../../runtime/index.js'
import type { World } from '../world.js'
import type { excursionDefinition } from './excursion.js'
import type { ChargeInput, Receipt } from './job.js'

export interface TourInput {
  id: string
  stops: number[]
}

export interface TourContext {
  receipts: Receipt[]
  failures: number
  /** Ids of the greetings it was given, in order. */
  heard: string[]
  /** Of the excursions that it waited for to their end: key, and what they gave. */
  excursions: { key: string; receipt: string }[]
}

export type TourEvent = { type: 'HELLO'; id: string }

const CANCEL = ['wait', 'request', 'abandon'] as const

export function tourDefinition(
  world: World,
  excursion: ReturnType<typeof excursionDefinition>,
  snapshotEvery: number,
  impureBody: boolean,
) {
  const begun = new Set<string>()
  const charge = activity<Receipt, ChargeInput>(call => world.charge(call), {
    retry: { attempts: 1_000, initialMs: 10, maxMs: 1_000, nonRetryable: ['Declined'] },
    attemptMs: 2_000,
  })
  return workflow({
    type: 'tour',
    version: '1',
    snapshotEvery,
    actors: { charge, excursion: starts(excursion) },
    types: { events: {} as TourEvent, context: {} as TourContext },
    context: { receipts: [], failures: 0, heard: [], excursions: [] },
    *run({ charge, excursion, allSettled, race, receive, sleep, context }, { id, stops }: TourInput) {
      if (impureBody && begun.has(id)) yield* sleep(1)
      begun.add(id)
      function* listen(timeoutMs: number) {
        const greeting = yield* receive('HELLO', { timeoutMs })
        if (greeting !== undefined) context.heard.push(greeting.id)
        return greeting !== undefined
      }
      for (const [at, amount] of stops.entries()) {
        const pay = (what: string) => charge({ job: id, what: `${what} at ${at}`, amount })
        const [dinner, bed] = yield* allSettled([pay('dinner'), pay('bed'), listen(amount * 20)])
        for (const one of [dinner, bed])
          if (one.status === 'fulfilled') context.receipts.push(one.value)
          else context.failures++
        // Given up half-way now and then: what it did outside counts, its result does not.
        try {
          yield* race({ souvenir: pay('souvenir'), late: sleep(Math.floor(Math.random() * 300)) })
        } catch {
          context.failures++
        }
        const key = `${id}-${at}`
        const input = { id: key, amount, ms: Math.floor(Math.random() * 300) }
        const cancel = CANCEL[amount % CANCEL.length]!
        try {
          const seen = yield* race({ whole: excursion({ key, input, cancel }), late: sleep(amount * 100) })
          if (seen.first === 'whole') context.excursions.push({ key, receipt: seen.value })
        } catch {
          context.failures++
        }
      }
      while (yield* listen(0));
      return context.receipts.length
    },
  })
}
