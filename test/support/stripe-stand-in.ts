/**
 * A local server with the part of Stripe's API that the guide to payments uses. Its keys follow
 * https://docs.stripe.com/api/idempotent_requests: the first response is stored even if it is an error, other parameters
 * are refused, and a key is forgotten after 24 hours.
 */
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

export const WEBHOOK_SECRET = 'whsec_local'
export const KEY_LIFE_MS = 24 * 3_600_000

export type Reply = readonly [status: number, body: object]
type Action = 'list' | 'retrieve' | 'create' | 'confirm' | 'cancel' | 'refund'

/** A request that is `delayed` loses its connection, and is kept for the test to deliver. */
export type Fault = 'lost response' | 'delayed' | '500 without effect' | '500 with effect'

interface Intent {
  readonly id: string
  readonly amount: number
  readonly customer: string | null
  readonly metadata: { readonly order: string | null }
  status: string
  latest_charge: { refunded: boolean } | null
}

export const SERVER_ERROR: Reply = [
  500,
  { error: { type: 'api_error', message: 'An unknown error occurred' } },
]

function invalid(code: string): Reply {
  return [400, { error: { type: 'invalid_request_error', code, message: code } }]
}

export class IdempotencyKeys {
  readonly #keys = new Map<string, { request: string; at: number; reply: Reply }>()

  runOnce(key: string, request: string, now: number, act: () => Reply): Reply {
    const known = this.#keys.get(key)
    if (known && now - known.at < KEY_LIFE_MS)
      return known.request === request
        ? known.reply
        : [400, { error: { type: 'idempotency_error', message: 'the key was used with other parameters' } }]
    const reply = structuredClone(act())
    if (key) this.#keys.set(key, { request, at: now, reply })
    return reply
  }
}

export class StripeAccount {
  readonly intents: Intent[] = []
  /** Each charge in cents, and each refund as a negative number. */
  readonly movements: number[] = []
  readonly delayed: (() => Reply)[] = []
  faults: Partial<Record<Action, Fault>> = {}
  now: () => number = () => 0
  onRequest: (action: Action) => void = () => {}
  readonly #keys = new IdempotencyKeys()

  /** Charges the card, as when the customer has authenticated. */
  pay(intent: Intent): void {
    intent.status = 'succeeded'
    intent.latest_charge = { refunded: false }
    this.movements.push(intent.amount)
  }

  /** Returns undefined if the connection is to break. */
  respond(method: string, url: URL, body: string, key: string): Reply | undefined {
    const [, , resource, id, verb = 'create'] = url.pathname.split('/')
    if (method === 'GET') return this.#act(id ? 'retrieve' : 'list', id, url.searchParams)
    const action = resource === 'refunds' ? 'refund' : (verb as Action)
    this.onRequest(action)
    const fault = this.faults[action]
    const deliver = (): Reply =>
      this.#keys.runOnce(key, `${url.pathname}?${body}`, this.now(), () => {
        if (fault === '500 without effect') return SERVER_ERROR
        const reply = this.#act(action, id, new URLSearchParams(body))
        return fault === '500 with effect' ? SERVER_ERROR : reply
      })
    if (fault === 'delayed') this.delayed.push(deliver)
    else if (fault === 'lost response') deliver()
    else return deliver()
    return undefined
  }

  #act(action: Action, id: string | undefined, params: URLSearchParams): Reply {
    if (action === 'create') return this.#create(params)
    if (action === 'list') {
      const data = this.intents.filter(({ customer }) => customer === params.get('customer')).reverse()
      return [200, { object: 'list', data, has_more: false }]
    }
    const intent = this.intents.find(one => one.id === (id ?? params.get('payment_intent')))
    if (!intent) return invalid('resource_missing')
    if (action === 'retrieve') {
      const isExpanded = params.get('expand[0]') === 'latest_charge'
      return [200, isExpanded ? intent : { ...intent, latest_charge: intent.latest_charge && 'ch_1' }]
    }
    if (action === 'refund') return this.#refund(intent)
    if (!intent.status.startsWith('requires_')) return invalid('payment_intent_unexpected_state')
    const card = params.get('payment_method')
    if (action === 'cancel') intent.status = 'canceled'
    else if (card === 'pm_card_visa') this.pay(intent)
    else if (card === 'pm_card_authenticationRequired') intent.status = 'requires_action'
    else if (card === 'pm_card_chargeDeclined')
      return [
        402,
        { error: { type: 'card_error', code: 'card_declined', message: 'Your card was declined.' } },
      ]
    else return invalid('resource_missing')
    return [200, intent]
  }

  #create(params: URLSearchParams): Reply {
    const intent: Intent = {
      id: `pi_${this.intents.length + 1}`,
      amount: Number(params.get('amount')),
      customer: params.get('customer'),
      metadata: { order: params.get('metadata[order]') },
      status: 'requires_payment_method',
      latest_charge: null,
    }
    if (intent.amount < 50) return invalid('amount_too_small')
    this.intents.push(intent)
    return [200, intent]
  }

  #refund({ latest_charge: charge, amount }: Intent): Reply {
    if (!charge) return invalid('payment_intent_unexpected_state')
    if (charge.refunded) return invalid('charge_already_refunded')
    charge.refunded = true
    this.movements.push(-amount)
    return [200, { id: 're_1', status: 'succeeded', amount }]
  }
}

export async function serveStripe(account: () => StripeAccount): Promise<{ port: number; close(): void }> {
  const server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const url = new URL(request.url!, 'http://127.0.0.1')
    const key = String(request.headers['idempotency-key'] ?? '')
    const reply = account().respond(request.method!, url, await text(request), key)
    if (!reply) response.destroy()
    else response.writeHead(reply[0], { 'content-type': 'application/json' }).end(JSON.stringify(reply[1]))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { port: (server.address() as AddressInfo).port, close: () => server.close().closeAllConnections() }
}

export function signedWebhook(
  type: string,
  object: { id: string; failure_reason?: string },
  secret: string = WEBHOOK_SECRET,
): Request {
  const body = JSON.stringify({ id: `evt_${type}_${object.id}`, object: 'event', type, data: { object } })
  const time = Math.floor(Date.now() / 1_000)
  const signature = createHmac('sha256', secret).update(`${time}.${body}`).digest('hex')
  const headers = { 'stripe-signature': `t=${time},v1=${signature}` }
  return new Request('http://127.0.0.1/webhook', { method: 'POST', body, headers })
}
