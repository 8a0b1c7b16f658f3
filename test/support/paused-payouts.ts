/** A workflow whose call is paused after its first attempt, on the real clock too. */
import { type Client, defineWorkflow, step } from '#runtime/index.ts'
import { until } from './until.ts'

export const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  *run(_, name: string) {
    const transfer = ({ idempotencyKey: _ }: { idempotencyKey: string }): { receipt: string } => {
      throw Object.assign(new Error('the bank responded with 500'), { name: 'BankError' })
    }
    return (yield* step(name, transfer, { retry: { initialMs: 5, pauseAfterMs: 1 } })).receipt
  },
})

export async function pausedPayout(client: Client, key: string, name = 'transfer') {
  const actor = client.actor(payout, key)
  await actor.start(name)
  await until(async () => (await actor.pending()).find(({ state }) => state === 'paused'))
  return actor
}
