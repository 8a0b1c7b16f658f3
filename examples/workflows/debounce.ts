/**
 * Saves a document once its edits have paused for a minute, and at the latest ten minutes after the first. An edit that comes during the save
 * is the first of the next run, and one that comes after the end starts the actor again.
 */
import { activity, defineWorkflow } from 'perdure'
import { DAY, runIfMain } from './run.ts'

const save = activity(async ({ input }: { input: string }) => console.log(`saved: ${input}`))

export const draft = defineWorkflow({
  type: 'draft',
  version: '1',
  reopen: 'ended',
  actors: { save },
  types: { events: {} as { type: 'EDIT'; text: string } },
  *run({ save, receive, continueAsNew }, unsaved: { text?: string }) {
    let text = unsaved.text ?? (yield* receive('EDIT')).text
    const latest = Date.now() + 600_000
    for (;;) {
      const edit = yield* receive('EDIT', { until: new Date(Math.min(Date.now() + 60_000, latest)) })
      if (edit === undefined) break
      text = edit.text
    }
    yield* save(text)
    // No event can arrive between this look into the mailbox and the end.
    const next = yield* receive('EDIT', { timeoutMs: 0 })
    return next === undefined ? text : yield* continueAsNew({ text: next.text })
  },
})

await runIfMain(import.meta.url, { actors: [draft] }, async runtime => {
  const actor = runtime.actor(draft, 'd-1')
  for (const text of ['H', 'Hel', 'Hello']) await actor.send({ type: 'EDIT', text }, { start: {} })
  await runtime.advance(DAY)
  return await actor.output()
})
