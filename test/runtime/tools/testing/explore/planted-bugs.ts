/** The shop's shipment, which here also charges for the postage, and with a bug if one is asked for. */
import assert from 'node:assert/strict'
import { type ActivityArguments, activity, defineWorkflow } from '#runtime/index.ts'
import type { Exploration } from '#runtime/tools/testing/index.ts'

export type Bug = 'charge without its key' | 'missing compensation' | 'overtaking compensation'

export function shipping(bug?: Bug): Exploration {
  const charges = new Set<unknown>()
  const parcels = new Set<string>()
  const persistent = { retry: { attempts: Number.POSITIVE_INFINITY } }
  const actors = {
    charge: activity(
      async ({ idempotencyKey }) => void charges.add(bug === 'charge without its key' ? {} : idempotencyKey),
      { onStop: 'wait' },
    ),
    book: activity(
      async ({ input }: ActivityArguments<string>) => `TRACK-${parcels.add(input).size}`,
      bug === 'overtaking compensation' ? {} : { onStop: 'wait' },
    ),
    refund: activity(async () => charges.clear(), persistent),
    recall: activity(async ({ input }: ActivityArguments<string>) => parcels.delete(input), persistent),
  }
  const shipment = defineWorkflow({
    type: 'shipment',
    version: '1',
    types: { events: {} as { type: 'DELIVERED' } },
    actors,
    *run({ charge, book, refund, recall, receive, shield, log }, { address }: { address: string }) {
      let isDelivered = false
      try {
        yield* charge()
        const tracking = yield* book(address)
        while (!(yield* receive('DELIVERED', { timeoutMs: '7d' })))
          log.warn({ tracking }, 'the parcel is late')
        isDelivered = true
        return { tracking }
      } finally {
        if (!isDelivered)
          yield* shield(function* () {
            yield* recall(address)
            if (bug !== 'missing compensation') yield* refund()
          })
      }
    },
  })
  return {
    actors: [shipment],
    async scenario(runtime) {
      const handle = runtime.actor(shipment, 'o-1')
      await handle.start({ address: '1 High Street' }, { until: '#DELIVERED' })
      await handle.send({ type: 'DELIVERED' })
    },
    async check(runtime) {
      const isDelivered = (await runtime.actor(shipment, 'o-1').getSnapshot())?.status === 'done'
      assert.ok(charges.size <= 1, 'the customer was charged twice')
      if (isDelivered) return assert.deepEqual([charges.size, parcels.size], [1, 1])
      assert.ok(charges.size === 0, 'the postage was never refunded')
      assert.ok(parcels.size === 0, 'the parcel was never recalled')
    },
  }
}
