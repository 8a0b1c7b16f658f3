/**
 * The PaymentIntents, refunds and disputes of a Stripe account. It shares no code with the service. Its rules are from
 * the doc comments of the SDK's `PaymentIntents`, `Refunds`, `Disputes` and `Events`, and from docs.stripe.com:
 *
 * - A partial capture frees the rest. Since 2025-03-31, neither that nor a cancellation creates a refund.
 * - An intent of Checkout can be canceled only while it is a hold, and one that is processing only in rare cases.
 * - A refund takes at most what is left, and may fail or be canceled later. A charged-back payment takes none.
 * - An inquiry has the events of a dispute, but moves no money. A lost dispute can still be won.
 * - A returned debit is a dispute that takes no answer (`due_by` is 0). An appeal is a status of its dispute.
 * - Funds are also reinstated for the refunded part of a lost dispute.
 * - A review stops no capture. It ends with an approval, a refund, a dispute or a cancellation (`Reviews`).
 * - An early fraud warning is actionable until a dispute or a full refund (`EarlyFraudWarnings`). No event is promised
 *   for that change, so it sends none.
 */
import type Stripe from 'stripe'
import type { Reply } from '#test/support/stripe-stand-in.ts'

type Common = 'id' | 'object' | 'amount' | 'currency' | 'status'
export type Intent = Pick<
  Stripe.PaymentIntent,
  | Common
  | 'amount_capturable'
  | 'amount_received'
  | 'capture_method'
  | 'client_secret'
  | 'metadata'
  | 'review'
> & { isOfCheckout?: boolean }
type Review = Pick<Stripe.Review, 'id' | 'object' | 'open' | 'closed_reason' | 'payment_intent'>
type FraudWarning = Pick<Stripe.Radar.EarlyFraudWarning, 'id' | 'object' | 'actionable' | 'payment_intent'>
type Refund = Pick<Stripe.Refund, Common | 'payment_intent' | 'metadata' | 'reason' | 'failure_reason'>
type Dispute = Pick<Stripe.Dispute, Common | 'payment_intent' | 'reason' | 'created'> & {
  balance_transactions: { amount: number }[]
  evidence_details: Pick<Stripe.Dispute.EvidenceDetails, 'due_by'>
}

export const sumOf = (all: readonly { amount: number }[]) => all.reduce((sum, { amount }) => sum + amount, 0)

export function refusal(code: string, payment_intent?: Intent, status = 400): Reply {
  return [status, { error: { type: 'invalid_request_error', code, message: code, payment_intent } }]
}

export class Account {
  readonly intents: Intent[] = []
  readonly refunds: Refund[] = []
  readonly disputes: Dispute[] = []
  readonly reviews: Review[] = []
  /** The intents whose refunds the account's balance does not cover. */
  readonly uncovered = new Set<Intent>()
  readonly unrefundable = new Set<Intent>()
  onEvent: (type: Stripe.Event.Type, object: { id: string }) => void = () => {}

  /** It waits for the customer, as for 3-D Secure. */
  createIntent(fields: Partial<Intent> & { amount: number }): Intent {
    const id = `pi_${this.intents.length + 1}`
    this.intents.push({
      id,
      object: 'payment_intent',
      currency: 'eur',
      status: 'requires_action',
      capture_method: 'manual',
      amount_capturable: 0,
      amount_received: 0,
      client_secret: `${id}_secret_ofTheBrowser`,
      metadata: {},
      review: null,
      ...fields,
    })
    return this.intents.at(-1)!
  }

  decline(intent: Intent): void {
    intent.status = 'requires_payment_method'
    this.onEvent('payment_intent.payment_failed', intent)
  }

  authorize(intent: Intent): void {
    if (intent.status === 'canceled') return
    Object.assign(intent, { status: 'requires_capture', amount_capturable: intent.amount })
    if (intent.capture_method === 'manual') this.onEvent('payment_intent.amount_capturable_updated', intent)
    else this.capture(intent)
  }

  capture(intent: Intent, amount = intent.amount_capturable): Reply {
    if (intent.status !== 'requires_capture') return refusal('payment_intent_unexpected_state', intent)
    if (amount > intent.amount_capturable) return refusal('amount_too_large', intent)
    Object.assign(intent, { status: 'succeeded', amount_capturable: 0, amount_received: amount })
    this.onEvent('payment_intent.succeeded', intent)
    return [200, intent]
  }

  cancel(intent: Intent): Reply {
    if (!intent.status.startsWith(intent.isOfCheckout ? 'requires_capture' : 'requires_'))
      return refusal('payment_intent_unexpected_state', intent)
    Object.assign(intent, { status: 'canceled', amount_capturable: 0 })
    this.closeReview(intent, 'canceled')
    this.onEvent('payment_intent.canceled', intent)
    return [200, intent]
  }

