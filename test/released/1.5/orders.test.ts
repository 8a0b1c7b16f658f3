import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unpack } from '../archives.ts'
import { paid, ReleasedShop, rejected } from './orders.ts'

test('after an hour, the reviewer of the shop of 1.5 goes on with the orders of a bot', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.5/stored.tar.gz'), 1).open()
  shop.expectPayments({ 'charge:stranger:charge:1': { amount: 5 }, 'charge:unrated:charge:1': { amount: 5 } })
  await shop.start()
  await shop.waitForCases(['bot-3 review', 'stranger review'])

  await t.test('the form can be sent again, and leaves an approved order alone', async () => {
    assert.ok((await shop.request('/actors/order/stranger/send', 'staff', { type: 'APPROVE', by: 'ann' })).ok)
    await shop.rejectTogether(['bot-1', 'bot-2', 'bot-3', 'stranger'])
    for (const id of ['bot-1', 'bot-2', 'bot-3']) await shop.waitForOrder(id, rejected)
    await shop.waitForOrder('stranger', paid)
  })

  await t.test('the IP address that the form has blocked sends a new order to a review', async () => {
    await shop.buy('bot-4', { riskInputs: { risklevel: 'normal' } })
    await shop.waitForOrder('bot-4', { verdict: { decision: 'review', reasons: [{ signal: 'ip.blocked' }] } })
  })

  await t.test('the metrics count the purchases that lack what a protection needs', async () => {
    await shop.buy('unrated', { riskInputs: {}, signals: {} })
    await shop.waitForOrder('unrated', paid)
    assert.equal(await shop.readMetric('orders_purchases_read_total'), 2)
    assert.equal(await shop.readMetric('orders_purchases_without_signals_total'), 1)
    const labels = ['condition="shop:risklevel=elevated"', 'cause="missing"']
    assert.equal(await shop.readMetric('orders_condition_gaps_total', labels), 1)
  })

  await shop.stop()
  shop.assertPaymentsMade()
})
