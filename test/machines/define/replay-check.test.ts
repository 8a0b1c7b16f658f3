import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

test('the test runtime finds a value that is not replayed, before any call gets it', async () => {
  let drawn = 0
  const order = defineWorkflow({
    type: 'order',
    types: { events: {} as { type: 'GO' } },
    actors: { reserve: activity(async () => {}) },
    *run({ reserve, receive }, waits: boolean) {
      if (waits) yield* receive('GO')
      yield* reserve(drawn++)
    },
  })
  await using runtime = await createTestRuntime({ actors: [order], logger: { warn() {}, error() {} } })
  await assert.rejects(runtime.actor(order, 'a').start(false), /not replayed/)
  await assert.rejects(runtime.actor(order, 'b').ask({ type: 'GO' }, { start: true }), /not replayed/)
  assert.deepEqual(runtime.calls('reserve'), [])
})
