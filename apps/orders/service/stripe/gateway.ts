/**
 * The gateway's calls, on a PaymentIntent that the shop has created. Each reads the intent first, and changes it only
 * if it is marked for the order, which means that its metadata has the order's id. Stripe captures or cancels an intent
 * once, so those requests need no key of ours.
 */
import { NonRetryableError } from 'perdure'
import Stripe from 'stripe'
import type { PartRefundRequest, ReleaseRequest } from '../../actors/after-sale/activities.ts'
import type { ChargeRequest, RefundRequest } from '../../actors/order/activities.ts'
import { fromMinorUnits, toMinorUnits } from './amounts.ts'
import { PaymentNotReady } from './client.ts'
import type { IntentMarks } from './intent-marks.ts'
import type { Notices } from './notices.ts'
import type { Orders } from './orders.ts'
import { type PaidRefund, payRefund } from './refunds.ts'

type Intent = Stripe.PaymentIntent
type Payment = Pick<ChargeRequest, 'orderId' | 'reference'>

const describeMark = ({ orderId, reference }: Payment, { key }: IntentMarks): string =>
  `${reference} is not this order's: its metadata.${key} must be '${orderId}'`

export class StripeGateway {
  readonly #stripe: Stripe
  readonly #orders: Orders
  readonly #notices: Notices
  readonly #marks: IntentMarks
  readonly #waitsForReviews: boolean

  constructor(
    stripe: Stripe,
    orders: Orders,
    notices: Notices,
    marks: IntentMarks,
    waitsForReviews: boolean,
  ) {
    this.#stripe = stripe
    this.#orders = orders
    this.#notices = notices
    this.#marks = marks
    this.#waitsForReviews = waitsForReviews
  }

