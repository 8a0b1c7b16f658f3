/** The calls to the payment gateway. */
import { type ActivityArguments, activity, NonRetryableError } from 'perdure'

export const charge = activity(
  async ({ input: cents, idempotencyKey }: ActivityArguments<number>) => {
    // Replace these lines with a request to your gateway, and pass it the key.
    console.log(`Charging ${cents} cents with the key ${idempotencyKey}`)
    if (process.env.GATEWAY === 'down') throw new Error('the gateway is down')
    if (cents > 100_000) throw new NonRetryableError('the card was declined')
    return { receipt: `paid ${cents} cents` }
  },
)
