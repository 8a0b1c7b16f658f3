/** The shop of 1.7, and what it stored: orders in yen, of guests, and with a phone number that the shop ignores. */
import { type ProviderAnswer, type ProviderRequest, Shop } from '../shop.ts'

const STORED_AT = Date.parse('2027-01-05T06:00:00Z')
const IGNORED_VALUES = 'phone=0000000000,customer=walk-in'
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
        CURRENCY: 'JPY',
        GATEWAY_URL: `${providers}/gateway`,
        MAIL: 'off',
        CARRIER: 'off',
      }),
      answer: request => this.#answer(request),
    })
    this.#isStoring = hours === 0
  }

  /** Starts the service with the shop's own fraud model, which shows the test what an order has recorded. */
  startWithOwnModel(settings: NodeJS.ProcessEnv): Promise<void> {
    return this.start({ FRAUD_URL: `${this.providersUrl}/fraud`, ...settings })
  }

  /** Each buyer has an email address of their own, and all have typed the same phone number. */
  buy(orderId: string, customer: string): Promise<void> {
    const signals = { email: `${orderId}@example.com`, phone: '0000000000' }
    const purchase = { customer, amount: 7_200, currency: 'JPY', ts: this.now(), signals }
    return this.send(orderId, 'OrderCreated', purchase)
  }

  /** The shop's own model accepts every order. Before the kill, it does not answer. */
  #answer({ url, key }: ProviderRequest): ProviderAnswer {
    if (!url.startsWith('/fraud')) return { body: { receiptId: key } }
    return this.#isStoring ? undefined : { body: { decision: 'accept', probability: 0.01, model: 'ours' } }
  }
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0).open()
  await shop.start({ IGNORED_VALUES })
  for (const [orderId, customer] of Object.entries({ yen: 'aiko', guest: 'guest', till: 'walk-in' })) {
    await shop.buy(orderId, customer)
    await shop.waitForOrder(orderId, paid)
  }

  await shop.startWithOwnModel({ IGNORED_VALUES })
  for (const [orderId, customer] of Object.entries({
    'yen-2': 'aiko',
    'guest-2': 'guest',
    'till-2': 'walk-in',
  })) {
    await shop.buy(orderId, customer)
    await shop.waitFor(() => shop.requests[orderId], { url: '/fraud/score' })
  }
}
