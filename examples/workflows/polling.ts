/**
 * Polls until there is an answer, with growing intervals, and gives up after an hour.
 */
import { activity, defineWorkflow } from 'perdure'
import { HOUR, runIfMain } from './run.ts'

// A request that only reads is safe to repeat and to stop, so it needs no operator.
const check = activity(async ({ input }: { input: string }) => ({ isReady: input === 'ready' }), {
  harmless: true,
})

export const report = defineWorkflow({
  type: 'report',
  version: '1',
  actors: { check },
  *run({ check, sleep, race }, id: string) {
    function* untilReady() {
      for (let waitMs = 1_000; ; waitMs = Math.min(waitMs * 2, 60_000)) {
        const { isReady } = yield* check(id)
        if (isReady) return
        yield* sleep(waitMs)
      }
    }
    const { first } = yield* race({ ready: untilReady(), late: sleep(3_600_000) })
    return first
  },
})

await runIfMain(import.meta.url, { actors: [report] }, async runtime => {
  const actor = runtime.actor(report, 'r-1')
  await actor.start('never ready')
  await runtime.advance(HOUR)
  return await actor.output()
})
