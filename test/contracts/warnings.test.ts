/** Mistakes that would lose money or strand an actor get a warning with the remedy, and correct programs get none. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setup } from 'xstate'
import { activity, defineMachine, defineWorkflow, saga, sleep, starts, step, undo } from '#runtime/index.js'
import { createTestRuntime } from '#runtime/tools/testing/index.js'
import { Deploys, orderWith } from '#test/support/edited-code.js'

function warningsWith(text: string) {
  const found: Record<string, string>[] = []
  const warn = (fields: object, message: string) => void (message.includes(text) && found.push({ ...fields }))
  return { found, logger: { warn, error() {} } }
}

test('a renamed machine that leaves active actors behind', async t => {
  const site = new Deploys(t)
  await site.deploy(orderWith())
  await site.send('o')
  await site.deploy(orderWith({ options: { type: 'purchase' } }))
  assert.match(site.logged.splice(0).join(), /set 'type' to its old id/)
  await site.deploy(orderWith())
  await site.actor('o').terminate('no longer needed')
  await site.deploy(orderWith({ options: { type: 'purchase' } }))
  assert.deepEqual(site.logged, [])
})

test("a callback with an earlier attempt's token, while the call still waits", async () => {
  const tokens: string[] = []
  const sign = activity(
    async ({ token, attempt, elsewhere }) => {
      tokens.push(token)
      if (attempt === 1) throw new Error('socket hang up')
      return elsewhere()
    },
    { attemptMs: '3d' },
  )
  const contract = defineWorkflow({
    type: 'contract',
    version: '1',
    actors: { sign },
    *run({ sign }) {
      return yield* sign()
    },
  })
  const { found, logger } = warningsWith('earlier attempt')
  await using runtime = await createTestRuntime({ actors: [contract], logger })
  await runtime.actor(contract, 'c').start()
  await runtime.advance('1h')
  const callBack = (token = tokens[0]!) => runtime.attempt(token).complete('signed')
  await assert.rejects(callBack(), { code: 'NotFound' })
  await callBack(found[0]!.token)
  assert.equal(await runtime.actor(contract, 'c').output(), 'signed')
  await assert.rejects(callBack(), { code: 'NotFound' })
  assert.equal(found.length, 1)
})

for (const hasCancelEvent of [false, true])
  test(`a refund that overtakes the charge of a started machine ${hasCancelEvent ? 'is prevented by' : 'without'} a cancelEvent`, async () => {
    const charge = activity(async ({ elsewhere }) => elsewhere(), { attemptMs: '1h' })
    const machine = setup({ actors: { charge } }).createMachine({
      id: 'payment',
      invoke: { id: 'charge', src: 'charge' },
      on: { CANCEL: {} },
    })
    const payment = defineMachine({
      version: '1',
      machine,
      ...(hasCancelEvent && { cancelEvent: { type: 'CANCEL' } }),
    })
    let refunds = 0
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { pay: starts(payment) },
      *run({ key, race, pay }) {
        const paid = saga(function* () {
          yield* undo(() => step('refund', () => refunds++))
          yield* pay({ key })
        })
        yield* race({ late: sleep('10s'), paid })
      },
    })
    const { found, logger } = warningsWith('cancelEvent')
    await using runtime = await createTestRuntime({ actors: [order, payment], logger })
    await runtime.actor(order, 'o').start()
    await runtime.advance('20s')
    assert.deepEqual(
      [refunds, found.map(({ actor, call }) => `${actor} ${call}`)],
      hasCancelEvent ? [0, []] : [1, ['payment/o charge']],
    )
  })
