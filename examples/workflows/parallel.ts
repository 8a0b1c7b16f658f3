/**
 * Runs several steps at once and picks the best result.
 */
import { activity, defineWorkflow } from 'perdure'
import { runIfMain } from './run.ts'

const quote = activity(
  async ({ input }: { input: { carrier: string; grams: number } }) => ({
    carrier: input.carrier,
    price: input.grams * input.carrier.length,
  }),
  { harmless: true },
)

export const cheapestCarrier = defineWorkflow({
  type: 'cheapest-carrier',
  version: '1',
  actors: { quote },
  *run({ quote, all }, grams: number) {
    const quotes = yield* all(['dhl', 'ups', 'fedex'].map(carrier => quote({ carrier, grams })))
    return quotes.reduce((best, quote) => (quote.price < best.price ? quote : best))
  },
})

await runIfMain(import.meta.url, { actors: [cheapestCarrier] }, async runtime => {
  const actor = runtime.actor(cheapestCarrier, 'parcel-1')
  await actor.start(10)
  return await actor.output()
})
