/** Prices from three exchanges at once, technical analysis, a model's risk rating, and an order only if the risk is below 0.7. */
import { Output } from 'ai'
import { type ActivityArguments, activity, createRuntime, defineWorkflow } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { EXCHANGES, type Order, PaperBroker } from './paper-broker.ts'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example
using broker = new PaperBroker(path)

const mean = (values: readonly number[]): number => values.reduce((sum, value) => sum + value) / values.length

const trade = defineWorkflow({
  type: 'trade',
  version: '1',
  types: { emitted: {} as { type: 'progress' | 'finished'; text: string } },
  actors: {
    prices: activity(
      async ({ input }: { input: { symbol: string; exchange: string } }) =>
        broker.prices(input.symbol, input.exchange),
      { harmless: true },
    ),
    assess: defineAgent({
      type: 'risk',
      version: '1',
      model,
      instructions: 'You are the risk manager. Rate the risk of this purchase from 0 to 1.',
      output: Output.object({ schema: z.object({ risk: z.number().min(0).max(1) }) }),
    }),
    buy: activity(
      async ({ input, idempotencyKey }: ActivityArguments<Order>) => broker.buy(input, idempotencyKey),
      { retry: { nonRetryable: ['InsufficientFunds'] } },
    ),
  },
  *run({ prices, assess, buy, all, emit }, { symbol, shares }: { symbol: string; shares: number }) {
    const finish = (text: string) => emit({ type: 'finished', text })
    try {
      const series = yield* all(EXCHANGES.map(exchange => prices({ symbol, exchange })))
      const price = Math.min(...series.map(closes => closes.at(-1)!))
      const average = mean(series.flat())
      const volatility = (
        Math.sqrt(mean(series.flat().map(close => (close - average) ** 2))) / average
      ).toFixed(3)
      emit({ type: 'progress', text: `best price ${price}, volatility ${volatility}` })
      if (price <= average) return finish('skipped: no upward trend')
      const { output } = yield* assess({
        prompt: `${shares} ${symbol} at ${price}, volatility ${volatility}`,
      })
      if (output.risk >= 0.7) return finish(`skipped: risk ${output.risk}`)
      yield* buy({ symbol, shares, price })
      finish(`bought ${shares}`)
    } catch (error) {
      finish(`failed: ${(error as Error).message}`)
    }
  },
})

await using runtime = await createRuntime({ actors: [trade], path })
for (const [symbol, shares] of [
  ['ACME', 10],
  ['MOON', 10],
  ['ACME', 500],
] as const) {
  const actor = runtime.actor(trade, `${symbol}-${shares}`)
  await actor.start({ symbol, shares })
  for await (const { event } of actor.events({ after: '0' })) {
    console.log(`${actor.id} ${event.text}`)
    if (event.type === 'finished') break
  }
}
console.log(`Cash: ${broker.cash()}`)
