import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unpack } from '../archives.ts'
import { assertHas, type Fields } from '../shop.ts'
import { chargeback, paid, ReleasedShop, unpaid } from './orders.ts'

test('after 30 hours, the shop of 1.3 goes live', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.3/stored.tar.gz'), 30).open()
  await t.test('a lost event is made up for under the STRIPE_MARK of its purchase', async () => {
    await shop.startWithStripe('second_shop')
    await shop.waitForOrder('unheard', paid)
    for (const id of ['shadow-unpaid', 'off-unpaid']) await shop.waitForOrder(id, unpaid)
    assert.deepEqual(shop.captures, ['unheard'])
  })

  shop.expectPayments({ 'charge:live:charge:1': { amount: 100 } })
  await shop.start({
    GATEWAY_URL: `${shop.providersUrl}/gateway`,
    MAIL: undefined,
    MAIL_URL: `${shop.providersUrl}/mail`,
    CARRIER: undefined,
    CARRIER_URL: `${shop.providersUrl}/carrier`,
    SHOP_WEBHOOK_URL: `${shop.providersUrl}/shop`,
    SHOP_WEBHOOK_SECRET: `whsec_${btoa('the secret of the webhook')}`,
  })
  await t.test("a trial's orders keep their mode", () => finishTrial(shop))
  await t.test('marks apply until they expire or are removed', () => checkMarks(shop))
  await shop.stop()
  shop.assertPaymentsMade()
  assert.doesNotMatch(JSON.stringify(shop.requests), /shadow-/)
})

async function finishTrial(shop: ReleasedShop): Promise<void> {
  for (const id of ['shadow-rejected', 'shadow-blocked'])
    await shop.waitForOrder(id, { verdict: { decision: 'accept' }, shadowVerdict: { decision: 'reject' } })
  await shop.send('shadow-rejected', 'DELIVERED')
  await shop.send('shadow-rejected', 'CHARGEBACK', chargeback)
  for (const id of ['shadow-unpaid', 'off-unpaid']) await shop.send(id, 'PAYMENT_APPROVED')
  assert.ok((await shop.request('/actors/order/off-shared/send', 'staff', { type: 'APPROVE', by: 'ann' })).ok)
  await shop.buy('live')
  for (const id of ['shadow-unpaid', 'off-unpaid', 'off-shared', 'live']) await shop.waitForOrder(id, paid)

  for (const id of ['shadow-blocked', 'off-reviewed']) {
    await shop.send(id, 'REFUND', { id: 'r', amount: 10 }, 400)
    await shop.send(id, 'CANCEL')
    await shop.waitForOrder(id, { state: 'cancelled', refunded: 0 })
  }
  await shop.waitForCases([
    'off-blocked platformRefund',
    'off-canceled platformRefund',
    'off-fraud chargeback',
    'scoring platformRefund',
  ])
  await shop.send('off-blocked', 'REFUNDED', { id: 'the-rest', amount: 60 })
  for (const id of ['off-canceled', 'scoring']) await shop.send(id, 'REFUNDED', { id: 'all', amount: 100 })
  await shop.waitForCases(['off-fraud chargeback'])
  await shop.waitFor(
    () => Object.values(shop.requests).find(one => one.orderId === 'off-reviewed' && one.type === 'SETTLED'),
    { isPaidElsewhere: true, payload: { refunded: 0 } },
  )
}

async function checkMarks(shop: ReleasedShop): Promise<void> {
  const { marks } = (await (await shop.request('/marks')).json()) as { marks: Fields[] }
  const listed = marks.map(mark => ({ ...mark, days: (Number(mark.until) - Number(mark.at)) / 86_400_000 }))
  assertHas(
    listed.toSorted((a, b) => a.days - b.days),
    [
      { kind: 'allow', customer: 'regular', days: 30, by: 'staff', note: 'our list' },
      { kind: 'block', signal: 'card', days: 90 },
      { kind: 'block', customer: 'thief', days: 365, by: 'ann' },
      { kind: 'block', signal: 'ip', days: 3650 },
    ],
  )
  assert.match(await (await shop.submit('/search', { text: 'stolen' })).text(), /off-blocked/)
  // It had read its customer's block before that expired.
  await shop.waitForOrder('scoring', { state: 'rejected' })

  let count = 0
  async function assertVerdict(fields: Fields, modelDecision: string, decision: string, signal?: string) {
    const id = `${modelDecision}-${count++}`
    await shop.place(id, fields)
    await shop.waitForOrder(id, {
      verdict: { decision, ...(signal && { modelDecision, reasons: [{ signal }] }) },
    })
  }
  await assertVerdict({ customer: 'thief' }, 'accept', 'reject', 'blockedCustomer')
  await assertVerdict({ signals: { card: 'stolen' } }, 'accept', 'reject', 'card.blocked')
  await assertVerdict({ signals: { ip: '192.0.2.1' } }, 'accept', 'review', 'ip.blocked')
  await assertVerdict({ customer: 'regular' }, 'review', 'accept', 'allowedCustomer')
  await assertVerdict({ customer: 'regular' }, 'reject', 'review', 'allowedCustomer')
  await assertVerdict({ customer: 'defrauder' }, 'accept', 'review', 'earlierFraud')
  await assertVerdict(
    { customer: 'blocked-for-a-day', signals: { email: 'day@example.com' } },
    'accept',
    'accept',
  )
  await assertVerdict({ customer: 'allowed-for-a-day' }, 'review', 'review')
  await shop.mark([{ kind: 'none', signal: 'card', hash: marks.find(one => one.signal === 'card')!.hash }])
  await assertVerdict({ customer: 'pardoned', signals: { card: 'stolen' } }, 'accept', 'accept')
}
