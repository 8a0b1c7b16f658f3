/**
 * Waits for a person's decision, with a reminder after a day and a deadline of three days.
 */
import { activity, defineWorkflow } from 'perdure'
import { DAY, runIfMain } from './run.ts'

const notify = activity(async ({ input }: { input: { who: string; text: string } }) => {
  console.log(`${input.who}: ${input.text}`)
})

export const approval = defineWorkflow({
  type: 'approval',
  version: '1',
  actors: { notify },
  types: { events: {} as { type: 'APPROVE'; by: string } | { type: 'REJECT'; by: string; reason: string } },
  *run({ notify, receive }, { who, what }: { who: string; what: string }) {
    yield* notify({ who, text: `please decide: ${what}` })
    const decisions = ['APPROVE', 'REJECT'] as const
    let decision = yield* receive(decisions, { timeoutMs: 86_400_000 })
    if (decision === undefined) {
      yield* notify({ who, text: `two days left: ${what}` })
      decision = yield* receive(decisions, { timeoutMs: 2 * 86_400_000 })
    }
    return decision ?? { type: 'EXPIRED' as const }
  },
})

await runIfMain(import.meta.url, { actors: [approval] }, async runtime => {
  const actor = runtime.actor(approval, 'a-1')
  await actor.start({ who: 'ann', what: 'a new chair' })
  await runtime.advance(2 * DAY)
  await actor.send({ type: 'APPROVE', by: 'ann' })
  return await actor.output()
})
