/** How programs of 2.0 name its other new options and types. This file only has to compile. */

import { chatResponse } from '#machines/agent/index.ts'
import { type ActivityArguments, activity, createRuntime, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { order, support } from './actors.ts'

const pay = activity(({ input }: ActivityArguments<string>) => input, {
  lookup: ({ input, idempotencyKey }) => (idempotencyKey === undefined ? 'noEffect' : { result: input }),
})
const poll = activity(() => true, { inDoubt: 'ignore', retry: { pauseAfterMs: Number.POSITIVE_INFINITY } })

const bill = defineWorkflow({
  type: 'bill',
  version: '1',
  actors: { pay, poll },
  retainMs: '30d',
  reserveKeyMs: '365d',
  *run({ key, pay }, _: { at: number }) {
    return yield* pay(key)
  },
})

export async function serve(path: string, request: Request): Promise<Response> {
  const runtime = await createRuntime({ actors: [bill, support], path, authorize: () => true })
  await runtime.schedule('daily', { cron: '@daily', start: bill, input: {}, missed: 'all' })
  await runtime.actor(bill, `format ${runtime.format}`).reset({ toSeq: 1, reason: 'again', rerun: true })
  return chatResponse(runtime.actor(support, 'c'), request, { publicTools: ['refund'], sendReasoning: true })
}

export async function rehearse(): Promise<[number, string[]]> {
  await using runtime = await createTestRuntime({ actors: [order] })
  await runtime.crash({ downMs: '3d' })
  return [runtime.now(), (await runtime.problems()).map(({ kind }) => kind)]
}
