import assert from 'node:assert/strict'
import { test } from 'node:test'
import { whyUnhandled } from '#runtime/tools/cli/input/known-names.ts'
import { orderWith } from '#test/support/edited-code.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

test('an unhandled event is blamed on a guard only in a state that has a transition for it', async () => {
  const order = orderWith({ on: { SHIP: { guard: () => false, target: 'paid' } } })
  await using rt = await engineFixture([order])
  const why = () => whyUnhandled(rt.engine.api, 'order/o', 'SHIP')
  await rt.actor(order, 'o').start(undefined)
  assert.match(await why(), /a guard has refused SHIP/)
  await rt.actor(order, 'o').send({ type: 'PAY' })
  assert.match(await why(), /no transition for SHIP \(states that have one: open\)/)
})
