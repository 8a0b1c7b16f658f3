/** Serves an account as Stripe's API does, and posts its events: each twice, in any order, and until it gets a 2xx. */
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import {
  type Fault,
  IdempotencyKeys,
  KEY_LIFE_MS,
  type Reply,
  SERVER_ERROR,
  signedWebhook,
  WEBHOOK_SECRET,
} from '#test/support/stripe-stand-in.ts'
import { Account, type Intent, refusal } from './account.ts'

export const SECRET_KEY = 'sk_test_ofTheStandIn'

/** The events that the manual of 1.1 asks for. */
export const EVENTS_OF_1_1 =
  /^(payment_intent\.(amount_capturable_updated|succeeded|canceled)|refund\.|charge\.dispute\.)/

interface Write {
  readonly request: string
  readonly key: string
  readonly body: string
  readonly fault: Fault | undefined
  outcome?: Reply
}

export class StandIn extends Account implements AsyncDisposable {
  /** `GET pi_1`, `capture pi_1`, `cancel pi_1` or `refunds pi_1`. */
  readonly requests: string[] = []
  /** For the report of a failure. A write that got the stored answer of its key has no `outcome`. */
  readonly writes: Write[] = []
  /** By request, for its next time. */
  readonly faults = new Map<string, Fault>()
  /** By request, the answers to its next times. They are not stored for its key, as that of a rate limit is not. */
  readonly rejections = new Map<string, Reply[]>()
  faultOf = (_request: string): Fault | undefined => undefined
  readonly delayed: (() => Reply)[] = []
  /** The intents whose events wait. */
  readonly muted = new Set<string>()
  /** The intents whose events `payment_intent.*` never arrive. */
  readonly lost = new Set<string>()
  /** The events that have not been acknowledged. */
  readonly undelivered = new Set<{ type: string; intent: string }>()
  /** The events that the webhook endpoint gets. */
  enabledEvents = /./
  /** It is restricted to PaymentIntents and refunds. */
  secretKey = SECRET_KEY
  /** Each gets all events. Its URL is empty while it is down. */
  readonly services: { readonly url: string }[] = []
  eventDelayMs = () => 0
  readonly #keys = new IdempotencyKeys()
  #now = 0
  readonly #server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const reply = await text(request).then(
      body => this.#respond(request, body),
      () => undefined,
    )
    if (!reply) return response.destroy()
    response.writeHead(reply[0], { 'content-type': 'application/json' }).end(JSON.stringify(reply[1]))
  })

  override onEvent = (type: string, object: { id: string }) => {
    if (!this.enabledEvents.test(type) || this.lost.has(object.id)) return
    for (const service of this.services)
      for (const _copy of [1, 2]) void this.#post(service, type, structuredClone(object))
  }

  /** Returns the service's settings. */
  async listen() {
    if (!this.#server.listening) await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return {
      GATEWAY: 'stripe',
      STRIPE_URL: `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`,
      STRIPE_SECRET_KEY: SECRET_KEY,
      STRIPE_WEBHOOK_SECRET: WEBHOOK_SECRET,
    }
  }

  forgetKeys(): void {
    this.#now += KEY_LIFE_MS
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close().closeAllConnections()
  }

  async #post(
    service: { readonly url: string },
    type: string,
    object: { id: string; payment_intent?: string },
  ): Promise<void> {
    const event = { type, intent: object.payment_intent ?? object.id }
    this.undelivered.add(event)
    for (await delay(this.eventDelayMs()); this.#server.listening; await delay(100 + this.eventDelayMs())) {
      if (this.muted.has(event.intent) || !service.url) continue
      const [url, signed] = [`${service.url}/stripe/events`, signedWebhook(type, object)]
      const isTaken = await fetch(url, { method: 'POST', headers: signed.headers, body: await signed.text() })
        .then(response => response.arrayBuffer().then(() => response.ok))
        .catch(() => false)
      if (isTaken) return void this.undelivered.delete(event)
    }
  }

  /** Undefined if the connection is to break. */
  #respond({ method, url, headers }: IncomingMessage, body: string): Reply | undefined {
    const { pathname, search } = new URL(url!, 'http://127.0.0.1')
    const [, , resource, id, verb = resource] = pathname.split('/')
    const params = new URLSearchParams(body || search)
    const intent = this.intents.find(one => one.id === (id ?? params.get('payment_intent')))
    const request = `${method === 'GET' ? method : verb} ${intent?.id ?? id}`
    this.requests.push(request)
    // Stripe masks the middle of the key.
    if (headers.authorization !== `Bearer ${this.secretKey}`)
      return refusal(`Invalid API Key provided: ${headers.authorization?.slice(7)}`, undefined, 401)
    if (!['payment_intents', 'refunds'].includes(resource!) || params.has('expand[0]'))
      return refusal('the key does not have the required permissions', undefined, 403)
    if (!intent) return refusal('resource_missing', undefined, 404)
    const rejection = this.rejections.get(request)?.shift()
    if (rejection) return rejection
    if (method === 'GET') return [200, resource === 'refunds' ? this.#listRefunds(intent, params) : intent]

    const key = String(headers['idempotency-key'] ?? '')
    if (key.length > 255) return refusal('the idempotency key is too long')
    const fault = this.faults.get(request) ?? this.faultOf(request)
    this.faults.delete(request)
    const write: Write = { request, key, body, fault }
    this.writes.push(write)
    const run = () =>
      this.#keys.runOnce(key, `${url} ${body}`, this.#now, () => {
        const reply = fault === '500 without effect' ? SERVER_ERROR : this.#act(verb!, intent, params)
        write.outcome = structuredClone(reply)
        // A refusal has no effect. A 500 in its place would make a partial refund wait a day for its key.
        return fault === '500 with effect' && reply[0] === 200 ? SERVER_ERROR : reply
      })
    if (fault === 'delayed') return void this.delayed.push(run)
    const reply = run()
    return fault === 'lost response' ? undefined : reply
  }

  #listRefunds(intent: Intent, params: URLSearchParams): object {
    const all = this.refundsOf(intent).reverse()
    const from = all.findIndex(({ id }) => id === params.get('starting_after')) + 1
    const to = from + Math.min(100, Number(params.get('limit') ?? 10))
    return { object: 'list', url: '/v1/refunds', data: all.slice(from, to), has_more: to < all.length }
  }

  #act(verb: string, intent: Intent, params: URLSearchParams): Reply {
    if (verb === 'cancel') return this.cancel(intent)
    const given = params.get(verb === 'capture' ? 'amount_to_capture' : 'amount')
    if (given !== null && !/^[1-9]\d*$/.test(given)) return refusal('parameter_invalid_integer')
    const amount = given === null ? undefined : Number(given)
    if (verb === 'capture') return this.capture(intent, amount)
    const metadata = [...params].flatMap(([name, value]) =>
      name.startsWith('metadata[') ? [[name.slice(9, -1), value] as const] : [],
    )
    if (metadata.some(([name, value]) => name.length > 40 || value.length > 500))
      return refusal('the metadata is too long')
    return this.refund(intent, amount, Object.fromEntries(metadata))
  }
}
