/** The shop of the members bench: it places orders, and receives their webhooks and their entries on `orders.*`. */
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { NatsConnection } from '@nats-io/transport-node'
import { Agent, request } from 'undici'
import { until } from '#test/support/until.ts'

const SUBJECTS = ['orders.enriched', 'orders.decisions']
/** An order causes the webhooks DECIDED, CHARGED and BOOKED, and one entry on each of `SUBJECTS`. */
const DELIVERIES_PER_ORDER = 5

export class Shop implements AsyncDisposable {
  /** The deliveries that had arrived before. */
  repeated = 0
  readonly #agent = new Agent()
  readonly #delivered = new Set<string>()
  readonly #server = createServer(async (webhook, response) => {
    this.#note('webhook', await text(webhook))
    response.end()
  })
  #placed = 0

  /** Returns the settings with which a service sends its webhooks here. */
  async listen(nats: NatsConnection): Promise<NodeJS.ProcessEnv> {
    for (const subject of SUBJECTS)
      nats.subscribe(subject, { callback: (_, message) => this.#note(subject, message.string()) })
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return {
      SHOP_WEBHOOK_URL: `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`,
      SHOP_WEBHOOK_SECRET: `whsec_${Buffer.alloc(24, 'bench').toString('base64')}`,
    }
  }

  /** Places an order that has a new customer and three new signals, and waits for its verdict. */
  async place(serviceUrl: string): Promise<void> {
    const n = this.#placed++
    const unique = (what: string): string => hash('md5', `${what} ${n}`)
    const order = {
      orderId: unique('order'),
      customer: unique('customer'),
      signals: { card: unique('card'), email: `${unique('email')}@example.com`, ip: unique('ip') },
      amount: 45,
      items: [{ sku: 'sku-1', seller: 'seller-1', price: 40, freight: 5 }],
    }
    const { statusCode, body } = await request(`${serviceUrl}/orders?wait=verdict`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(order),
      dispatcher: this.#agent,
    })
    const answer = await body.text()
    if (statusCode >= 300) throw new Error(`an order got ${statusCode}: ${answer}`)
  }

  async untilAllDelivered(): Promise<void> {
    const expected = DELIVERIES_PER_ORDER * this.#placed
    await until(
      () => this.#delivered.size >= expected || undefined,
      () => `${this.#delivered.size} of ${expected} deliveries`,
    )
  }

  #note(channel: string, json: string): void {
    const { orderId, type }: { orderId: string; type: string } = JSON.parse(json)
    const delivery = `${channel} ${orderId} ${type}`
    if (this.#delivered.has(delivery)) this.repeated++
    this.#delivered.add(delivery)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close()
    this.#server.closeAllConnections()
    await this.#agent.destroy()
  }
}
