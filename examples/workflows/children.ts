/**
 * Starts child workflows: each parcel has its own states and history.
 */
import { activity, defineWorkflow } from 'perdure'
import { HOUR, runIfMain } from './run.ts'

const pack = activity(async ({ input }: { input: string }) => `box of ${input}`)
const handOver = activity(async ({ input }: { input: string }) => ({ tracking: `track ${input}` }))

export const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  actors: { pack, handOver },
  *run({ pack, handOver, sleep }, item: string) {
    const box = yield* pack(item)
    yield* sleep(3_600_000) // the carrier comes once an hour
    const { tracking } = yield* handOver(box)
    return tracking
  },
})

export const delivery = defineWorkflow({
  type: 'delivery',
  version: '1',
  actors: { parcel },
  *run({ parcel, all }, items: readonly string[]) {
    return yield* all(items.map(item => parcel(item)))
  },
})

await runIfMain(import.meta.url, { actors: [delivery, parcel] }, async runtime => {
  const actor = runtime.actor(delivery, 'd-1')
  await actor.start(['tea', 'salt'])
  await runtime.advance(HOUR)
  return await actor.output()
})
