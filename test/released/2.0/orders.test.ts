import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unpack } from '../archives.ts'
import { paid, ReleasedShop } from './orders.ts'

test('after an hour, the shop of 2.0 finishes its orders, and charges no erased one again', async t => {
  await using shop = await new ReleasedShop(unpack(t, '2.0/stored.tar.gz'), 1).open()
  shop.expectPayments({
    'charge:charging:charge:1': { amount: 7_200, currency: 'JPY' },
    'charge:large:charge:1': { amount: 150_000, currency: 'JPY' },
  })
  await shop.start({ CURRENCY: 'JPY,EUR' })
  await shop.waitForOrder('charging', paid)
  await shop.buy('erased', 20, 'EUR', 409)

  await shop.waitForCases(['large review'])
  assert.ok((await shop.request('/actors/order/large/send', 'staff', { type: 'APPROVE', by: 'ann' })).ok)
  await shop.waitForOrder('large', paid)

  // The stand-in has charged this order, so the real gateway gets no refund for it.
  await shop.send('trial', 'CANCEL')
  await shop.waitForOrder('trial', { status: 'done' })

  await shop.stop()
  shop.assertPaymentsMade()
})
