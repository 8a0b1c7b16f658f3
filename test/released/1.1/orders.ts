/** The shop of 1.1, and the orders that it stored: with references, releases, Stripe, webhooks and risk inputs. */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { readJson } from '../archives.ts'
import { type Fields, type Order, type ProviderAnswer, type ProviderRequest, Shop } from '../shop.ts'

const secret = 'the secret of the webhook'
/** The calls that get no answer before the kill. */
const inFlight = [
  'charge:charging:charge:2',
  'release:releasing:charge:1',
  'refundPart:overtaken:charge:1:refund:r-1',
]
const intent = {
  id: 'pi_1',
  object: 'payment_intent',
  status: 'succeeded',
  currency: 'eur',
  amount: 10_000,
  amount_received: 10_000,
  metadata: { perdure_order: 'stripe' },
}
const usual = { riskInputs: { age: 150, country: 'CH' } }
export const risky = { riskInputs: { Age: '2', country: 'XX' } }
export const paid = { state: { open: { stage: 'awaitingCarrier' } }, charged: 100 }
export const released = { releases: [{ status: 'released' }] }
export const elsewhere = { id: 'e-1', amount: 30, reference: 'gift' }
export const chargeback = { id: 'dp-1', amount: 30, reason: 'late', reference: 'pay-lost' }
export const twoPayments = ({ ts }: ReleasedShop) => ({
  ...usual,
  ts,
  items: [{ sku: 'a', price: 50, quantity: 2 }],
  payments: [
    { type: 'voucher', value: 40, reference: 'gift' },
    { type: 'card', value: 60, reference: 'card' },
  ],
})

/** What the outside world knew at the kill. */
interface Seen {
  orders: Order[]
  /** The webhooks that the shop has refused, by id. */
  refused: Record<string, Fields>
  stripeRefunds: Fields[]
}

export class ReleasedShop extends Shop {
  /** The date of new purchases. */
  readonly ts: string
  readonly seen: Seen
  /** The webhooks that the shop has accepted, by id. */
  readonly webhooks: Record<string, Fields> = {}
  readonly #isStoring: boolean

  constructor(directory: string, { isStoring = false } = {}) {
    const now = isStoring ? '2027-01-01T08:00:00Z' : '2027-01-01T09:00:00Z'
    super({
      directory,
      now,
      settings: providers => ({
        GATEWAY_URL: `${providers}/gateway`,
        GATEWAY_REFUND_PART: 'true',
        GATEWAY_RELEASE: 'true',
        MAIL: 'off',
        CARRIER: 'off',
        CURRENCY: 'EUR',
        FRAUD_BUNDLED: 'off',
        SHOP_WEBHOOK_URL: `${providers}/shop`,
        SHOP_WEBHOOK_SECRET: `whsec_${btoa(secret)}`,
      }),
      answer: request => {
        if (request.url.startsWith('/v1/')) return this.#answerAsStripe(request)
        return request.url === '/shop' ? this.#answerWebhook(request) : this.#answerCall(request)
      },
    })
    this.ts = now
    this.seen = isStoring
      ? { orders: [], refused: {}, stripeRefunds: [] }
      : readJson(`${this.path}.seen.json`)
    this.#isStoring = isStoring
  }

  startWithStripe(): Promise<void> {
    return this.start({
      FRAUD_MODEL: this.model,
      GATEWAY: 'stripe',
      STRIPE_URL: this.providersUrl,
      STRIPE_SECRET_KEY: 'sk_none',
      STRIPE_WEBHOOK_SECRET: 'whsec_none',
    })
  }

  buy(orderId: string, fields: Fields = {}, status?: number): Promise<void> {
    const purchase = { customer: `of-${orderId}`, amount: 100, reference: `pay-${orderId}`, ts: this.ts }
    return this.send(orderId, 'OrderCreated', { ...purchase, ...usual, ...fields }, status)
  }

  webhooksOf(orderId: string, types: RegExp): Fields[] {
    return Object.values(this.webhooks).filter(one => one.orderId === orderId && types.test(`${one.type}`))
  }

  /** Trains on made-up orders, of which those of young accounts from the country XX are fraud. */
  async trainModel(out: string): Promise<void> {
    const rows = Array.from({ length: 1500 }, (_, n) => [
      new Date(Date.UTC(2026, 0, 1, n)).toISOString(),
      50 + (n % 101),
      n % 3 ? 100 + (n % 97) : n % 7,
      n % 2 ? 'CH' : 'XX',
      n % 6 ? 'fine' : 'stolen',
    ])
    writeFileSync(`${out}.csv`, ['time,sum,account_age,country,label', ...rows].join('\n'))
    await this.train(
      `${out}.csv`,
      ...['--columns', 'amount=sum,fraud=label', '--fraud-label', 'stolen'],
      ...['--inputs', 'age=account_age,country', '--as-of', '2026-12-01', '--learn-rejected'],
      ...['--out', out, '--report', `${out}.html`],
    )
  }