  /**
   * Captures the intent's hold, unless the checkout has captured it already. A NonRetryableError ends the attempts to
   * charge. Any other error is retried.
   */
  async charge(request: ChargeRequest): Promise<{ receiptId: string }> {
    const { orderId } = request
    // The notices are read before the intent, so that a review which opens in between is not taken for one that has
    // ended.
    const known = await this.#orders.findNotices(orderId)
    const intent = await this.#findIntent(request)
    if (!intent) throw new NonRetryableError(describeMark(request, this.#marks))
    const mismatch = findMismatch(intent, request)
    if (mismatch) throw new NonRetryableError(mismatch)
    if (await this.#notices.checkFullRefund(orderId, intent))
      throw new NonRetryableError(`${intent.id} was refunded in full`)
    const isInReview = await this.#notices.updateAtCharge(orderId, intent, known)
    if (isInReview && this.#waitsForReviews)
      return await this.#retryLater(request, 'is in review: approve it at Stripe, or cancel the order')
    const { id, status } =
      intent.status === 'requires_capture' ? await this.#capture(intent, request.amount) : intent
    if (status === 'succeeded') return { receiptId: id }
    if (status === 'canceled') throw new NonRetryableError(`${id} was canceled, or its hold has expired`)
    return await this.#retryLater(request, `is not paid yet: its status is ${status}`)
  }

  /** Pays a cancellation's refund. A payment without a receipt was never charged, and is left to `release`. */
  async refund(request: RefundRequest): Promise<{ refunded: boolean; paidAmount?: number }> {
    if (request.receiptId === undefined) return { refunded: false }
    const mark = { perdure_call: 'refund', perdure_key: request.key } as const
    const { paidAmount } = await payRefund(this.#stripe, await this.#getIntent(request), request.amount, mark)
    return { refunded: true, paidAmount }
  }

  async refundPart(request: PartRefundRequest): Promise<PaidRefund> {
    const { key, chargeKey, amount } = request
    return await payRefund(this.#stripe, await this.#getIntent(request), amount, {
      perdure_call: 'refundPart',
      perdure_key: key,
      // The key is `<chargeKey>:refund:<id of the shop's REFUND>`.
      perdure_refund: key.slice(`${chargeKey}:refund:`.length),
    })
  }

  /** Gives back a payment that its ended order has never charged: cancels the hold, or refunds what was captured. */
  async release(request: ReleaseRequest): Promise<{ released: boolean }> {
    const intent = await this.#stripe.paymentIntents.retrieve(request.reference!)
    const mark = await this.#marks.check(request.orderId, intent)
    // An intent without a mark is not changed. If it has succeeded or is processing, the staff gets a case.
    if (mark === 'missing') await this.#notices.reportUnmarked(request.orderId, intent)
    if (mark !== 'own') return { released: false }
    if (intent.status === 'succeeded') return { released: await this.#payBack(intent, request) }
    return { released: intent.status === 'canceled' || (await this.#cancel(intent)) }
  }

  /** Throws an error that makes the charge be retried, unless the order has been canceled meanwhile. */
  async #retryLater({ orderId, reference }: Payment, cause: string): Promise<never> {
    // A canceled order waits for this answer, and the customer may never pay.
    if ((await this.#orders.find(orderId))?.facts.CANCEL !== undefined)
      throw new NonRetryableError(`the order was canceled before ${reference} was paid`)
    throw new PaymentNotReady(`${reference} ${cause}`)
  }

  async #capture({ id, currency }: Intent, amount: number): Promise<Intent> {
    try {
      return await this.#stripe.paymentIntents.capture(id, {
        amount_to_capture: toMinorUnits(amount, currency),
      })
    } catch (error) {
      if (error instanceof Stripe.errors.StripeCardError)
        throw new NonRetryableError(`the capture of ${id} was declined: ${error.code}`)
      throw error
    }
  }

  async #cancel({ id, status }: Intent): Promise<boolean> {
    try {
      await this.#stripe.paymentIntents.cancel(id)
      return true
    } catch (error) {
      // Stripe has refused because the intent is processing, or belongs to a Checkout Session. If it is paid after all,
      // its event repeats the release (events.ts).
      if (status !== 'requires_capture' && error instanceof Stripe.errors.StripeInvalidRequestError)
        return false
      throw error
    }
  }

  /**
   * Refunds a payment that the checkout has captured. If the payment cannot be refunded, or has another amount than the
   * order, this opens a case instead.
   */
  async #payBack(intent: Intent, request: ReleaseRequest): Promise<boolean> {
    const { key, orderId, amount, reference } = request
    if (await this.#notices.checkFullRefund(orderId, intent)) return true
    let problem = findMismatch(intent, request)
    if (!problem) {
      const paid = await payRefund(this.#stripe, intent, amount, {
        perdure_call: 'release',
        perdure_key: key,
      })
      if (!paid.obstacle) return paid.paidAmount > 0
      problem = `${reference} is ${paid.obstacle}`
    }
    const reason = `the order has ended, but its payment was not refunded: ${problem}`
    // The after-sale actor opens a case for a failed refund.
    await this.#orders.send(orderId, { type: 'REFUND_FAILED', id: intent.id, reference, reason })
    return false
  }

  /**
   * Reads the payment's intent, and returns undefined if it is not marked for this order. A 404 is retried, since the
   * secret key of a wrong account must not cancel orders.
   */
  async #findIntent({ orderId, reference }: Payment): Promise<Intent | undefined> {
    const intent = await this.#stripe.paymentIntents.retrieve(reference!)
    return (await this.#marks.check(orderId, intent)) === 'own' ? intent : undefined
  }

  async #getIntent(payment: Payment): Promise<Intent> {
    const intent = await this.#findIntent(payment)
    if (!intent) throw new PaymentNotReady(describeMark(payment, this.#marks))
    return intent
  }
}

/** Says why the intent cannot give exactly this payment. A hold may be larger, since its capture frees the rest. */
function findMismatch(intent: Intent, { amount, currency }: ChargeRequest): string | undefined {
  const { id, status, amount_capturable: held, amount_received: captured } = intent
  if (intent.currency.toUpperCase() !== currency)
    return `${id} is in ${intent.currency.toUpperCase()}, not in ${currency}`
  const wanted = toMinorUnits(amount, currency)
  if (status === 'requires_capture' && held < wanted)
    return `${id} holds only ${fromMinorUnits(held, currency)} of ${amount} ${currency}`
  if (status === 'succeeded' && captured !== wanted)
    return `${id} has captured ${fromMinorUnits(captured, currency)} instead of ${amount} ${currency}`
  return undefined
}
