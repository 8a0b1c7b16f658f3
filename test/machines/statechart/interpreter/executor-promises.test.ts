import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { assign, fromPromise } from 'xstate'
import { z } from 'zod'
import { Deploys, orderWith } from '#test/support/edited-code.ts'

async function chargedBy(t: TestContext, charge: () => Promise<unknown>): Promise<Deploys> {
  const site = new Deploys(t)
  const invoke = {
    src: fromPromise(charge),
    onDone: { actions: assign({ total: ({ event }) => event.output.data }) },
    onError: { actions: assign({ problem: ({ event }) => event.error.issues[0].code }) },
  }
  await site.deploy(orderWith({ states: { charging: { invoke } } }))
  await site.send('o', 'PAY')
  return site
}

test('the advice for an unstorable result of a plain promise says that a retry doubles its work', async t => {
  const site = await chargedBy(t, async () => ({ data: 1, config: { adapter() {} } }))
  assert.match(site.suspension('order/o'), /no idempotency key, so a retry does its work a second time/)
  const { problems } = await site.runtime.engine.service.api.problems({})
  assert.match(problems[0]?.message ?? '', /succeeded.*a retry does its work a second time/)
})

test('neither time, a crash nor a deploy repeats a plain promise whose result was not stored', async t => {
  const charge = t.mock.fn(async () => new Response())
  const site = await chargedBy(t, charge)
  await site.runtime.crash()
  await site.runtime.advance('30d')
  assert.match(site.suspension('order/o'), /succeeded but could not be stored/)
  const invoke = { src: fromPromise(charge), onDone: 'paid' }
  await site.deploy(orderWith({ states: { charging: { invoke } } }))
  assert.equal((await site.state('o')).value, 'paid')
  assert.equal(charge.mock.callCount(), 1)
})

test("onError gets a validator's issues", async t => {
  const site = await chargedBy(t, async () => z.string().parse(1))
  assert.equal((await site.state('o')).context.problem, 'invalid_type')
})
