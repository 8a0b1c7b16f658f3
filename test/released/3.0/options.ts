/** How programs of 3.0 name its other new options and types. This file only has to compile. */

import {
  activity,
  createRuntime,
  defineWorkflow,
  type Grant,
  type GroupCount,
  type Page,
  type Time,
} from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { claim } from './actors.ts'

const quote = activity(() => 1, { harmless: true, attemptMs: Temporal.Duration.from('PT1M') })

const offer = defineWorkflow({
  type: 'offer',
  version: '1',
  actors: { quote },
  unhandled: 'default',
  *run({ quote, sleep }, until: Time) {
    yield* sleep(until)
    return yield* quote()
  },
})

const grant: Grant = { caller: 'ann', where: { reviewers: 'ann' }, shows: ['state', 'attributes.due'] }

export async function serve(
  servers: string,
  cursor: string | null,
): Promise<[Page<{ key: string }>, readonly GroupCount[]]> {
  const runtime = await createRuntime({
    actors: [claim, offer],
    acceptEphemeral: true,
    authorize: () => grant,
    cluster: { servers, create: true, checkpointHistory: false },
    limits: { attributeValuesMax: 64 },
  })
  return [
    await runtime.page(claim, { state: ['checking', 'review'], cursor, limit: 20 }),
    await runtime.count(claim, { status: ['active', 'done'], groupBy: 'attributes.reviewers' }),
  ]
}

export async function rehearse(now: Temporal.Instant): Promise<void> {
  await using runtime = await createTestRuntime({ actors: [offer], now })
  await runtime.advance(now.add({ hours: 1 }))
}
