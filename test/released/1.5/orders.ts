/** The shop of 1.5, and what it stored: the orders of a bot, two of which a reviewer has rejected together. */
import assert from 'node:assert/strict'
import { type Fields, type ProviderAnswer, type ProviderRequest, Shop } from '../shop.ts'

const STORED_AT = Date.parse('2027-01-04T06:00:00Z')
export const BOT_IP = '198.51.100.7'
export const paid = { state: { open: { stage: 'awaitingCarrier' } } }
export const rejected = { state: 'rejected', review: { reason: 'Rejected in bulk: a bot' } }

export class ReleasedShop extends Shop {
  /** @param hours the time since the orders were stored */
  constructor(directory: string, hours: number, answer = answerAsProviders) {
    super({
      directory,
      now: new Date(STORED_AT + hours * 3_600_000).toISOString(),
      settings: providers => ({
        SIGNAL_KEY: 'the secret of the signals',
        FRAUD_URL: `${providers}/fraud`,
        GATEWAY_URL: `${providers}/gateway`,
        MAIL: 'off',
        CARRIER: 'off',
        REVIEW_IF: 'shop:risklevel=elevated,shop:risklevel=highest',
      }),
      answer,
    })
  }

  buy(orderId: string, fields: Fields = {}): Promise<void> {
    const purchase = { customer: `of-${orderId}`, amount: 5, ts: this.now(), signals: { ip: BOT_IP } }
    return this.send(orderId, 'OrderCreated', { ...purchase, ...fields })
  }

  /** Sends the form that rejects orders with the bot's IP address. */
  async rejectTogether(orderIds: readonly string[], fields: Record<string, string> = {}): Promise<void> {
    const { headers } = await this.#postForm('/sign-in', { token: 'staff' })
    const checkboxes = Object.fromEntries(orderIds.map(id => [`order.${id}`, 'on']))
    const form = { ...checkboxes, note: 'a bot', shownAt: String(STORED_AT), ...fields }
    const cookie = headers.get('set-cookie')!.split(';')[0]
    const response = await this.#postForm('/bulk?id=bot-1&signal=ip', form, cookie)
    assert.ok(response.status < 400, await response.text())
  }

  /** Returns the value of the series that has these labels. A later release may add further labels. */
  async readMetric(name: string, labels: readonly string[] = []): Promise<number> {
    const lines = (await (await this.request('/metrics')).text()).split('\n')
    const series = lines.filter(line => line.split(/[ {]/)[0] === name)
    const found = series.find(line => labels.every(label => line.includes(label)))
    assert.ok(found, `${name} has no series with the labels ${labels}`)
    return Number(found.split(' ').at(-1))
  }

  #postForm(route: string, form: Record<string, string>, cookie = ''): Promise<Response> {
    return fetch(`${this.url}/reviews${route}`, {
      method: 'POST',
      redirect: 'manual',
      headers: { origin: this.url, cookie },
      body: new URLSearchParams(form),
    })
  }
}

/** The fraud model accepts every order. */
export function answerAsProviders({ url, key }: ProviderRequest): ProviderAnswer {
  if (url.startsWith('/fraud')) return { body: { decision: 'accept', probability: 0.01, model: 'ours' } }
  return { body: { receiptId: key } }
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await new ReleasedShop(directory, 0).open()
  await shop.start()
  for (const id of ['bot-1', 'bot-2', 'bot-3', 'stranger'])
    await shop.buy(id, { riskInputs: { risklevel: 'elevated' } })
  await shop.waitForCases(['bot-1 review', 'bot-2 review', 'bot-3 review', 'stranger review'])
  await shop.rejectTogether(['bot-1', 'bot-2'], { block: 'on', days: '7' })
  for (const id of ['bot-1', 'bot-2']) await shop.waitForOrder(id, rejected)
}
