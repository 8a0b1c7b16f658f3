/** An owner whose activities never end: `detaching-owner.ts PATH`. Prints a line once both run. */
import { fileURLToPath } from 'node:url'
import { type ActivityArguments, activity, createRuntime, defineWorkflow } from '#runtime/index.ts'
import { testLimits } from './timeouts.ts'

/**
 * Runs one activity, which has `once` if its input is `'once'`, `onStop: 'wait'` if it is `'awaited'`, and no
 * options if it is `'slow'`.
 */
export function jobOf(run: (call: ActivityArguments<string>) => Promise<unknown>) {
  return defineWorkflow({
    type: 'job',
    version: '1',
    actors: {
      work: activity(run, { attemptMs: '1d' }),
      workOnce: activity(run, { attemptMs: '1d', once: true }),
      workToEnd: activity(run, { attemptMs: '1d', onStop: 'wait' }),
      workSlowly: activity(run),
    },
    *run({ work, workOnce, workToEnd, workSlowly }, input: string) {
      if (input === 'slow') return yield* workSlowly(input)
      if (input === 'awaited') return yield* workToEnd(input)
      return yield* input === 'once' ? workOnce(input) : work(input)
    },
  })
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  let running = 0
  const job = jobOf(() => {
    if (++running === 2) console.log('running')
    return new Promise(() => {})
  })
  const runtime = await createRuntime({
    actors: [job],
    path: process.argv[2]!,
    ifHeld: 'take',
    limits: testLimits,
  })
  for (const key of ['once', 'plain']) await runtime.actor(job, key).start(key)
}