  refund(intent: Intent, wanted?: number, metadata = {}): Reply {
    const { id: payment_intent, currency } = intent
    const left = intent.amount_received - this.refunded(intent)
    const amount = wanted ?? left
    if (intent.status !== 'succeeded') return refusal('payment_intent_unexpected_state', intent)
    if (this.#withdrawn(intent) > 0) return refusal('charge_disputed')
    if (left === 0) return refusal('charge_already_refunded')
    if (amount > left) return refusal('amount_too_large')
    if (this.unrefundable.has(intent)) return refusal('charge_not_refundable')
    if (this.uncovered.has(intent)) return refusal('balance_insufficient')
    const id = `re_${this.refunds.length + 1}`
    const refund: Refund = {
      id,
      object: 'refund',
      payment_intent,
      amount,
      currency,
      metadata,
      reason: null,
      status: 'succeeded',
    }
    this.refunds.push(refund)
    this.closeReview(intent, 'refunded')
    this.onEvent('refund.created', refund)
    this.onEvent('refund.updated', refund)
    return [200, refund]
  }

  failRefund(refund: Refund, status: 'failed' | 'canceled' = 'failed'): void {
    Object.assign(refund, { status, failure_reason: 'expired_or_canceled_card' })
    this.onEvent('refund.updated', refund)
    if (status === 'failed') this.onEvent('refund.failed', refund)
  }

  dispute(intent: Intent, status: Dispute['status'] = 'needs_response'): Dispute {
    const dispute: Dispute = {
      id: `du_${this.disputes.length + 1}`,
      object: 'dispute',
      payment_intent: intent.id,
      amount: intent.amount_received,
      currency: intent.currency,
      reason: 'fraudulent',
      status,
      created: Math.floor(Date.now() / 1_000),
      balance_transactions: [],
      evidence_details: { due_by: status === 'lost' ? 0 : Math.floor(Date.now() / 1_000) + 10 * 86_400 },
    }
    this.disputes.push(dispute)
    this.closeReview(intent, 'disputed')
    if (status === 'needs_response' || status === 'lost') this.moveFunds(dispute, -dispute.amount)
    this.onEvent('charge.dispute.created', dispute)
    return dispute
  }

  returnDebit(intent: Intent): Dispute {
    const dispute = this.dispute(intent, 'lost')
    this.onEvent('charge.dispute.closed', dispute)
    return dispute
  }

  offerAppeal(dispute: Dispute): void {
    dispute.status = 'appeal_needs_response'
    dispute.evidence_details.due_by! += 30 * 86_400
    this.onEvent('charge.dispute.updated', dispute)
  }

  escalate(inquiry: Dispute): void {
    inquiry.status = 'needs_response'
    this.moveFunds(inquiry, -inquiry.amount)
    this.onEvent('charge.dispute.updated', inquiry)
  }

  close(dispute: Dispute, status: 'won' | 'lost' | 'warning_closed'): void {
    dispute.status = status
    const refunded = this.refunded(this.intents.find(({ id }) => id === dispute.payment_intent)!)
    if (status === 'won') this.moveFunds(dispute, -sumOf(dispute.balance_transactions))
    if (status === 'lost' && refunded > 0) this.moveFunds(dispute, refunded)
    this.onEvent('charge.dispute.closed', dispute)
  }

  moveFunds(dispute: Dispute, amount: number): void {
    dispute.balance_transactions.push({ amount })
    this.onEvent(amount < 0 ? 'charge.dispute.funds_withdrawn' : 'charge.dispute.funds_reinstated', dispute)
  }

  openReview(intent: Intent): Review {
    const id = `prv_${this.reviews.length + 1}`
    const review: Review = {
      id,
      object: 'review',
      open: true,
      closed_reason: null,
      payment_intent: intent.id,
    }
    this.reviews.push(review)
    intent.review = id
    this.onEvent('review.opened', review)
    return review
  }

  closeReview(intent: Intent, closed_reason: Review['closed_reason'] = 'approved'): void {
    const review = this.reviews.find(({ id }) => id === intent.review)
    intent.review = null
    if (review) this.onEvent('review.closed', Object.assign(review, { open: false, closed_reason }))
  }

  warnOfFraud(intent: Intent): FraudWarning {
    const warning: FraudWarning = {
      id: `issfr_${intent.id}`,
      object: 'radar.early_fraud_warning',
      actionable: this.balanceOf(intent) > 0,
      payment_intent: intent.id,
    }
    this.onEvent('radar.early_fraud_warning.created', warning)
    return warning
  }

  refundsOf({ id }: Intent): Refund[] {
    return this.refunds.filter(({ payment_intent }) => payment_intent === id)
  }

  refunded(intent: Intent): number {
    return sumOf(this.refundsOf(intent).filter(({ status }) => status === 'succeeded'))
  }

  /** What the shop has of this payment, before fees. */
  balanceOf(intent: Intent): number {
    return intent.amount_received - this.refunded(intent) - this.#withdrawn(intent)
  }

  #withdrawn({ id }: Intent): number {
    return -sumOf(this.disputes.flatMap(one => (one.payment_intent === id ? one.balance_transactions : [])))
  }
}
