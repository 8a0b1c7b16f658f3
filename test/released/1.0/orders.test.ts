import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readJson, unpack } from '../archives.ts'
import { assertHas, type Order } from '../shop.ts'
import { chargeback, extras, openCases, ReleasedShop, reviewer, stage, twoPayments, wordy } from './orders.ts'

const kinds = (...all: string[]) => ({ cases: all.map(kind => ({ kind })) })
/** The orders at rest, as 1.0 showed them. */
const readSeen = (shop: ReleasedShop) => readJson<Order[]>(`${shop.path}.seen.json`)

test('the service finishes the orders of 1.0, and charges and refunds exactly what is due', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.0/stored.tar.gz')).open()
  shop.expectPayments({
    'charge:charging:charge:2': { amount: 75 },
    'charge:large:charge:1': { amount: 5000 },
    'charge:early:charge:1': { amount: 100 },
    'charge:wordy:charge:1': { amount: 100 },
    'refund:cancelling:charge:1': { amount: 100 },
    'refund:split:charge:1': { amount: 40 },
    'refund:late:charge:1': { amount: 90 },
    'refundPart:returned:charge:1:refund:r-2': { amount: 20 },
    'refundPart:returned:charge:1:refund:r-3': { amount: 20 },
    'refundPart:disputed:charge:1:refund:r-1': { amount: 100 },
  })
  await resumeOrders(shop)
  await repeatMessages(shop)
  await buyWithDisputedCard(shop)
  await approveAsReviewer(shop)
  await finishOrders(shop)
  await scoreWithOtherModels(shop)
  shop.assertPaymentsMade()
  assertRequestFields(shop)
})

/** Orders at rest read as they did, and the calls that were in flight end. */
async function resumeOrders(shop: ReleasedShop): Promise<void> {
  await shop.start()
  for (const order of readSeen(shop)) assertHas(await shop.readOrder(order.orderId), order)
  await shop.waitForOrder('charging', { ...stage('awaitingCarrier'), charged: 100 })
  await shop.waitForOrder('cancelling', { state: 'cancelled', refunded: 100 })
  await shop.waitForOrder('returned', {
    refunded: 50,
    refunds: ['paid', 'refused', 'paid', 'paid'].map(status => ({ status })),
  })
  await shop.waitForCases(openCases)
}

/** Repeats, also with fields that were dropped or have been added, are no conflicts. Other contents are. */
async function repeatMessages(shop: ReleasedShop): Promise<void> {
  await shop.send('wordy', 'PURCHASED', wordy)
  await shop.send('charging', 'PURCHASED', { ...twoPayments, ...extras })
  await shop.buy('returned', extras)
  await shop.send('returned', 'REFUND', { id: 'r-1', amount: 10 })
  await shop.send('disputed', 'CHARGEBACK', chargeback)
  assertHas(
    [
      await shop.post({ orderId: 'wordy', type: 'PURCHASED', ...wordy, customer: 'al' }),
      await shop.post({ orderId: 'returned', type: 'REFUND', id: 'r-1', amount: 11 }),
      await shop.post({ orderId: 'split', type: 'CANCEL', shipment: 'di' }),
    ],
    [409, 409, 400],
  )
}

/** The profile of a card remembers its chargeback. */
async function buyWithDisputedCard(shop: ReleasedShop): Promise<void> {
  await shop.buy('same-card', { signals: { card: 'FP_1' } })
  await shop.waitForOrder('same-card', kinds('review'))
}

/** A reviewer's token allows the pages, and nothing else. */
async function approveAsReviewer(shop: ReleasedShop): Promise<void> {
  const submit = (route: string, form: Record<string, string>, cookie = '') =>
    fetch(shop.url + route, {
      method: 'POST',
      redirect: 'manual',
      headers: { origin: shop.url, cookie },
      body: new URLSearchParams(form),
    })
  const cookie = (await submit('/reviews/sign-in', { token: reviewer })).headers
    .getSetCookie()
    .map(one => one.split(';')[0])
    .join('; ')
  await submit('/reviews/order?id=large', { case: 'review', answer: 'Approve' }, cookie)
  await shop.waitForOrder('large', {
    ...stage('awaitingCarrier'),
    charged: 5000,
    review: { approved: true, by: 'reviewer:rita' },
  })
  for (const route of ['/orders/large', '/actors/order/large'])
    assert.ok(!(await shop.request(route, reviewer)).ok)
}

