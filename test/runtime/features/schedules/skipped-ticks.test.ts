import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#runtime/index.ts'
import { getJson, runtimeFor } from '#test/support/retry-fixture.ts'

const billing = defineWorkflow({
  type: 'billing',
  version: '1',
  *run({ sleep }, _: { at: number }) {
    yield* sleep('100d')
  },
})

test('a schedule that keeps skipping is a problem until it starts an actor or is paused', async t => {
  const runtime = runtimeFor(t, [billing])
  const problems = async () => (await getJson(runtime, '/problems')).problems
  const nightly = await runtime.schedule('nightly', {
    cron: '7 3 * * *',
    start: billing,
    missed: 'last',
    input: {},
  })
  await runtime.advance('3d')
  assert.deepEqual(await problems(), [])
  await runtime.advance('2d')
  await runtime.crash()
  const [{ activity, example }] = await problems()
  assert.equal(activity, '(ticks)')
  const [, key] = /'nightly' has skipped 4 ticks in a row, because 'billing\/(.*)' has/.exec(
    example.error.message,
  )!
  await runtime.actor(billing, key!).terminate('it is stuck')
  await runtime.advance('1d')
  assert.deepEqual(await problems(), [])
  await runtime.advance('3d')
  assert.equal((await problems()).length, 1)
  await nightly.pause('for a repair')
  assert.deepEqual(await problems(), [])
})
