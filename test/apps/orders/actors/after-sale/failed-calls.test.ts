/** The after-sale actor goes on when a read of its order, or an ask, fails. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { currentOrder } from '#apps/orders/actors/definitions.ts'
import { lookUpsIn } from '#apps/orders/actors/look-ups.ts'
import { actors, afterSale, order } from '#apps/orders/service/definitions.ts'
import { sendFollowUp } from '#apps/orders/service/delivery/follow-up.ts'
import { defineMachine } from '#runtime/index.ts'
import { cancel, delivered, handedOver } from '../order-life.ts'
import { bought, chargeback, openShop, refund } from '../shop-fixture.ts'

/** A shop in which the named look-up is down until an operator has settled its call as failed. */
async function openWithOutage(name: 'hasOrder' | 'findEnding') {
  let isDown = true
  const working = lookUpsIn(() => shop.runtime)
  const lookUp = async (id: string) => (isDown ? assert.fail('down') : await working[name](id))
  const shop: Awaited<ReturnType<typeof openShop>> = await openShop(actors, {
    lookUps: { ...working, [name]: lookUp },
  })
  async function settleAsFailed(id: string): Promise<void> {
    const actor = shop.runtime.actor(afterSale, id)
    const [call] = await actor.pending()
    await actor.settle(call!.id, { as: 'failed', reason: 'stuck' })
    isDown = false
  }
  return { ...shop, settleAsFailed }
}

test('news reaches the order later, if an operator has settled the search for that order as failed', async () => {
  await using shop = await openWithOutage('hasOrder')
  await shop.send('o', ...bought(), handedOver, delivered)
  // Nothing waits for the order's answer to this message, so the actor has no other reason to poll.
  await shop.send('o', { type: 'CHARGEBACK_REVERSED', id: 'cb' })
  await shop.settleAsFailed('o')
  await shop.runtime.advance('8d')
  assert.equal((await shop.later('o'))?.sale?.isCharged, true)
})

test("the order is asked at once, if an operator has settled the read of that order's history as failed", async () => {
  await using shop = await openWithOutage('findEnding')
  // The open case needs the order, and only an ask keeps that from being deleted.
  await shop.send('o', ...bought(), cancel, chargeback)
  await sendFollowUp(shop.runtime, 'o', 'mayChange')
  await shop.runtime.advance('10s')
  const countEntries = async () => {
    let count = 0
    for await (const _ of shop.runtime.actor(order, 'o').history()) count++
    return count
  }
  const before = await countEntries()
  await shop.settleAsFailed('o')
  await shop.runtime.advance('1s')
  assert.equal(await countEntries(), before + 1)
})

test('a refund whose order cannot answer is a case after a day, and is paid when the order answers again', async () => {
  let isBroken = true
  const sale: typeof currentOrder.selectors.sale = snapshot =>
    isBroken ? assert.fail('a bug') : currentOrder.selectors.sale(snapshot)
  await using shop = await openShop(
    actors.map(one => (one === order ? defineMachine({ ...currentOrder, selectors: { sale } }) : one)),
  )
  await shop.send('o', ...bought(), handedOver, delivered, refund('r', 10))
  await shop.runtime.advance('25h')
  assert.deepEqual(await shop.cases('o'), ['unmatched:refund:r'])
  isBroken = false
  await shop.runtime.advance('1d')
  assert.deepEqual([shop.refunded('o'), await shop.cases('o')], [[0, 10], []])
})
