/** Runs the machine of "Start children and call other actors". */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { importPage, type PageMachine } from '#test/support/import-page.ts'

const { packing, delivery, points, fulfillment } =
  await importPage<Record<'packing' | 'delivery' | 'points' | 'fulfillment', PageMachine>>(
    'docs/guides/children.md',
  )

test('a machine waits for its child and for an independent actor, and then sends to a store', async () => {
  await using runtime = await createTestRuntime({
    actors: [fulfillment, delivery, points],
    logger: { warn() {}, error() {} },
  })
  const keys = ['delivered', 'lost', 'canceled']
  for (const key of keys) {
    await runtime.actor(fulfillment, key).start({ customer: 'ann' })
    await runtime.actor(fulfillment, key).child(packing, 'packing').send({ type: 'PACKED' })
    await runtime.actor(delivery, key).waitFor('underway')
  }
  await runtime.crash()
  await runtime.actor(delivery, 'delivered').send({ type: 'SCANNED' })
  await runtime.actor(delivery, 'lost').terminate('the carrier has lost it')
  await runtime.actor(fulfillment, 'canceled').terminate('the customer asked')
  await runtime.advance(0)
  assert.equal((await runtime.actor(fulfillment, 'delivered').getSnapshot())?.value, 'closed')
  assert.equal((await runtime.actor(fulfillment, 'lost').getSnapshot())?.value, 'lost')
  assert.equal((await runtime.actor(delivery, 'canceled').getSnapshot())?.status, 'stopped')
  assert.deepEqual((await runtime.actor(points, 'ann').getSnapshot())?.context, { total: 1 })
})
