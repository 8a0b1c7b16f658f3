/** The shop of 1.4, and what it stored: orders that have met a condition of REVIEW_IF, and an import with a fraud. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { type Fields, type ProviderAnswer, type ProviderRequest, Shop } from '../shop.ts'

const STORED_AT = Date.parse('2027-01-03T06:00:00Z')
const secrets = { SIGNAL_KEY: 'the secret of the signals', STAFF_TOKEN: 'staff' }
export const paid = { state: { open: { stage: 'awaitingCarrier' } } }

export class ReleasedShop extends Shop {
  readonly #isStoring: boolean

  /** @param hours the time since the orders were stored */
  constructor(directory: string, hours: number) {
    super({
      directory,
      now: new Date(STORED_AT + hours * 3_600_000).toISOString(),
      settings: providers => ({
        ...secrets,
        FRAUD_URL: `${providers}/fraud`,
        GATEWAY_URL: `${providers}/gateway`,
        MAIL: 'off',
        CARRIER: 'off',
      }),
      answer: request => this.#answer(request),
    })
    this.#isStoring = hours === 0
  }

  buy(orderId: string, fields: Fields = {}): Promise<void> {
    const purchase = { customer: `of-${orderId}`, amount: 100, ts: this.now() }
    return this.send(orderId, 'OrderCreated', { ...purchase, ...fields })
  }

  async mark(entries: Fields[]): Promise<void> {
    const response = await this.request('/marks', 'staff', entries, 'PUT')
    assert.equal(response.status, 200, await response.text())
  }

  /** Runs `npm run import` on a file in which the customer `pardoned` has that many frauds. */
  async importFrauds(count: number): Promise<void> {
    const rows = Array.from({ length: count }, (_, n) => `old-${n},pardoned,50,2026-12-30T10:00:00Z,1`)
    writeFileSync(`${this.path}.csv`, ['id,customer,amount,time,fraud', ...rows].join('\n'))
    await this.run('training/import', [`${this.path}.csv`, '--url', this.url], secrets)
  }

  /** The fraud model accepts every order. Before the kill, it does not answer for `scoring`. */
  #answer({ url, body, key }: ProviderRequest): ProviderAnswer {
    if (!url.startsWith('/fraud')) return { body: { receiptId: key } }
    if (this.#isStoring && body.orderId === 'scoring') return undefined
    return { body: { decision: 'accept', probability: 0.01, model: 'ours' } }
  }
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0).open()
  await shop.start({ REVIEW_IF: 'shop:risk=high,shop:radar>=65' })
  await shop.importFrauds(1)
  await shop.mark([
    { kind: 'allow', customer: 'pardoned', note: 'it was a mistake' },
    { kind: 'block', signal: 'ip', value: '192.0.2.1:51234', note: 'a bot' },
  ])
  await shop.buy('ordinary', { riskInputs: { risk: 'Low', radar: 10 } })
  await shop.buy('allowed', { customer: 'pardoned', riskInputs: { risk: 'High' } })
  await shop.buy('rated', { riskInputs: { risk: 'High', radar: 71 } })
  for (const id of ['ordinary', 'allowed']) await shop.waitForOrder(id, paid)
  await shop.waitForCases(['rated review'])
  await shop.buy('scoring', { riskInputs: { radar: 65 } })
  await shop.waitFor(() => shop.requests.scoring, { url: '/fraud/score' })
}
