/**
 * Starts another workflow with its own key. Other clients can reach the shipment by its key, and it is cancelled together
 * with the order.
 */
import { activity, defineWorkflow, saga, starts, undo } from 'perdure'
import { HOUR, runIfMain } from './run.ts'

const bookLorry = activity(async ({ input }: { input: string }) => `lorry to ${input}`)
const sendBack = activity(
  async ({ input }: { input: string }) => void console.log(`the lorry of ${input} turns back`),
)

export const shipment = defineWorkflow({
  type: 'shipment',
  version: '1',
  actors: { bookLorry, sendBack },
  types: { events: {} as { type: 'DELIVERED' } },
  *run({ bookLorry, sendBack, receive, key }, { to }: { to: string }) {
    return yield* saga(function* () {
      yield* undo(() => sendBack(key))
      const lorry = yield* bookLorry(to)
      yield* receive('DELIVERED')
      return lorry
    })
  },
})

export const purchase = defineWorkflow({
  type: 'purchase',
  version: '1',
  actors: { ship: starts(shipment) },
  types: { events: {} as { type: 'CANCEL' } },
  *run({ ship, race, receive, key }, { to }: { to: string }) {
    const { first } = yield* race({
      delivered: ship({ key: `${key}-1`, input: { to } }),
      cancelled: receive('CANCEL'),
    })
    return first
  },
})

await runIfMain(import.meta.url, { actors: [purchase, shipment] }, async runtime => {
  const actor = runtime.actor(purchase, 'p-1')
  await actor.start({ to: 'Ulm' })
  await runtime.advance(HOUR)
  await actor.send({ type: 'CANCEL' })
  await runtime.advance(HOUR)
  return await actor.output()
})
