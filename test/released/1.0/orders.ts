/** The shop of 1.0, and the orders that it stored: with refunds, a chargeback, open cases and calls in flight. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { readJson } from '../archives.ts'
import { type Fields, Shop } from '../shop.ts'

export const reviewer = 'the-token-of-a-reviewer'
export const stage = (stage: string) => ({ state: { open: { stage } } })
const items = [
  { product_id: 'a', seller_id: 'cy', unit_price: '30.00', quantity: 2 },
  { sku: 'b', seller: 'di', price: 35, freight: 5 },
]
export const twoPayments = {
  customer: 'bo',
  items,
  payments: [
    { type: 'voucher', value: 25 },
    { payment_type: 'card', payment_value: 75 },
  ],
}
/** Fields that 1.0 does not know, and drops. */
export const extras = {
  email: 'ann@example.com',
  paymentMethod: 'pm_1',
  shippingAddress: { city: 'Bern' },
  metadata: { cart: 7 },
  data: { gift: true },
  discount: 5,
  tax: 8,
}
export const wordy = {
  ...extras,
  customer: 'ann',
  items: [{ sku: 'a', price: 100, name: 'Lamp', tax: 8 }],
  payments: [{ type: 'card', value: 100, token: 'tok_1', reference: 'pi_1' }],
}
export const chargeback = { id: 'dp-1', amount: 100, reason: 'fraud', reportedAt: '2026-12-31T12:00:00Z' }
export const openCases = [
  'disputed chargeback',
  'large review',
  'late notShipped',
  'returned unpaidRefund',
  'taken shippedUnpaid',
  'unresolved unresolved',
]
/** The calls that get no answer before the kill. */
const inFlight = [
  'charge:charging:charge:2',
  'refund:cancelling:charge:1',
  'refundPart:returned:charge:1:refund:r-2',
]

export class ReleasedShop extends Shop {
  readonly #ts: string

  constructor(directory: string, { isStoring = false } = {}) {
    const now = isStoring ? '2026-12-31T12:00:00Z' : '2026-12-31T13:00:00Z'
    super({
      directory,
      now,
      settings: providers => ({
        REVIEWER_TOKENS: `rita:${reviewer}`,
        SIGNAL_KEY: 'the-key-of-the-signals',
        REVIEW_FROM_AMOUNT: '5000',
        GATEWAY_URL: `${providers}/gateway`,
        GATEWAY_TOKEN: 'gateway',
        GATEWAY_REFUND_PART: 'true',
        MAIL_URL: `${providers}/mail`,
        CARRIER_URL: `${providers.replace('//', '//shop:word@')}/carrier`,
      }),
      answer({ key, body }) {
        if (isStoring && inFlight.includes(key)) return undefined
        return {
          status: isStoring && key === 'cancelBooking:unresolved:book:shop' ? 422 : 200,
          body: {
            receiptId: `r-${body.key}`,
            refunded: true,
            refundId: 'f',
            messageId: 'm',
            bookingId: 'b',
            cancelled: true,
            decision: 'reject',
            probability: 1,
            model: 'ours',
          },
        }
      },
    })
    this.#ts = now
  }

  buy(orderId: string, fields: Fields = {}): Promise<void> {
    const purchase = { customer: `of-${orderId}`, amount: 100, currency: 'eur', ts: this.#ts }
    return this.send(orderId, 'OrderCreated', { ...purchase, ...fields })
  }
}

/** The model `orders.model.json` was trained beforehand. */
export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, { isStoring: true }).open()
  await shop.start()
  const paid = {
    split: { items },
    returned: {},
    cancelling: {},
    unresolved: {},
    taken: { customer: null },
    late: { estimated: '2026-12-30' },
    disputed: { signals: { card: 'fp_1', email: 'eve@example.com', ip: '192.0.2.1' } },
  }
  for (const [id, more] of Object.entries(paid)) {
    await shop.buy(id, more)
    await shop.waitForOrder(id, stage('awaitingCarrier'))
  }
  await shop.buy('large', { amount: 5000 })
  await shop.send('wordy', 'PURCHASED', wordy)
  await shop.send('charging', 'PURCHASED', twoPayments)
  await shop.send('early', 'DELIVERED')
  await shop.send('split', 'DELIVERED', { shipment: 'cy' })
  await shop.send('taken', 'HANDED_TO_CARRIER')
  await shop.send('returned', 'DELIVERED')
  for (const id of ['taken', 'unresolved']) await shop.send(id, 'CANCEL')
  for (const id of ['returned', 'late']) {
    await shop.send(id, 'REFUND', { id: 'r-1', amount: 10 })
    await shop.waitForOrder(id, { refunded: 10 })
  }
  assert.equal(await shop.post({ orderId: 'returned', type: 'REFUND', id: 'too-much', amount: 95 }), 409)
  await shop.send('disputed', 'CHARGEBACK', chargeback)
  await shop.waitForOrder('disputed', { state: 'cancelled' })
  await shop.waitForCases(openCases)
  await shop.start({ FRAUD_MODEL: shop.model })
  await shop.buy('scored', { amount: 900, signals: { card: 'fp_2' } })
  await shop.waitForOrder('scored', { state: 'rejected', verdict: { model: readJson(shop.model).name } })
  await shop.send('charging', 'PAYMENT_APPROVED')
  await shop.send('cancelling', 'CANCEL')
  for (const id of ['r-2', 'r-3']) await shop.send('returned', 'REFUND', { id, amount: 20 })
  await shop.waitFor(() => inFlight.filter(key => shop.requests[key]), inFlight)
  const resting = ['scored', 'split', 'unresolved', 'taken', 'late', 'disputed', 'large', 'wordy', 'early']
  writeFileSync(
    `${shop.path}.seen.json`,
    JSON.stringify(await Promise.all(resting.map(id => shop.readOrder(id)))),
  )
}