  /** Stripe remembers no idempotency key. Before the kill, it pays a refund but does not answer. */
  #answerAsStripe({ method, url, raw }: ProviderRequest): ProviderAnswer {
    const refunds = this.seen.stripeRefunds
    if (url.startsWith('/v1/payment_intents/pi_1')) return { body: intent }
    if (method === 'GET')
      return { body: { object: 'list', has_more: false, data: url.startsWith('/v1/refunds') ? refunds : [] } }
    assert.equal(url, '/v1/refunds')
    const form = new URLSearchParams(raw)
    const metadata = Object.fromEntries(
      [...form].flatMap(([name, value]) =>
        name.startsWith('metadata[') ? [[name.slice(9, -1), value]] : [],
      ),
    )
    refunds.push({
      id: `re_${refunds.length}`,
      object: 'refund',
      payment_intent: 'pi_1',
      status: 'succeeded',
      currency: 'eur',
      amount: Number(form.get('amount')),
      metadata,
    })
    return this.#isStoring ? undefined : { body: refunds.at(-1) }
  }

  /** Before the kill, the shop refuses the webhooks of the orders `unheard…`. */
  #answerWebhook({ headers, key, raw, body }: ProviderRequest): ProviderAnswer {
    const signature = createHmac('sha256', secret).update(`${key}.${headers['webhook-timestamp']}.${raw}`)
    assert.ok(`${headers['webhook-signature']}`.split(' ').includes(`v1,${signature.digest('base64')}`))
    const isRefused = this.#isStoring && `${body.orderId}`.startsWith('unheard')
    Object.assign(isRefused ? this.seen.refused : this.webhooks, { [key]: body })
    return { status: isRefused ? 503 : 204 }
  }

  #answerCall({ key, body }: ProviderRequest): ProviderAnswer {
    if (this.#isStoring && inFlight.includes(key)) return undefined
    return {
      body: {
        receiptId: `r-${body.key}`,
        refunded: true,
        refundId: `f-${body.key}`,
        released: true,
        ...(key.endsWith(':short') && { paidAmount: 4 }),
        decision: 'reject',
        probability: 1,
        model: 'ours',
      },
    }
  }
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, { isStoring: true }).open()
  await shop.trainModel(shop.model)
  await shop.start({ FRAUD_MODEL: shop.model, SHOP_WEBHOOK_URL: 'off', GATEWAY_RELEASE: 'false' })
  await shop.buy('before', risky)
  await shop.waitForOrder('before', { state: 'rejected' })
  await shop.start({ FRAUD_MODEL: shop.model })
  for (const id of ['unheard', 'bounced', 'returned', 'overtaken', 'lost', 'short']) {
    await shop.buy(id)
    await shop.waitForOrder(id, paid)
  }
  for (const id of ['split', 'charging', 'releasing']) await shop.send(id, 'PURCHASED', twoPayments(shop))
  await shop.send('split', 'PAYMENT_APPROVED')
  await shop.waitForOrder('split', paid)
  await shop.send('split', 'REFUNDED', elsewhere)
  for (const id of ['unheard', 'bounced', 'returned']) {
    await shop.send(id, 'REFUND', { id: 'r-1', amount: 10 })
    await shop.waitForOrder(id, { refunded: 10 })
  }
  await shop.send('bounced', 'REFUND_FAILED', { id: 'r-1', reason: 'the card is closed' })
  await shop.send('short', 'REFUND', { id: 'short', amount: 10 })
  await shop.send('early', 'REFUNDED', { id: 'e-1', amount: 25 })
  await shop.send('late', 'CANCEL')
  for (const id of ['unheard', 'lost']) await shop.send(id, 'DELIVERED')
  await shop.send('lost', 'CHARGEBACK', chargeback)
  await shop.send('lost', 'CHARGEBACK_LOST', { id: 'dp-1' })
  await shop.buy('unheard-risky', risky)
  await shop.waitForOrder('unheard-risky', { state: 'rejected', ...released })
  await shop.waitFor(() => Object.keys(shop.seen.refused).length, 4)
  await shop.startWithStripe()
  await shop.buy('stripe', { reference: 'pi_1' })
  await shop.waitForOrder('stripe', paid)
  await shop.send('charging', 'PAYMENT_APPROVED')
  await shop.send('releasing', 'CANCEL')
  for (const id of ['overtaken', 'stripe']) await shop.send(id, 'REFUND', { id: 'r-1', amount: 20 })
  await shop.waitFor(
    () => [inFlight.filter(key => shop.requests[key]), shop.seen.stripeRefunds.length],
    [inFlight, 1],
  )
  await shop.send('overtaken', 'REFUND_FAILED', { id: 'r-1' })
  await delay(3000)
  shop.seen.orders = await Promise.all(
    ['unheard-risky', 'before', 'unheard', 'bounced', 'returned', 'lost', 'short', 'split', 'late'].map(id =>
      shop.readOrder(id),
    ),
  )
  writeFileSync(`${shop.path}.seen.json`, JSON.stringify(shop.seen))
}
