/** Compensates its steps when one fails or the trip is canceled. Failed compensations are listed for a person. */
import { activity, workflow } from 'perdure'
import { HOUR, runIfMain } from './run.js'

type Part = 'flight' | 'hotel' | 'car'
const book = activity(async ({ input }: { input: Part }) => `${input} booked`, {
  retry: { attempts: 3 },
  onStop: 'wait', // or its compensation could overtake it
})
const cancel = activity(async ({ input }: { input: Part }) => `${input} cancelled`, {
  retry: { attempts: 5 },
})

export const trip = workflow({
  type: 'trip',
  version: '1',
  actors: { book, cancel },
  context: { stuck: [] as Part[] },
  *run({ book, cancel, shield, context }, parts: readonly Part[]) {
    const toUndo: Part[] = []
    let why: string
    try {
      for (const part of parts) {
        toUndo.unshift(part) // before the step, since a failed booking may have taken effect
        yield* book(part)
      }
      toUndo.length = 0
      return { status: 'booked' as const }
    } catch (error) {
      why = (error as Error).message
    } finally {
      yield* shield(function* () {
        for (const part of toUndo)
          try {
            yield* cancel(part)
          } catch {
            context.stuck.push(part)
          }
      })
    }
    return { status: 'cancelled' as const, why, stuck: context.stuck }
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