/** Each order goes on to its end, and each case is closed. */
async function finishOrders(shop: ReleasedShop): Promise<void> {
  const answer = async (actor: string, event: object) =>
    assertHas(await (await shop.request(`/actors/${actor}/send`, 'staff', { by: 'me', ...event })).json(), {
      handled: true,
    })
  await answer('order/same-card', { type: 'REFUSE', reason: 'stolen' })
  await answer('order/unresolved', { type: 'RETRY_UNDO' })
  assertHas(await (await shop.request('/customers/of-returned', 'staff', undefined, 'DELETE')).json(), {
    open: ['returned'],
  })
  for (const id of ['taken', 'returned'])
    await answer(`after-sale/${id}`, {
      type: 'CLOSE_CASE',
      case: (await shop.readOrder(id)).cases[0]!.id,
      note: 'seen',
    })
  await shop.buy('early')
  await shop.send('wordy', 'PAYMENT_APPROVED')
  for (const id of ['wordy', 'large', 'charging']) await shop.send(id, 'DELIVERED')
  for (const id of ['split', 'late']) await shop.send(id, 'CANCEL')
  for (const id of ['early', 'wordy', 'large', 'charging'])
    await shop.waitForOrder(id, { state: 'delivered', refunded: 0 })
  for (const [id, refunded] of Object.entries({ split: 40, late: 100, unresolved: 100 }))
    await shop.waitForOrder(id, { state: 'cancelled', refunded })
  await shop.waitForOrder('same-card', { state: 'rejected' })
  const metrics = await (await shop.request('/metrics')).text()
  for (const name of [
    'decisions_total',
    'refunds_total',
    'chargebacks_total',
    'open_cases',
    'oldest_case_seconds',
  ])
    assert.ok(metrics.includes(`# TYPE orders_${name} `), name)
  await shop.stop()
}

/** The model's file gives the same verdict, and a model of the shop's own gets the counts of the stored profiles. */
async function scoreWithOtherModels(shop: ReleasedShop): Promise<void> {
  await shop.start({ FRAUD_MODEL: shop.model })
  await shop.buy('scored-again', { amount: 900, signals: { card: 'fp_3' } })
  await shop.waitForOrder('scored-again', { state: 'rejected', verdict: readSeen(shop)[0]!.verdict })
  await shop.start({ FRAUD_URL: `${shop.providersUrl}/fraud`, CURRENCY: 'EUR', RETAIN_DAYS: '35' })
  assertHas(
    [
      await shop.post({ orderId: 'yen', amount: 5, currency: 'JPY' }),
      await shop.post({ orderId: 'old', amount: 5, ts: '2026-01-01' }),
    ],
    [400, 400],
  )
  await shop.buy('own', { customer: 'of-disputed', signals: { email: 'Eve+2@example.com' } })
  await shop.waitForOrder('own', { state: 'rejected' })
  assertHas(shop.requests.own, {
    url: '/fraud/score',
    purchase: { customer: 'of-disputed', amount: 100 },
    features: { ordersDay: 1, signals: { email: { customersDay: 1 } } },
    inputs: {
      amount: 100,
      amountDay: 100,
      chargebacksMonth: 0.9986,
      'email.ordersDay': 1.9592,
      'email.chargebacksMonth': 0.9986,
    },
  })
  await shop.send('disputed', 'CHARGEBACK_REVERSED', { id: 'dp-1' })
  await shop.waitForOrder('disputed', {
    ...kinds('reversal'),
    chargebacks: [{ id: 'dp-1', isReversed: true }],
  })
  await shop.send('disputed', 'REFUND', { id: 'r-1', amount: 100 })
  await shop.waitForOrder('disputed', { refunded: 100 })
  await shop.waitForCases([])
  assertHas(await (await shop.request('/customers/of-returned', 'staff', undefined, 'DELETE')).json(), {
    erased: ['returned'],
  })
  await shop.stop()
}

/** Checks one request of each kind. */
function assertRequestFields(shop: ReleasedShop): void {
  for (const [route, key, fields] of [
    [
      'gateway/charge',
      'large:charge:1',
      { authorization: 'Bearer gateway', instrument: 'card', currency: 'EUR' },
    ],
    ['gateway/refund', 'cancelling:charge:1', { currency: 'EUR', receiptId: 'r-cancelling:charge:1' }],
    [
      'gateway/refundPart',
      'returned:charge:1:refund:r-2',
      { currency: 'EUR', chargeKey: 'returned:charge:1', receiptId: 'r-returned:charge:1' },
    ],
    ['mail/notify', 'late:retract', { customer: 'of-late', about: 'cancelled' }],
    ['mail/askReviewer', 'same-card:review', { customer: 'of-same-card', amount: 100 }],
    ['carrier/book', 'charging:book:cy', { authorization: `Basic ${btoa('shop:word')}`, seller: 'cy' }],
    ['carrier/cancelBooking', 'split:book:di', { seller: 'di' }],
  ] as const)
    assertHas(shop.requests[`${route.split('/')[1]}:${key}`], {
      url: `/${route}`,
      key,
      orderId: key.split(':')[0],
      ...fields,
    })
  const { probability, reasons } = shop.requests['askReviewer:same-card:review'] as {
    probability: number
    reasons: { signal: string; weight: number }[]
  }
  assert.ok(probability > 0 && reasons.some(({ signal, weight }) => signal.startsWith('card.') && weight > 0))
}
