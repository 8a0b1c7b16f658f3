/** A workflow whose steps are lists outside of its `run`, so that all its variants have the same text. */
import { activity, defineWorkflow, type Runtime } from '#runtime/index.ts'

type StepName = 'charge' | 'mail'

/** It takes the steps `before`, waits for `SHIPPED`, and takes the steps `after`. */
export function parcelWith(before: readonly StepName[], after: readonly StepName[] = []) {
  const calls: StepName[] = []
  let begun = 0
  const parcel = defineWorkflow({
    type: 'parcel',
    version: '1',
    types: { events: {} as { type: 'SHIPPED' } },
    actors: {
      charge: activity(async () => void calls.push('charge')),
      mail: activity(async () => void calls.push('mail')),
    },
    *run(steps) {
      begun++
      steps.log.warn('a parcel has begun')
      for (const name of before) yield* steps[name]()
      // Without a timer, the deploy pass would replay each run a second time to look for an added timeout.
      yield* steps.receive('SHIPPED', { timeoutMs: '3650d' })
      for (const name of after) yield* steps[name]()
      return steps.key
    },
  })
  return { parcel, calls, begun: () => begun }
}

type Parcel = ReturnType<typeof parcelWith>['parcel']

export async function startParcels(runtime: Runtime, parcel: Parcel, keys: readonly string[]): Promise<void> {
  for (const key of keys) await runtime.actor(parcel, key).start(undefined, { until: '#SHIPPED' })
}

/** Lets the parcels finish, and returns their outputs. */
export function shipped(runtime: Runtime, parcel: Parcel, keys: readonly string[]): Promise<unknown[]> {
  return Promise.all(
    keys.map(async key => {
      await runtime.actor(parcel, key).send({ type: 'SHIPPED' })
      return runtime.actor(parcel, key).output()
    }),
  )
}
