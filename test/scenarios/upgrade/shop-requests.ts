/** A shop that sends each request once, and records what became of it. */
import assert from 'node:assert/strict'
import { Agent, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { now } from '../network/timeline.ts'

/** Longer than the proxy looks for a member (10 s) and then waits for its answer (25 s). */
const TIMEOUT_MS = 40_000
/** Of five requests, one is a purchase, one reports a delivery, and three read an order. */
const MIX = ['purchase', 'read', 'read', 'delivery', 'read'] as const
/** An order is delivered once so many later orders have been placed. */
const DELIVERY_LAG = 20

export interface Outcome {
  readonly kind: (typeof MIX)[number]
  readonly orderId: string
  /** In seconds, as in the timeline. */
  readonly sentAt: number
  readonly waited: number
  /** The cause, if the request has failed. */
  readonly failure?: string
}

export class ShopRequests {
  readonly outcomes: Outcome[] = []
  /** The orders that the fraud check has accepted. */
  readonly accepted: string[] = []
  /** Purchases that got 202: they are stored, but their verdict took more than 10 s. */
  withoutVerdict = 0
  sent = 0
  #delivered = 0
  readonly #agent = new Agent({ keepAlive: true })
  readonly #url: string
  readonly #token: string

  constructor(url: string, token: string) {
    this.#url = url
    this.#token = token
  }

  get failures(): Outcome[] {
    return this.outcomes.filter(({ failure }) => failure !== undefined)
  }

  /** Places the orders to which the first reads and deliveries refer. These purchases are not measured. */
  async placeFirstOrders(): Promise<void> {
    for (let index = 0; index < DELIVERY_LAG; index++) await this.#send('purchase', `first-${index}`)
    assert.equal(this.accepted.length, DELIVERY_LAG, 'the first orders were not all accepted')
  }

  async sendNext(): Promise<void> {
    const { kind, orderId } = this.#chooseRequest(this.sent++)
    const sentAt = now()
    const failure = await this.#send(kind, orderId).then(
      () => undefined,
      (error: Error) => error.message,
    )
    this.outcomes.push({ kind, orderId, sentAt, waited: now() - sentAt, failure })
  }

  #chooseRequest(index: number): Pick<Outcome, 'kind' | 'orderId'> {
    const kind = MIX[index % MIX.length]!
    if (kind === 'purchase') return { kind, orderId: `o-${index}` }
    if (kind === 'delivery' && this.accepted.length - this.#delivered > DELIVERY_LAG)
      return { kind, orderId: this.accepted[this.#delivered++]! }
    return { kind: 'read', orderId: this.accepted[index % this.accepted.length]! }
  }

  async #send(kind: Outcome['kind'], orderId: string): Promise<unknown> {
    if (kind === 'read') return await this.#call(`/orders/${orderId}`)
    if (kind === 'delivery') return await this.#call('/orders', { orderId, type: 'DELIVERED' })
    const purchase = { orderId, customer: `buyer-of-${orderId}`, amount: 50 }
    const { status, body } = await this.#call('/orders?wait=verdict', purchase)
    if (status === 202) this.withoutVerdict++
    else if (JSON.parse(body).verdict.decision === 'accept') this.accepted.push(orderId)
  }

  /** Rejects unless the status is 200 or 202. Unlike `fetch`, `request` never sends a request again. */
  #call(path: string, message?: object): Promise<{ status: number; body: string }> {
    const options = {
      method: message ? 'POST' : 'GET',
      headers: { 'content-type': 'application/json', authorization: `Bearer ${this.#token}` },
      agent: this.#agent,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    }
    return new Promise((resolve, reject) => {
      request(this.#url + path, options, response => {
        const status = response.statusCode!
        text(response).then(body => {
          if (status === 200 || status === 202) resolve({ status, body })
          else reject(new Error(`${status} ${body.trim() || 'from the proxy, whose log has the cause'}`))
        }, reject)
      })
        .on('error', reject)
        .end(message && JSON.stringify(message))
    })
  }
}
