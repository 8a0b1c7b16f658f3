import assert from 'node:assert/strict'
import { test } from 'node:test'
import { paid, ReleasedShop, rejected } from '../1.5/orders.ts'
import { unpack } from '../archives.ts'

test('after an hour, a form skips the order that a reviewer of the shop of 1.6 has left out', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.6/stored.tar.gz'), 1).open()
  shop.expectPayments({ 'charge:stranger:charge:1': { amount: 5 } })
  await shop.start()
  await shop.waitForCases(['bot-2 review', 'stranger review'])

  await shop.rejectTogether(['bot-2', 'stranger'])
  await shop.waitForOrder('bot-2', rejected)
  await shop.waitForCases(['stranger review'])
  assert.ok((await shop.request('/actors/order/stranger/send', 'staff', { type: 'APPROVE', by: 'ann' })).ok)
  await shop.waitForOrder('stranger', paid)

  await shop.stop()
  shop.assertPaymentsMade()
})
