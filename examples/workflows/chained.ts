/**
 * Passes the result of each step to the next one, and shows the progress to clients.
 */
import { activity, defineWorkflow } from 'perdure'
import { runIfMain } from './run.ts'

const extract = activity(async ({ input }: { input: string }) => input.split(','))
const transform = activity(async ({ input }: { input: readonly string[] }) =>
  input.map(row => row.trim().toUpperCase()),
)
const load = activity(async ({ input }: { input: readonly string[] }) => input.length)

export const pipeline = defineWorkflow({
  type: 'pipeline',
  version: '1',
  actors: { extract, transform, load },
  types: { context: {} as { done: string[] } },
  context: { done: [] },
  *run({ extract, transform, load, context }, source: string) {
    const rows = yield* extract(source)
    context.done.push('extract')
    const clean = yield* transform(rows)
    context.done.push('transform')
    const count = yield* load(clean)
    context.done.push('load')
    return count
  },
})

await runIfMain(import.meta.url, { actors: [pipeline] }, async runtime => {
  const actor = runtime.actor(pipeline, 'import-1')
  await actor.start('a, b, c')
  return await actor.output()
})
