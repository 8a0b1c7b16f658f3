import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow, step } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'

test('a child that is named in activities is warned of before it can run, and only then', async () => {
  const pay = defineWorkflow({
    type: 'pay',
    version: '1',
    *run() {
      yield* step('charge', () => {})
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { pay },
    *run({ pay }) {
      yield* pay(undefined)
    },
  })
  const logger = listeningLogger()
  const runtime = await createTestRuntime({ actors: [order], logger, activities: { pay: async () => {} } })
  const atStart = [...logger.logged]
  await runtime.stop()
  assert.match(atStart.join('\n'), /^activities.pay does not replace the actor 'pay', which runs for real.*$/)
  assert.deepEqual(logger.logged, atStart)
})
