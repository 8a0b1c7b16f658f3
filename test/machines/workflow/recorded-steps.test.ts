import assert from 'node:assert/strict'
import { test } from 'node:test'
import { begin, cart, checkout, definitions } from '#test/released/formats/workflows.ts'
import { assertReplays, deadLetters, engineFixture, releasedFixture } from '#test/support/engine-fixture.ts'

const DAY = 86_400_000

test('workflows of format 4 in a race, a finally block and a cancellation verify, and end by the present rules', async () => {
  await using runtime = await releasedFixture('workflows-format-4.tar.gz', definitions, 120_000)
  assert.equal(assertReplays(runtime), 19)
  for (const key of ['racing', 'child'])
    await runtime.actor(checkout, key).send({ type: 'CANCEL' }, { id: 'later' })
  await runtime.actor(cart, 'racing').send({ type: 'CANCEL' }, { id: 'later' })
  await runtime.advance(DAY / 2)
  await runtime.crash()
  await runtime.advance(2 * DAY)

  // 'escaped' had left its finally block, and was sleeping before its charge.
  assert.deepEqual(
    runtime
      .calls<string>('act')
      .map(({ input }) => input)
      .sort(),
    [
      'cart: release',
      'cart: release',
      'child: release',
      'child: unlock',
      'escaped: release',
      'in-finally: release',
      'in-finally: unlock',
      'racing: release',
      'racing: unlock',
    ],
  )
  for (const key of ['racing', 'child', 'in-finally', 'escaped'])
    assert.equal(await runtime.actor(checkout, key).output(), 'cancelled')
  // The event that the losing `all` had matched is received later, unless the release had dropped it already.
  assert.equal((await runtime.actor(cart, 'racing').output()).left, 7)
  assert.equal((await runtime.actor(cart, 'in-finally').output()).left, undefined)
  assert.deepEqual(deadLetters(runtime), [])
  assertReplays(runtime)
})

test('the workflows that the archive has cancelled end without a charge when they begin in the present format', async () => {
  await using runtime = await engineFixture(definitions)
  await begin(runtime)
  await runtime.advance(2 * DAY)
  assert.deepEqual(
    runtime
      .calls<string>('act')
      .map(({ input }) => input)
      .sort(),
    ['cart: release', 'escaped: release', 'escaped: unlock', 'in-finally: release', 'in-finally: unlock'],
  )
  assert.equal((await runtime.actor(cart, 'in-finally').output()).left, 7)
})
