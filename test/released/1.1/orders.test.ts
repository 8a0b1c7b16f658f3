import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { unpack } from '../archives.ts'
import { assertHas } from '../shop.ts'
import { chargeback, elsewhere, paid, ReleasedShop, released, risky, twoPayments } from './orders.ts'

test('the service finishes the orders of 1.1, and charges, refunds and releases exactly what is due', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.1/stored.tar.gz')).open()
  shop.expectPayments({
    'charge:charging:charge:2': { amount: 60, reference: 'card' },
    'charge:early:charge:1': { amount: 100, reference: undefined },
    'refund:bounced:charge:1': { amount: 100, reference: 'pay-bounced' },
    'refund:early:charge:1': { amount: 75, reference: undefined },
    'refund:overtaken:charge:1': { amount: 100, reference: 'pay-overtaken' },
    'refund:returned:charge:1': { amount: 90, reference: 'pay-returned' },
    'refund:short:charge:1': { amount: 96, reference: 'pay-short' },
    'refund:split:charge:1': { amount: 10, reference: 'gift' },
    'refund:split:charge:2': { amount: 60, reference: 'card' },
    'refundPart:lost:charge:1:refund:r-1': { amount: 70, reference: 'pay-lost' },
    'refundPart:overtaken:charge:1:refund:r-1': { amount: 20, reference: 'pay-overtaken' },
    'release:late:charge:1': { amount: 100, reference: 'pay-late' },
    'release:own:charge:1': { amount: 100, reference: 'pay-own' },
    'release:releasing:charge:1': { amount: 40, reference: 'gift' },
    'release:risky:charge:1': { amount: 100, reference: undefined },
  })
  await resumeOrders(shop)
  await refundAtStripe(shop)
  await receiveWebhooks(shop)
  await repeatMessages(shop)
  await scoreNewOrders(shop)
  await cancelOrders(shop)
  shop.assertPaymentsMade()
  assertHas(shop.requests['release:releasing:charge:1'], {
    url: '/gateway/release',
    key: 'releasing:charge:1',
    orderId: 'releasing',
    instrument: 'voucher',
    currency: 'EUR',
  })
})

test('training takes the flags of 1.1, and reads its orders', async t => {
  const shop = new ReleasedShop(unpack(t, '1.1/stored.tar.gz'))
  await shop.trainModel(`${shop.path}.retrained.json`)
  // The orders are too few for a model, but their inputs are written before that error.
  await assert.rejects(shop.train(shop.path, '--features', `${shop.path}.features.csv`))
  assert.match(readFileSync(`${shop.path}.features.csv`, 'utf8'), /^unheard-risky,.*,xx\b/m)
})

/** Orders at rest read as they did, and the calls that were in flight end. */
async function resumeOrders(shop: ReleasedShop): Promise<void> {
  await shop.startWithStripe()
  for (const order of shop.seen.orders) assertHas(await shop.readOrder(order.orderId), order)
  await shop.waitForOrder('charging', paid)
  await shop.waitForOrder('releasing', { releases: [{ status: 'released' }, { status: 'released' }] })
  await shop.waitForOrder('overtaken', {
    refunded: 0,
    refunds: [{ status: 'failed' }],
    cases: [{ kind: 'unpaidRefund' }],
  })
}

