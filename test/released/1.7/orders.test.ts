import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unpack } from '../archives.ts'
import { assertHas, type Fields } from '../shop.ts'
import { paid, ReleasedShop } from './orders.ts'

const UNSCORED = ['yen-2', 'guest-2', 'till-2']

test('after an hour, the shop of 1.7 goes on with another scale and without its ignored values', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.7/stored.tar.gz'), 1).open()
  shop.expectPayments(
    Object.fromEntries(UNSCORED.map(id => [`charge:${id}:charge:1`, { amount: 7_200, currency: 'JPY' }])),
  )
  await shop.startWithOwnModel({ AMOUNT_SCALE: '1' })

  await t.test('an order is scored with what its purchase has recorded', async () => {
    for (const id of UNSCORED) {
      await shop.waitForOrder(id, paid)
      // Only the customer with an account has a history.
      const features = { ordersMonth: id === 'yen-2' ? 1 : 0 }
      assertHas(shop.requests[id], { purchase: { intake: { amountScale: 160 } }, features })
      const { signals } = shop.requests[id]!.features as { signals: Fields }
      assert.deepEqual(Object.keys(signals), ['email'])
    }
  })

  await t.test('a repeated purchase is recognized, and keeps its verdict', async () => {
    for (const [orderId, customer] of Object.entries({ yen: 'aiko', guest: 'guest', till: 'walk-in' })) {
      await shop.buy(orderId, customer)
      await shop.waitForOrder(orderId, { ...paid, verdict: { decision: 'accept' }, charged: 7_200 })
    }
  })

  await t.test("a guest's order is erased alone", async () => {
    const erase = (customer: string) => shop.request(`/customers/${customer}`, 'staff', undefined, 'DELETE')
    assert.equal((await erase('guest')).status, 400)
    for (const id of ['guest', 'till']) {
      await shop.send(id, 'DELIVERED')
      await shop.waitForOrder(id, { status: 'done' })
      assertHas(await (await erase(`guest:${id}`)).json(), { erased: [id] })
      await shop.waitForOrder(`${id}-2`, paid)
    }
  })

  await shop.stop()
  shop.assertPaymentsMade()
})
