/**
 * The order service asks for the reply to a purchase's check. A deploy may hold that check, and must not delay the
 * shop.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { instantServices } from '#apps/demo/instant-services.ts'
import { actors, order, riskProfile } from '#apps/orders/service/definitions.ts'
import { askCheck } from '#apps/orders/service/delivery/purchase-check.ts'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import { deployments, keyOn, owningAll } from '#test/support/deployments.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

test('a check that waits for missing code is stored once, and its sender does not wait for the deploy', async t => {
  // An `ask` that waited for the deploy would outlast the test.
  const deploy = await deployments(t, { askTimeoutMs: 100 * TIMEOUT_MS })
  const old = await deploy('a', [riskProfile])
  const updated = await deploy('c', actors, { options: { services: instantServices } })
  await owningAll(old, updated)

  const orderIds = [keyOn(old, 'order', 'both-held'), keyOn(old, 'order', 'check-held')]
  for (const orderId of orderIds) {
    const body = JSON.stringify({ orderId, customer: orderId, amount: 40, items: [{ sku: 'a', price: 40 }] })
    const message = readMessage(Buffer.from(body), Date.now())
    assert.ok('event' in message && message.check)
    const { held, ...receipt } = await updated.actor(order, orderId).send(message.event)
    assert.equal(held, true)
    // If the shard moves between the two commands, the purchase is applied, and only the check is held.
    const purchase = orderId.startsWith('both-held') ? { ...receipt, held } : receipt
    assert.equal(await askCheck(updated, orderId, message.check, Promise.resolve(purchase)), undefined)
  }
  assert.match(await old.metrics(), /^perdure_held_commands 4$/m)

  await old.stop()
  for (const orderId of orderIds) {
    const actor = updated.actor(order, orderId)
    await actor.waitFor(({ context }) => context.charges.length > 0)
    const commandIds = []
    for await (const { command } of actor.history()) commandIds.push(command.commandId)
    assert.equal(commandIds.filter(id => id === 'purchase').length, 1)
  }
})
