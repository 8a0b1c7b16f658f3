/**
 * Chooses the next step by an earlier result.
 */
import { type ActivityArguments, activity, defineWorkflow } from 'perdure'
import { HOUR, runIfMain } from './run.ts'

const assess = activity(async ({ input }: { input: { damage: string } }) => ({
  amount: input.damage.length * 100,
}))
const pay = activity(async ({ input, idempotencyKey }: ActivityArguments<number>) => {
  console.log(`${idempotencyKey}: paying ${input}`) // a bank pays once for each key
  return { paid: input }
})

export const claim = defineWorkflow({
  type: 'claim',
  version: '1',
  actors: { assess, pay },
  types: { events: {} as { type: 'REVIEWED'; accepted: boolean } },
  *run({ assess, pay, receive }, { damage }: { damage: string }) {
    const { amount } = yield* assess({ damage })
    if (amount > 1_000) {
      const { accepted } = yield* receive('REVIEWED')
      if (!accepted) return { paid: 0 }
    }
    return yield* pay(amount)
  },
})

await runIfMain(import.meta.url, { actors: [claim] }, async runtime => {
  const actor = runtime.actor(claim, 'c-1')
  await actor.start({ damage: 'total write-off' })
  await runtime.advance(HOUR)
  await actor.send({ type: 'REVIEWED', accepted: true })
  return await actor.output()
})
