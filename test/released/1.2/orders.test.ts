import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { unpack } from '../archives.ts'
import { assertHas } from '../shop.ts'
import { coupons, paid, ReleasedShop, warning } from './orders.ts'

test('after 30 hours, the service finishes the orders of 1.2 under the settings of their purchases', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.2/stored.tar.gz'), 30).open()
  shop.expectPayments({
    'charge:answered:charge:1': { amount: 10_000 },
    'charge:scaled:charge:1': { amount: 6400 },
    'refund:seller:charge:1': { amount: 40 },
    'refund:spread:charge:1': { amount: 36 },
  })
  await shop.startWithStripe()
  assert.ok((await shop.request('/actors/order/answered/send', 'staff', { type: 'APPROVE', by: 'ann' })).ok)
  for (const id of ['answered', 'scaled', 'radar']) await shop.waitForOrder(id, paid)
  assert.deepEqual(shop.captures, [{ isInReview: false }])
  await shop.waitForOrder('warned', { cases: [{ id: 'gatewayNotice:fraudWarning:issfr_1' }] })
  await shop.sendStripeEvent('radar.early_fraud_warning.updated', { ...warning, actionable: false })

  await shop.start()
  for (const [id, purchase] of Object.entries(coupons)) {
    await shop.buy(id, purchase)
    await shop.send(id, 'DELIVERED', { shipment: 'a' })
    await shop.send(id, 'CANCEL')
    await shop.waitForOrder(id, { refunded: id === 'seller' ? 40 : 36 })
  }
  await shop.buy('seller', coupons.spread, 409)

  await shop.send('replaced', 'REFUNDED', { id: 'by-hand', amount: 60 })
  await shop.send('replaced', 'REFUNDED', { id: 'the-rest', amount: 40 })
  await shop.waitForOrder('replaced', {
    refunded: 100,
    refunds: [{ isReplacement: true }, { isReplacement: true }],
  })

  await shop.waitForCases([
    'forgotten review',
    'replaced unpaidRefund',
    'spread unclearRefund',
    'stray gatewayNotice',
  ])
  await shop.stop()
  shop.assertPaymentsMade()
})

test('after 73 hours, a review of 1.2 has expired, and its imported history and its settings still count', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.2/stored.tar.gz'), 73).open()
  const PROBE_PORT = String(await freePort())
  await shop.startWithStripe({
    PROBE_PORT,
    REVIEW_HOURS: '0.0001',
    AMOUNT_SCALE: '25',
    FRAUD_URL: `${shop.providersUrl}/fraud`,
  })
  for (const [route, status] of Object.entries({ healthz: 200, readyz: 200, metrics: 200, reviews: 404 }))
    await shop.waitFor(async () => (await fetch(`http://127.0.0.1:${PROBE_PORT}/${route}`)).status, status)

  // The import is repeated after one erasure by 1.2 and one by this build. It brings back neither customer.
  await shop.erase('bo')
  assert.match(await shop.importHistory(), /0 written, 1 unchanged.*0 written, 2 unchanged.*erased: 2/s)
  await shop.buy('ann', { customer: 'ann', reference: 'pi_ann', amount: 10_000, signals: { card: 'card-a' } })
  for (const customer of ['bo', 'cy']) await shop.buy(customer, { customer, reference: `pi_${customer}` })
  // The other customer of the card has faded since the date in the file.
  await shop.waitFor(() => shop.requests, {
    ann: { features: { ordersMonth: 2, amountMonth: 90, signals: { card: { customersMonth: 1.695 } } } },
    bo: { features: { ordersMonth: 0 } },
    cy: { features: { ordersMonth: 0 } },
  })
  assertHas(shop.requests.ann, { purchase: { intake: { amountScale: 25 } } })
  for (const id of ['forgotten', 'ann']) await shop.waitForOrder(id, { state: 'rejected' })
})
