/** A program written against 1.5: a subscription whose error class has a name that no build can change. */
import { type ActivityArguments, activity, defineWorkflow, NonRetryableError } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const world = { charge: async (_subscription: string, _key: string) => {} }

/** The identifier differs from the name, as it does in a minified build. */
export class Declined extends NonRetryableError {
  static override name = 'CardDeclined'
}

const charge = activity(({ input, idempotencyKey }: ActivityArguments<string>) =>
  world.charge(input, idempotencyKey),
)

export const subscription = defineWorkflow({
  type: 'subscription',
  version: '1',
  types: { events: {} as { type: 'CARD_REMOVED' } },
  actors: { charge },
  *run({ charge, receive, continueAsNew, key }, { month }: { month: number }) {
    if (month === 1) yield* continueAsNew({ month: 2 })
    try {
      yield* charge(key)
      return `month ${month}: paid`
    } catch (error) {
      yield* receive('CARD_REMOVED')
      if (error instanceof Declined) return `month ${month}: ${error.name}`
      throw error
    }
  },
})

export const optionsOf = (host: Host) => ({ actors: [subscription], ...hostOptions(host) })
