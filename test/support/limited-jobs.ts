/** Jobs whose calls hang until their runtime stops, and the same jobs after a deploy that changes their limits. */
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { type ActivityOptions, activity, defineWorkflow } from '#runtime/index.ts'

export const JOBS = Array.from({ length: 20 }, (_, index) => `j-${index}`)

export function jobsWith(options: ActivityOptions, { hang = false } = {}) {
  const seen = { begun: [] as string[], running: 0, most: 0 }
  const build = activity<void, string>(async ({ input, signal }) => {
    seen.begun.push(input)
    seen.most = Math.max(seen.most, ++seen.running)
    await (hang ? once(signal, 'abort') : delay(10))
    seen.running--
    signal.throwIfAborted()
  }, options)
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    actors: { build },
    *run({ build, key }) {
      yield* build(key)
    },
  })
  return { job, seen }
}
