/**
 * A workflow that loops over stops. It has parallel charges, a race that cancels a charge, events that arrive early,
 * and linked actors that it waits for or cancels.
 */
import { activity, defineWorkflow, starts } from '#runtime/index.ts'
import type { Outside } from '../outside.ts'
import type { excursionDefinition } from './excursion.ts'
import type { ChargeInput, Receipt } from './job.ts'

export interface TourInput {
  id: string
  stops: number[]
}

export interface TourContext {
  receipts: Receipt[]
  failures: number
  /** Ids of the HELLO events that it received, in order. */
  heard: string[]
  /** The key and output of each excursion that it awaited to the end. */
  excursions: { key: string; receipt: string }[]
}

export type TourEvent = { type: 'HELLO'; id: string }

const CANCEL = ['wait', 'request', 'abandon'] as const

export function tourDefinition(
  outside: Outside,
  excursion: ReturnType<typeof excursionDefinition>,
  snapshotEvery: number,
  impureBody: boolean,
) {
  const begun = new Set<string>()
  const charge = activity<Receipt, ChargeInput>(call => outside.charge(call), {
    retry: { attempts: 1_000, initialMs: 10, maxMs: 1_000, nonRetryable: ['Declined'] },
    attemptMs: 2_000,
  })
  return defineWorkflow({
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
        // The charge sometimes loses the race: its external effect stays, but its result is dropped.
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
