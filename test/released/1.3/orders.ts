/** The shop of 1.3, and what it stored: the orders of a trial, the staff's marks, and payments under a STRIPE_MARK. */
import assert from 'node:assert/strict'
import { type Fields, type ProviderAnswer, type ProviderRequest, Shop } from '../shop.ts'

const STORED_AT = Date.parse('2027-01-02T08:00:00Z')
export const paid = { state: { open: { stage: 'awaitingCarrier' } } }
export const unpaid = { state: { open: { stage: 'awaitingPayment' } } }
export const chargeback = { id: 'cb', amount: 100, reason: 'fraud' }
const marks = [
  { kind: 'block', customer: 'thief', by: 'ann' },
  { kind: 'block', signal: 'card', value: 'stolen', days: 90 },
  { kind: 'block', signal: 'ip', value: '192.0.2.1', days: 3650 },
  { kind: 'allow', customer: 'regular' },
  { kind: 'block', customer: 'blocked-for-a-day', days: 1 },
  { kind: 'block', signal: 'email', value: 'day@example.com', days: 1 },
  { kind: 'allow', customer: 'allowed-for-a-day', days: 1 },
  { kind: 'block', customer: 'pardoned' },
  { kind: 'allow', customer: 'defrauder' },
]

export class ReleasedShop extends Shop {
  /** The ids of the orders whose holds were captured at Stripe. */
  readonly captures: string[] = []
  readonly #isStoring: boolean

  /** @param hours the time since the orders were stored */
  constructor(directory: string, hours: number) {
    super({
      directory,
      now: new Date(STORED_AT + hours * 3_600_000).toISOString(),
      settings: providers => ({
        SIGNAL_KEY: 'the secret of the signals',
        FRAUD_URL: `${providers}/fraud`,
        MAIL: 'off',
        CARRIER: 'off',
        CURRENCY: 'EUR',
        REVIEW_HOURS: '72',
        REVIEW_AFTER_FRAUD: 'on',
      }),
      answer: request =>
        request.url.startsWith('/v1/') ? this.#answerAsStripe(request) : this.#answerCall(request),
    })
    this.#isStoring = hours === 0
  }

  startWithStripe(mark: string): Promise<void> {
    return this.start({
      GATEWAY: 'stripe',
      STRIPE_URL: this.providersUrl,
      STRIPE_SECRET_KEY: 'sk_none',
      STRIPE_WEBHOOK_SECRET: 'whsec_none',
      STRIPE_MARK: mark,
    })
  }

  buy(orderId: string, fields: Fields = {}): Promise<void> {
    return this.send(orderId, 'OrderCreated', {
      customer: `of-${orderId}`,
      amount: 100,
      ts: this.now(),
      ...fields,
    })
  }

  /** The order then waits for the approval of its payment. */
  place(orderId: string, fields: Fields = {}): Promise<void> {
    return this.send(orderId, 'PURCHASED', {
      customer: `of-${orderId}`,
      items: [{ sku: 'mug', price: 100 }],
      payments: [{ type: 'card', value: 100, reference: `pi_${orderId}` }],
      ...fields,
    })
  }

  async mark(entries: Fields[]): Promise<void> {
    const response = await this.request('/marks', 'staff', entries, 'PUT')
    assert.equal(response.status, 200, await response.text())
  }

  /** Signs in as a reviewer, and posts a form of the staff's pages. */
  async submit(route: string, fields: Record<string, string>): Promise<Response> {
    const post = (to: string, form: Record<string, string>, cookie = '') =>
      fetch(`${this.url}/reviews${to}`, {
        method: 'POST',
        redirect: 'manual',
        headers: { origin: this.url, cookie },
        body: new URLSearchParams(form),
      })
    const { headers } = await post('/sign-in', { token: 'staff' })
    return await post(route, fields, headers.get('set-cookie')!.split(';')[0])
  }

  /** Each intent is authorized after the kill, and its event is lost. */
  #answerAsStripe({ method, url }: ProviderRequest): ProviderAnswer {
    const orderId = /^\/v1\/payment_intents\/pi_([\w-]+)/.exec(url)?.[1]
    if (method !== 'GET') {
      assert.equal(url, `/v1/payment_intents/pi_${orderId}/capture`)
      this.captures.push(orderId!)
    }
    if (!orderId) return { body: { object: 'list', has_more: false, data: [] } }
    const intent = {
      id: `pi_${orderId}`,
      object: 'payment_intent',
      currency: 'eur',
      amount: 10_000,
      metadata: { first_shop: orderId },
    }
    if (this.#isStoring) return { body: { ...intent, status: 'requires_payment_method' } }
    if (this.captures.includes(orderId))
      return { body: { ...intent, status: 'succeeded', amount_received: 10_000 } }
    return { body: { ...intent, status: 'requires_capture', amount_capturable: 10_000, amount_received: 0 } }
  }

  /** The fraud model goes by the order's id. Before the kill, it does not answer for `scoring`. */
  #answerCall({ url, body, key }: ProviderRequest): ProviderAnswer {
    if (!url.startsWith('/fraud'))
      return { body: { receiptId: key, bookingId: key, messageId: key, cancelled: true } }
    if (this.#isStoring && body.orderId === 'scoring') return undefined
    const decision = /review|reject/.exec(String(body.orderId))?.[0] ?? 'accept'
    return { body: { decision, probability: 0.5, model: 'ours' } }
  }
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0).open()
  await shop.start({ GATEWAY: 'off', SHADOW: 'on' })
  await shop.mark(marks.map(mark => ({ ...mark, note: 'our list' })))
  await shop.mark([{ kind: 'none', customer: 'pardoned' }])
  await shop.buy('shadow-rejected')
  await shop.buy('shadow-blocked', { customer: 'thief' })
  await shop.place('shadow-unpaid')
  for (const id of ['shadow-rejected', 'shadow-blocked']) await shop.waitForOrder(id, paid)
  await shop.waitForOrder('shadow-unpaid', unpaid)

  await shop.startWithStripe('first_shop')
  await shop.place('unheard')
  await shop.waitForOrder('unheard', unpaid)

  await shop.start({ GATEWAY: 'off' })
  await shop.buy('off-blocked', { signals: { card: 'stolen' } })
  await shop.buy('off-shared', { signals: { ip: '192.0.2.1' } })
  await shop.buy('off-reviewed', { customer: 'regular' })
  await shop.buy('off-fraud', { customer: 'defrauder' })
  await shop.buy('off-canceled')
  await shop.place('off-unpaid')
  for (const id of ['off-reviewed', 'off-fraud', 'off-canceled']) await shop.waitForOrder(id, paid)
  await shop.waitForOrder('off-unpaid', unpaid)
  const cancellation = { cancel: 'on', refund: '100', note: 'part of a ring' }
  assert.equal((await shop.submit('/order?id=off-canceled', cancellation)).status, 303)
  await shop.send('off-fraud', 'DELIVERED')
  await shop.send('off-fraud', 'CHARGEBACK', chargeback)
  await shop.waitForOrder('off-blocked', { state: 'rejected' })
  await shop.send('off-blocked', 'REFUNDED', { id: 'first', amount: 40 })
  await shop.waitForOrder('off-blocked', { refunded: 40 })
  await shop.waitForCases([
    'off-blocked platformRefund',
    'off-canceled platformRefund',
    'off-fraud chargeback',
    'off-shared review',
  ])
  await shop.buy('scoring', { customer: 'blocked-for-a-day' })
  await shop.waitFor(() => shop.requests.scoring, { url: '/fraud/score' })
}
