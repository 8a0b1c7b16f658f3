/**
 * Checkout Sessions for the stand-in's account. The rules are from the SDK's doc comments, and from docs.stripe.com:
 *
 * - The intent gets only the metadata of `payment_intent_data`. A free session has no intent.
 * - Manual capture of the whole intent leaves only the payment methods that support it.
 * - A session with a bank debit is complete while its intent is still processing.
 * - An event has no line items. They are listed in pages.
 * - An intent's `latest_charge` is an id, unless it is expanded. Only a card has a fingerprint and a rating, and an
 *   ordinary account gets no `risk_score`.
 */
import assert from 'node:assert/strict'
import type Stripe from 'stripe'
import type { Account, Intent } from './account.ts'

export type Method = 'card' | 'ideal' | 'sepa_debit'
type Line = Pick<Stripe.LineItem, 'id' | 'description' | 'quantity' | 'amount_total' | 'amount_discount'>
type Session = Pick<
  Stripe.Checkout.Session,
  'id' | 'amount_total' | 'currency' | 'metadata' | 'payment_intent' | 'total_details'
> & {
  shipping_cost: { amount_total: number } | null
  customer_details: Pick<Stripe.Checkout.Session.CustomerDetails, 'email' | 'phone'>
}

/** What the customer enters at Checkout, and how Radar rates the payment. */
export interface Payment {
  readonly currency?: string
  readonly percentOff?: number
  readonly shipping?: number
  readonly email?: string
  readonly phone?: string
  readonly fingerprint?: string
  readonly riskLevel?: string
}

/** Every product costs 10 euros, or as many of another currency's smallest unit. */
const UNIT_AMOUNT = 1_000
const PAGE_SIZE = 10

function readHash(form: URLSearchParams, name: string): Record<string, string> {
  const fields = [...form].filter(([key]) => key.startsWith(`${name}[`))
  return Object.fromEntries(fields.map(([key, value]) => [key.slice(name.length + 1, -1), value]))
}

export class CheckoutSessions {
  readonly #account: Account
  readonly #sessions = new Map<string, { form: URLSearchParams; lines: Line[] }>()
  /** By the id of their intent. */
  readonly #charges = new Map<string, object>()

  constructor(account: Account) {
    this.#account = account
  }

  /** A session's `url` is its id. */
  create(form: URLSearchParams): object {
    const id = `cs_${this.#sessions.size + 1}`
    this.#sessions.set(id, { form, lines: [] })
    return { id, url: id }
  }

  listLineItems(id: string, startingAfter: string | undefined): object {
    const { lines } = this.#sessions.get(id)!
    const from = lines.findIndex(line => line.id === startingAfter) + 1
    return {
      object: 'list',
      data: lines.slice(from, from + PAGE_SIZE),
      has_more: from + PAGE_SIZE < lines.length,
    }
  }

  retrieveIntent(id: string, expand: string | undefined): object {
    const intent = this.#account.intents.find(one => one.id === id)
    return { ...intent, latest_charge: expand === 'latest_charge' ? this.#charges.get(id) : `ch_of_${id}` }
  }

  /** The customer pays. */
  complete(id: string, method: Method, payment: Payment = {}) {
    const { percentOff = 0, shipping = 0, email = `${id}@example.com`, phone = null } = payment
    const { fingerprint = `fp_${id}`, riskLevel = 'normal', currency = 'eur' } = payment
    const { form, lines } = this.#sessions.get(id)!
    if (percentOff > 0) assert.equal(form.get('allow_promotion_codes'), 'true')
    while (form.has(`line_items[${lines.length}][price]`)) {
      const { price = '', quantity } = readHash(form, `line_items[${lines.length}]`)
      const subtotal = UNIT_AMOUNT * Number(quantity)
      const discount = (subtotal * percentOff) / 100
      lines.push({
        id: `li_${lines.length}`,
        description: price,
        quantity: Number(quantity),
        amount_total: subtotal - discount,
        amount_discount: discount,
      })
    }
    const amount = lines.reduce((sum, line) => sum + line.amount_total, shipping)
    const intent = amount > 0 ? this.#pay(form, method, amount, currency) : undefined
    if (intent)
      this.#charges.set(intent.id, {
        outcome: { risk_level: method === 'card' ? riskLevel : 'not_assessed' },
        payment_method_details: { type: method, [method]: method === 'card' ? { fingerprint } : {} },
      })
    const session: Session = {
      id,
      customer_details: { email, phone },
      amount_total: amount,
      currency,
      metadata: readHash(form, 'metadata'),
      payment_intent: intent?.id ?? null,
      shipping_cost: shipping > 0 ? { amount_total: shipping } : null,
      total_details: {
        amount_discount: lines.reduce((sum, line) => sum + line.amount_discount, 0),
        amount_shipping: shipping,
        amount_tax: 0,
      },
    }
    return { session, intent }
  }

  #pay(form: URLSearchParams, method: Method, amount: number, currency: string): Intent {
    const isManual = ['payment_intent_data', `payment_method_options[${method}]`].some(
      name => form.get(`${name}[capture_method]`) === 'manual',
    )
    assert.ok(method === 'card' || !isManual, `Checkout does not offer ${method} with manual capture`)
    const intent = this.#account.createIntent({
      amount,
      currency,
      status: 'processing',
      capture_method: isManual ? 'manual' : 'automatic',
      metadata: readHash(form, 'payment_intent_data[metadata]'),
      isOfCheckout: true,
    })
    if (method !== 'sepa_debit') this.#account.authorize(intent)
    return intent
  }
}
