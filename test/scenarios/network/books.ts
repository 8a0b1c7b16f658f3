/** What the world outside the service knows of each order. It is also the gateway, the printer and the webhook. */
import { createServer, type IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import { PORTS } from './deployment.ts'
import { now, sleep } from './timeline.ts'

export const AMOUNT = 20

const WEBHOOK_ORDER = ['DECIDED', 'CHARGED', 'BOOKED', 'SETTLED']

export class Order {
  readonly id: string
  readonly placedAt = now()
  /** The idempotency keys of the calls. */
  readonly charges = new Set<string>()
  readonly refunds = new Set<string>()
  readonly prints = new Set<string>()
  /** The type of each webhook, by its id. */
  readonly webhooks = new Map<string, string>()
  /** When ORDERS_OUT stored each decision. */
  readonly decisions: number[] = []
  /** The shop's requests that have had no answer yet. */
  readonly awaited = new Set<string>()
  verdictAt?: number
  chargedAt?: number
  webhookAt?: number
  isCanceled = false

  constructor(id: string) {
    this.id = id
  }

  countWebhooks(type: string): number {
    return [...this.webhooks.values()].filter(one => one === type).length
  }

  /** Empty if each effect has happened as often as it must. */
  findMismatches(): string[] {
    const ifCanceled = Number(this.isCanceled)
    const arrived = [...this.webhooks.values()].filter(type => WEBHOOK_ORDER.includes(type))
    const isInOrder = `${arrived}` === `${WEBHOOK_ORDER.filter(type => arrived.includes(type))}`
    const compare = (what: string, found: number, expected = 1) =>
      found === expected ? [] : [`${found} ${what} instead of ${expected}`]
    return [
      ...[...this.awaited].map(request => `no answer to its ${request}`),
      ...compare('charges', this.charges.size),
      ...compare('refunds', this.refunds.size, ifCanceled),
      ...compare('decisions in ORDERS_OUT', this.decisions.length),
      ...['DECIDED', 'CHARGED', 'BOOKED'].flatMap(type =>
        compare(`${type} webhooks`, this.countWebhooks(type)),
      ),
      ...compare('SETTLED webhooks', this.countWebhooks('SETTLED'), ifCanceled),
      ...(isInOrder ? [] : [`webhooks in the order ${arrived}`]),
      ...(this.prints.size > 1 ? compare('labels', this.prints.size) : []),
    ]
  }
}

export class Books {
  readonly orders: Order[] = []
  /** Calls that came again with the same key, which is allowed. */
  repeats = 0
  repeatedWebhooks = 0

  constructor(address: string) {
    for (const port of [PORTS.providers, PORTS.webhooks])
      createServer({ keepAliveTimeout: 60_000 }, async (request, response) => {
        // A fault may cut a request short.
        const call = await json(request).catch(() => undefined)
        if (call !== undefined) response.end(JSON.stringify(await this.#answer(request, call as Call)))
      }).listen(port, address)
  }

  add(): Order {
    const order = new Order(`o-${this.orders.length}`)
    this.orders.push(order)
    return order
  }

  get(id: string): Order {
    return this.orders[Number(id.slice('o-'.length))]!
  }

  /** Charges and labels take a while, so that faults strike some that are running. */
  async #answer({ url, headers }: IncomingMessage, { orderId, key, type }: Call): Promise<object> {
    const order = this.get(orderId)
    switch (url) {
      case '/charge':
        this.#record(order.charges, key)
        order.chargedAt ??= now()
        await sleep(0.5)
        return { receiptId: `r-${key}` }
      case '/refund':
        this.#record(order.refunds, key)
        return { refunded: order.charges.has(key) }
      case '/print':
        this.#record(order.prints, key)
        await sleep(5)
        return { key }
      case '/':
        if (order.webhooks.has(String(headers['webhook-id']))) this.repeatedWebhooks++
        order.webhooks.set(String(headers['webhook-id']), type)
        if (type === 'DECIDED') order.webhookAt ??= now()
        return {}
      default:
        throw new Error(`the service has called ${url}`)
    }
  }

  #record(keys: Set<string>, key: string): void {
    if (keys.has(key)) this.repeats++
    keys.add(key)
  }
}

type Call = Record<'orderId' | 'key' | 'type', string>
