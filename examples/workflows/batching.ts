/**
 * Collects comments into one mail: 50 of them, or as many as come within an hour of the first. `continueAsNew` keeps those that come
 * while the mail is sent.
 */
import { activity, defineWorkflow } from 'perdure'
import { DAY, runIfMain } from './run.ts'

const mail = activity(async ({ input }: { input: string[] }) => console.log(`mail: ${input.join(', ')}`))

export const digest = defineWorkflow({
  type: 'digest',
  version: '1',
  actors: { mail },
  types: { events: {} as { type: 'COMMENT'; text: string } },
  *run({ mail, receive, continueAsNew }) {
    const texts = [(yield* receive('COMMENT')).text]
    const until = new Date(Date.now() + 3_600_000)
    while (texts.length < 50) {
      const comment = yield* receive('COMMENT', { until })
      if (comment === undefined) break
      texts.push(comment.text)
    }
    yield* mail(texts)
    return yield* continueAsNew(undefined)
  },
})

await runIfMain(import.meta.url, { actors: [digest] }, async runtime => {
  const actor = runtime.actor(digest, 'ann')
  for (const text of ['first', 'second']) await actor.send({ type: 'COMMENT', text }, { start: undefined })
  await runtime.advance(DAY)
  return (await actor.getSnapshot())?.value
})
