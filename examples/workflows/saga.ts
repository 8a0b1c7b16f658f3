/** Compensates its steps when one fails or the trip is canceled. A compensation that fails for good is listed in Problems. */
import { defineWorkflow, NonRetryableError, saga, step, undo } from 'perdure'
import { runIfMain } from './run.ts'

type Part = 'flight' | 'hotel' | 'car'

async function book(part: Part): Promise<void> {
  if (part === 'car') throw new NonRetryableError('no car is available')
  console.log(`${part} booked`)
}

async function cancel(part: Part): Promise<void> {
  console.log(`${part} canceled, if it was booked`)
}

export const trip = defineWorkflow({
  type: 'trip',
  version: '1',
  *run(_, parts: readonly Part[]) {
    yield* saga(function* () {
      for (const part of parts) {
        // Before its step, which may take effect and still fail or be canceled.
        yield* undo(() => step('cancel', () => cancel(part), { input: part }))
        yield* step('book', () => book(part), { input: part })
      }
    })
    return 'booked'
  },
})

await runIfMain(import.meta.url, { actors: [trip] }, async runtime => {
  const actor = runtime.actor(trip, 't-1')
  await actor.start(['flight', 'hotel', 'car'])
  return await actor.output().catch((error: Error) => (error.cause as Error).message)
})
