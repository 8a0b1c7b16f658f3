/**
 * Runs a step for each item of a list, ten at once. Failures are collected and do not stop the others.
 */
import { activity, defineWorkflow, NonRetryableError } from 'perdure'
import { runIfMain } from './run.ts'

const send = activity(async ({ input }: { input: string }) => {
  if (!input.includes('@')) throw new NonRetryableError(`no address: ${input}`)
})

export const newsletter = defineWorkflow({
  type: 'newsletter',
  version: '1',
  actors: { send },
  *run({ send, allSettled }, addresses: readonly string[]) {
    const sent = yield* allSettled(
      addresses.map(address => send(address)),
      { concurrency: 10 },
    )
    return { failed: addresses.filter((_, index) => sent[index]?.status === 'rejected') }
  },
})

await runIfMain(import.meta.url, { actors: [newsletter] }, async runtime => {
  const actor = runtime.actor(newsletter, 'may')
  await actor.start(['ann@example.com', 'bob', 'eve@example.com'])
  return await actor.output()
})
