/**
 * Compensates completed steps when a later one fails. Failed compensations are reported to a person.
 */
import { activity, workflow } from 'perdure'
import { HOUR, runIfMain } from './run.js'

type Part = 'flight' | 'hotel' | 'car'
const book = activity(async ({ input }: { input: Part }) => `${input} booked`, { retry: { attempts: 3 } })
const cancel = activity(async ({ input }: { input: Part }) => `${input} cancelled`, {
  retry: { attempts: 5 },
})

export const trip = workflow({
  type: 'trip',
  version: '1',
  actors: { book, cancel },
  *run({ book, cancel }, parts: readonly Part[]) {
    const booked: Part[] = []
    try {
      for (const part of parts) {
        booked.unshift(part) // before the step, since a failed booking may have taken effect
        yield* book(part)
      }
      return { status: 'booked' as const }
    } catch (error) {
      const stuck: Part[] = []
      for (const part of booked)
        try {
          yield* cancel(part)
        } catch {
          stuck.push(part)
        }
      return { status: 'cancelled' as const, why: (error as Error).message, stuck }
    }
  },
})

// In this run the last booking fails.
const activities = {
  book: async ({ input }: { input: Part }) => {
    if (input === 'car') throw new Error('no car is available')
  },
}

await runIfMain(import.meta.url, { actors: [trip], activities }, async runtime => {
  const actor = runtime.actor(trip, 't-1')
  await actor.start(['flight', 'hotel', 'car'])
  await runtime.advance(HOUR)
  return await actor.output()
})
