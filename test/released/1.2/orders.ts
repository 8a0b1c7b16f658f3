/** The shop of 1.2, and what it stored: coupons, recorded settings, an imported history, and Stripe's warnings. */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { type Fields, type ProviderAnswer, type ProviderRequest, Shop } from '../shop.ts'

const STORED_AT = Date.parse('2027-01-01T08:00:00Z')
const secrets = { STAFF_TOKEN: 'staff', SIGNAL_KEY: 'the secret of the signals' }
const history = `id,customer,time,amount,fingerprint,fraud
1,ann,2026-12-20T10:00:00Z,30,card-a,0
2,bo,2026-12-21T10:00:00Z,40,card-a,1
3,cy,2026-12-22T10:00:00Z,50,card-c,0
4,ann,2026-12-23T10:00:00Z,60,card-a,0`
const goods = [
  { sku: 'mug', seller: 'a', price: 60 },
  { sku: 'tea', seller: 'b', price: 20, quantity: 2 },
]
export const paid = { state: { open: { stage: 'awaitingCarrier' } } }
export const coupons = {
  seller: { amount: 90, items: [...goods, { sku: 'TEN', price: -10, seller: 'a' }] },
  spread: { amount: 90, items: [...goods, { sku: 'TEN', price: -10 }] },
}
export const warning = { id: 'issfr_1', object: 'radar.early_fraud_warning', payment_intent: 'pi_warned' }

export class ReleasedShop extends Shop {
  /** For each capture at Stripe, whether the service had last seen the payment in review. */
  readonly captures: { isInReview: boolean }[] = []
  readonly #isStoring: boolean
  /** How often Stripe will still answer that `pi_radar` is in review. */
  #reviewReadsLeft: number

  /** @param hours the time since the orders were stored */
  constructor(directory: string, hours: number) {
    super({
      directory,
      now: new Date(STORED_AT + hours * 3_600_000).toISOString(),
      settings: providers => ({
        ...secrets,
        GATEWAY_URL: `${providers}/gateway`,
        MAIL: 'off',
        CARRIER: 'off',
        CURRENCY: 'EUR',
        REVIEW_FROM_AMOUNT: '10000',
      }),
      answer: request =>
        request.url.startsWith('/v1/') ? this.#answerAsStripe(request) : this.#answerCall(request),
    })
    this.#isStoring = hours === 0
    this.#reviewReadsLeft = this.#isStoring ? Infinity : 1
  }

  startWithStripe(settings?: NodeJS.ProcessEnv): Promise<void> {
    return this.start({
      GATEWAY: 'stripe',
      STRIPE_URL: this.providersUrl,
      STRIPE_SECRET_KEY: 'sk_none',
      STRIPE_WEBHOOK_SECRET: 'whsec_none',
      STRIPE_REVIEWS: 'wait',
      ...settings,
    })
  }

  buy(orderId: string, fields: Fields = {}, status?: number): Promise<void> {
    const purchase = { customer: `of-${orderId}`, amount: 100, reference: `pay-${orderId}`, ts: STORED_AT }
    return this.send(orderId, 'OrderCreated', { ...purchase, ...fields }, status)
  }

  /** Runs `npm run import`, and returns its summary. */
  importHistory(): Promise<string> {
    writeFileSync(`${this.path}.csv`, history)
    const args = [`${this.path}.csv`, '--url', this.url, '--signals', 'card=fingerprint']
    return this.run('training/import', args, secrets)
  }

  async erase(customer: string): Promise<void> {
    const response = await this.request(`/customers/${customer}`, 'staff', undefined, 'DELETE')
    assert.equal(response.status, 200, await response.text())
  }

  async sendStripeEvent(type: string, object: Fields): Promise<void> {
    const body = JSON.stringify({ id: `evt_${type}`, object: 'event', type, data: { object } })
    const time = Math.floor(this.now() / 1000)
    const signature = createHmac('sha256', 'whsec_none').update(`${time}.${body}`).digest('hex')
    const headers = { 'content-type': 'application/json', 'stripe-signature': `t=${time},v1=${signature}` }
    const response = await fetch(`${this.url}/stripe/events`, { method: 'POST', body, headers })
    assert.ok(response.ok, await response.text())
  }

  #answerAsStripe({ method, url }: ProviderRequest): ProviderAnswer {
    if (method !== 'GET') {
      assert.equal(url, '/v1/payment_intents/pi_radar/capture')
      this.captures.push({ isInReview: this.#reviewReadsLeft >= 0 })
    }
    const orderId = /^\/v1\/payment_intents\/pi_(\w+)/.exec(url)?.[1]
    if (!orderId) return { body: { object: 'list', has_more: false, data: [] } }
    const intent = capturedIntentOf(orderId)
    if (orderId !== 'radar' || this.captures.length > 0) return { body: intent }
    const review = this.#reviewReadsLeft-- > 0 ? 'prv_1' : null
    return {
      body: { ...intent, status: 'requires_capture', amount_capturable: 10_000, amount_received: 0, review },
    }
  }

  /** Before the kill, the shop's fraud model does not answer for the order `scaled`. */
  #answerCall({ url, body }: ProviderRequest): ProviderAnswer {
    if (url.startsWith('/gateway')) return { body: { receiptId: `r-${body.key}`, refunded: true } }
    if (this.#isStoring && body.orderId === 'scaled') return undefined
    return { body: { decision: 'accept', probability: 0, model: 'ours' } }
  }
}

function capturedIntentOf(orderId: string): Fields {
  const payment = { status: 'succeeded', currency: 'eur', amount: 10_000, amount_received: 10_000 }
  return { id: `pi_${orderId}`, object: 'payment_intent', ...payment, metadata: { perdure_order: orderId } }
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0).open()
  const settings = { REVIEW_HOURS: '72', AMOUNT_SCALE: '160', FRAUD_URL: `${shop.providersUrl}/fraud` }
  await shop.start(settings)
  await shop.importHistory()
  // Without the scale, the bundled model would have a second order of this amount reviewed.
  const large = { customer: 'di', amount: 6400 }
  const purchases = { ...coupons, large, replaced: {}, erased: { customer: 'cy' } }
  for (const [id, fields] of Object.entries(purchases)) {
    await shop.buy(id, fields)
    await shop.waitForOrder(id, paid)
  }
  for (const id of ['replaced', 'erased']) {
    await shop.send(id, 'CANCEL')
    await shop.waitForOrder(id, { state: 'cancelled', refunded: 100 })
  }
  await shop.erase('cy')
  await shop.send('replaced', 'REFUND_FAILED', { id: 'bounced', amount: 100 })
  await shop.waitForOrder('replaced', { refunded: 0 })
  await shop.send('replaced', 'REFUNDED', { id: 'by-hand', amount: 60 })
  await shop.waitForOrder('replaced', { refunded: 60 })
  for (const id of ['answered', 'forgotten']) await shop.buy(id, { amount: 10_000 })
  await shop.buy('scaled', large)
  await shop.waitFor(() => shop.requests.scaled, { url: '/fraud/score' })

  await shop.startWithStripe(settings)
  await shop.buy('warned', { reference: 'pi_warned' })
  await shop.waitForOrder('warned', paid)
  await shop.sendStripeEvent('radar.early_fraud_warning.created', { ...warning, actionable: true })
  await shop.sendStripeEvent('payment_intent.succeeded', capturedIntentOf('stray'))
  await shop.buy('radar', { reference: 'pi_radar' })
  await shop.waitForCases([
    'answered review',
    'forgotten review',
    'radar gatewayNotice',
    'replaced unpaidRefund',
    'warned gatewayNotice',
  ])
}