/** Stripe has paid the refund that was in flight, and has forgotten its idempotency key. */
async function refundAtStripe(shop: ReleasedShop): Promise<void> {
  await shop.waitForOrder('stripe', { refunded: 20 })
  await shop.buy('stripe', { reference: 'pi_1' })
  await shop.buy('stripe', { reference: 'pi_2' }, 409)
  shop.seen.stripeRefunds.push({
    ...shop.seen.stripeRefunds[0],
    id: 're_dashboard',
    amount: 500,
    metadata: {},
  })
  for (const object of shop.seen.stripeRefunds) {
    const body = JSON.stringify({
      id: `evt_${object.id}`,
      object: 'event',
      type: 'refund.created',
      data: { object },
    })
    const t = Math.floor(shop.now() / 1000)
    const signature = `t=${t},v1=${createHmac('sha256', 'whsec_none').update(`${t}.${body}`).digest('hex')}`
    assert.ok(
      (
        await fetch(`${shop.url}/stripe/events`, {
          method: 'POST',
          body,
          headers: { 'content-type': 'application/json', 'stripe-signature': signature },
        })
      ).ok,
    )
  }
  await shop.waitForOrder('stripe', { refunded: 25 })
  await shop.send('stripe', 'CANCEL')
  await shop.waitForOrder('stripe', { state: 'cancelled', refunded: 100 })
  assertHas(
    shop.seen.stripeRefunds.map(({ amount }) => amount),
    [2000, 500, 7500],
  )
}

/** The shop gets the webhooks that it has refused under the same ids, and then those behind them. */
async function receiveWebhooks(shop: ReleasedShop): Promise<void> {
  await shop.waitFor(() => shop.webhooks, shop.seen.refused)
  await shop.waitFor(
    () => shop.webhooksOf('unheard', /^(DECIDED|CHARGED|BOOKED|SETTLED)$/),
    [
      { type: 'DECIDED', payload: { decision: 'accept' } },
      { type: 'CHARGED', payload: { key: 'unheard:charge:1', amount: 100, reference: 'pay-unheard' } },
      { type: 'BOOKED' },
      { type: 'SETTLED', payload: { outcome: 'delivered', refunded: 10, kept: 90 } },
    ],
  )
}

/** Repeats change nothing, and the gateway's stored id of a refund is still known. */
async function repeatMessages(shop: ReleasedShop): Promise<void> {
  await shop.send('split', 'REFUNDED', elsewhere)
  await shop.send('lost', 'CHARGEBACK', chargeback)
  await shop.send('bounced', 'REFUND_FAILED', { id: 'r-1' })
  await shop.send('returned', 'REFUNDED', { id: 'f-returned:charge:1:refund:r-1', amount: 10 })
  await shop.send('lost', 'REFUND', { id: 'too-much', amount: 71 }, 409)
  await shop.send('lost', 'REFUND', { id: 'r-1', amount: 70 })
  await shop.waitForOrder('lost', { refunded: 70 })
}

/** The model's file gives the same verdict, and a model of the shop's own gets the risk inputs. */
async function scoreNewOrders(shop: ReleasedShop): Promise<void> {
  await shop.buy('risky', { ...risky, reference: undefined })
  await shop.waitForOrder('risky', { verdict: shop.seen.orders[0]!.verdict, ...released })
  await shop.buy('early', { reference: undefined })
  await shop.waitForOrder('early', { ...paid, refunded: 25 })
  await shop.start({ FRAUD_URL: `${shop.providersUrl}/fraud` })
  await shop.buy('own', risky)
  await shop.buy('late')
  await shop.send('split', 'PURCHASED', { ...twoPayments(shop), ...risky })
  for (const id of ['own', 'late']) await shop.waitForOrder(id, released)
  assertHas(shop.requests.own?.inputs, { 'shop:age': 2, 'shop:country': 'xx' })
}

/** A cancellation refunds only what is left. */
async function cancelOrders(shop: ReleasedShop): Promise<void> {
  for (const id of ['split', 'bounced', 'returned', 'overtaken', 'short', 'early']) {
    await shop.send(id, 'CANCEL')
    await shop.waitForOrder(id, { state: 'cancelled', refunded: 100 })
  }
  await shop.waitFor(
    () => shop.webhooksOf('overtaken', /^REFUND/),
    [
      { type: 'REFUNDED', payload: { id: 'r-1', amount: 20 } },
      { type: 'REFUND_FAILED', payload: { id: 'r-1', returned: 20 } },
    ],
  )
  assertHas([shop.webhooksOf('before', /./), shop.webhooksOf('lost', /^CHARGE/)], [[], []])
  await shop.stop()
}
