/**
 * The shop of 2.0, and what it stored: orders in two currencies, one that a stand-in has charged, and an erased one.
 */
import assert from 'node:assert/strict'
import { type ProviderAnswer, type ProviderRequest, Shop } from '../shop.ts'

const STORED_AT = Date.parse('2027-01-08T12:00:00Z')
export const paid = { state: { open: { stage: 'awaitingCarrier' } } }

export class ReleasedShop extends Shop {
  readonly #isStoring: boolean

  /** @param hours the time since the orders were stored */
  constructor(directory: string, hours: number) {
    super({
      directory,
      now: new Date(STORED_AT + hours * 3_600_000).toISOString(),
      settings: providers => ({
        SIGNAL_KEY: 'the secret of the signals',
        CURRENCY: 'EUR,JPY',
        REVIEW_FROM_AMOUNT: '500',
        GATEWAY_URL: `${providers}/gateway`,
        MAIL: 'off',
        CARRIER: 'off',
      }),
      answer: request => this.#answer(request),
    })
    this.#isStoring = hours === 0
  }

  /** @param status the expected status of the answer */
  buy(orderId: string, amount: number, currency: string, status?: number): Promise<void> {
    const purchase = { customer: `buyer of ${orderId}`, amount, currency, ts: this.now() }
    return this.send(orderId, 'OrderCreated', purchase, status)
  }

  /** Before the kill, the gateway does not answer the charge of the order `charging`. */
  #answer({ key }: ProviderRequest): ProviderAnswer {
    return this.#isStoring && key.includes('charging') ? undefined : { body: { receiptId: key } }
  }
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0).open()
  await shop.start({ NODE_ENV: 'development', GATEWAY_URL: undefined, GATEWAY_RELEASE: undefined })
  await shop.buy('trial', 20, 'EUR')
  await shop.waitForOrder('trial', paid)

  await shop.start()
  await shop.buy('erased', 20, 'EUR')
  await shop.waitForOrder('erased', paid)
  await shop.send('erased', 'DELIVERED')
  await shop.waitForOrder('erased', { status: 'done' })
  assert.ok((await shop.request('/customers/buyer%20of%20erased', 'staff', undefined, 'DELETE')).ok)

  // Only the first of these is above the limit for reviews, once both are converted to euros.
  await shop.buy('large', 150_000, 'JPY')
  await shop.buy('charging', 7_200, 'JPY')
  await shop.waitForCases(['large review'])
  await shop.waitFor(() => shop.requests['charge:charging:charge:1'], { amount: 7_200 })
}
