/**
 * Waits until a date that can be changed while it waits.
 */
import { defineWorkflow } from 'perdure'
import { DAY, runIfMain } from './run.ts'

export const reminder = defineWorkflow({
  type: 'reminder',
  version: '1',
  types: { events: {} as { type: 'MOVE'; to: Date }, context: {} as { at?: Date } },
  *run({ receive, context }, first: Date) {
    for (let at = first; ;) {
      context.at = at
      const moved = yield* receive('MOVE', { until: at })
      if (moved === undefined) return new Date()
      at = moved.to
    }
  },
})

await runIfMain(import.meta.url, { actors: [reminder] }, async runtime => {
  const actor = runtime.actor(reminder, 'r-1')
  await actor.start(new Date('2026-01-02'))
  await actor.send({ type: 'MOVE', to: new Date('2026-01-05') })
  await runtime.advance(4 * DAY)
  return await actor.output()
})
