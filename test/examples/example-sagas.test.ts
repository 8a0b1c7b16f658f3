/** Runs `explore` over each example that compensates. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { purchase, shipment } from '#examples/workflows/linked.ts'
import { trip } from '#examples/workflows/saga.ts'
import { explore } from '#runtime/tools/testing/index.ts'

const logger = { warn() {}, error() {} }

test('a trip is booked as a whole, or not at all', async () => {
  const sizes = new Set<number>()
  await explore(() => {
    const booked = new Set<unknown>()
    return {
      actors: [trip],
      logger,
      activities: {
        book: async ({ input }) => void booked.add(input),
        cancel: async ({ input }) => void booked.delete(input),
      },
      async scenario(runtime) {
        await runtime.actor(trip, 't').start(['flight', 'hotel'])
        await runtime.actor(trip, 't').output()
      },
      check(_, { error }) {
        sizes.add(booked.size)
        assert.deepEqual([...booked], error ? [] : ['flight', 'hotel'])
      },
    }
  })
  assert.deepEqual(sizes, new Set([0, 2]))
})

test('the lorry of a purchase that is called off turns back, or else the purchase fails for that', async () => {
  await explore(() => {
    let isOnItsWay = false
    return {
      actors: [purchase, shipment],
      logger,
      activities: {
        async bookLorry() {
          isOnItsWay = true
        },
        async sendBack() {
          isOnItsWay = false
        },
      },
      async scenario(runtime) {
        const actor = runtime.actor(purchase, 'p')
        await actor.start({ to: 'Ulm' })
        await runtime.advance('1h')
        await actor.send({ type: 'CANCEL' })
        await actor.output()
      },
      async check(runtime) {
        const { error } = (await runtime.actor(purchase, 'p').getSnapshot())!
        assert.equal(isOnItsWay, Object(error).code === 'CompensationFailed')
      },
    }
  })
})
