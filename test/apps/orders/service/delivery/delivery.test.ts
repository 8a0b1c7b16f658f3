/** A purchase's verdict comes from the reply to its check. An order that cannot take the check must still keep it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { actors, order } from '#apps/orders/service/definitions.ts'
import { deliver } from '#apps/orders/service/delivery/delivery.ts'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import { activity, type Client, defineMachine, NonRetryableError } from '#runtime/index.ts'
import { noon } from '../../actors/order-life.ts'
import { bought, openShop } from '../../actors/shop-fixture.ts'

function purchase(amount = 40) {
  const body = { orderId: 'o', customer: 'ann', ts: noon, amount, items: [{ sku: 'a', price: amount }] }
  return readMessage(Buffer.from(JSON.stringify(body)), noon)
}

async function outcomesOfChecks(client: Client): Promise<string[]> {
  const outcomes = []
  for await (const { command, outcome } of client.actor(order, 'o').history())
    if (command.commandId === 'purchase') outcomes.push(outcome)
  return outcomes
}

test('a new purchase gets its verdict without a read, and a repeat gets the current state', async t => {
  await using shop = await openShop()
  const handle = Object.getPrototypeOf(shop.runtime.actor(order, 'o'))
  const reads = [t.mock.method(handle, 'waitFor'), t.mock.method(handle, 'getSnapshot')]
  const first = await deliver(shop.runtime, purchase(), { waitsForVerdict: true })
  assert.ok(first.status === 202 && first.scored?.context.verdict)
  assert.deepEqual(
    reads.map(({ mock }) => mock.callCount()),
    [0, 0],
  )

  await shop.runtime.advance('1m')
  const repeat = await deliver(shop.runtime, purchase(), { waitsForVerdict: true })
  assert.ok(repeat.status === 202)
  assert.deepEqual([first.scored.context.charges.length, repeat.scored?.context.charges.length], [0, 1])
  assert.equal((await deliver(shop.runtime, purchase(41))).status, 409)
})

test('an embedded service reads the verdict without an ask, and still refuses another purchase', async t => {
  await using shop = await openShop()
  const ask = t.mock.method(Object.getPrototypeOf(shop.runtime.actor(order, 'o')), 'ask')
  const first = await deliver(shop.runtime, purchase(), { waitsForVerdict: true, isEmbedded: true })
  assert.ok(first.status === 202 && first.scored?.context.verdict)
  assert.equal((await deliver(shop.runtime, purchase(41), { isEmbedded: true })).status, 409)
  assert.equal(ask.mock.callCount(), 0)
})

test('a suspended order holds a purchase and its check', async () => {
  // The order throws a TypeError when it reads this answer.
  await using shop = await openShop(actors, { charge: async () => null as never })
  await shop.send('o', ...bought('ann'))
  assert.deepEqual(await deliver(shop.runtime, purchase()), { status: 202, scored: undefined })
  assert.deepEqual(await outcomesOfChecks(shop.runtime), ['held'])
})

test('a failed order holds a purchase and its check', async () => {
  // An activity that fails without an `onError` makes its machine fail.
  const machine = createMachine({
    id: 'order',
    context: {},
    invoke: { src: activity(() => Promise.reject(new NonRetryableError('out of order'))) },
  })
  const failing = defineMachine({ machine, version: order.version, create: () => undefined })
  await using shop = await openShop([failing])
  await shop.runtime.actor(failing, 'o').start(undefined)
  await shop.runtime.advance('1s')
  assert.deepEqual(await deliver(shop.runtime, purchase()), { status: 202, scored: undefined })
  assert.deepEqual(await outcomesOfChecks(shop.runtime), ['held'])
})
