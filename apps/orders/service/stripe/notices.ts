/** Tells an order's after-sale actor what Stripe knows of its payments. That actor decides which of it is a case. */
import type Stripe from 'stripe'
import type { GatewayNotice } from '../../actors/after-sale/context.ts'
import { fromMinorUnits } from './amounts.ts'
import type { Orders } from './orders.ts'
import { isPaidWith } from './payments.ts'
import { hasFailed, isRefundedInFull, listRefunds } from './refunds.ts'

type Intent = Stripe.PaymentIntent

/**
 * The two revisions of a notice whose cause begins once and ends once, such as a review. Of the notices with one cause
 * and id, the after-sale actor keeps the highest revision, so a late `begun` never replaces `ended`.
 */
const begun = { revision: 0 }
const ended = { revision: 1, isOver: true }

export function noticeOf(
  warning: Stripe.Dispute | Stripe.Review | Stripe.Radar.EarlyFraudWarning,
  reference: string,
): GatewayNotice {
  const about = { id: warning.id, reference }
  if (warning.object === 'review') return { cause: 'review', ...about, ...(warning.open ? begun : ended) }
  if (warning.object !== 'dispute')
    return { cause: 'fraudWarning', ...about, ...(warning.actionable ? begun : ended) }
  // The deadline is 0 if the bank takes no answer. It is also a dispute's revision, so that a later deadline, as of an
  // appeal, replaces an earlier one.
  const dueAt = 1_000 * (warning.evidence_details?.due_by ?? 0)
  const dispute = { ...about, ...(dueAt > 0 && { dueAt }) }
  // Stripe gives an inquiry the form of a dispute, with a status that begins with `warning_`.
  if (!warning.status.startsWith('warning_')) return { cause: 'dispute', ...dispute, revision: dueAt }
  return { cause: 'inquiry', ...dispute, ...(warning.status === 'warning_closed' ? ended : begun) }
}

export class Notices {
  readonly #stripe: Stripe
  readonly #orders: Orders

  constructor(stripe: Stripe, orders: Orders) {
    this.#stripe = stripe
    this.#orders = orders
  }

  async report(orderId: string, intent: Intent, notice: GatewayNotice): Promise<void> {
    await this.#orders.notify(orderId, notice)
    // The event of a refund may have come first, and found no notice to end.
    await this.checkFullRefund(orderId, intent)
  }

  /**
   * Reports a payment that the staff may have to look at.
   * @param cause `unnamedPayment` if no purchase names the intent, and `unmarkedPayment` if the intent's metadata names
   * no order. The two `missed` causes are for an intent that was paid or canceled without its event arriving
   */
  async reportPayment(
    orderId: string,
    intent: Intent,
    cause: 'unnamedPayment' | 'unmarkedPayment' | 'missedPayment' | 'missedCancellation',
  ): Promise<void> {
    const { id, currency } = intent
    const amount = fromMinorUnits(intent.amount_received || intent.amount, currency)
    await this.report(orderId, intent, {
      cause,
      id,
      reference: id,
      ...begun,
      amount,
      currency: currency.toUpperCase(),
      // `updateAtCharge` will send this notice again, so the after-sale actor need not poll for the purchase.
      ...(cause === 'unnamedPayment' && { isUpdatedAtCharge: true }),
      ...(cause === 'missedPayment' && intent.status === 'requires_capture' && { isMissedHold: true }),
    })
  }

  /**
   * Whether the staff has captured a hold that the daily check left to them. They do so for an order that they have
   * shipped by hand, so the capture must not ship it again.
   */
  async isCapturedByStaff(orderId: string, { id, status }: Intent): Promise<boolean> {
    return (
      status === 'succeeded' && (await this.#orders.findNotices(orderId, id)).some(one => one.isMissedHold)
    )
  }

  /**
   * Reports a payment without a mark if it has succeeded. A debit that is processing counts too, since the event of its
   * success will name no order.
   */
  async reportUnmarked(orderId: string, intent: Intent): Promise<void> {
    if (intent.status === 'succeeded' || intent.status === 'processing')
      await this.reportPayment(orderId, intent, 'unmarkedPayment')
  }

  /** Opens a case for a dispute that needs a person, and that the case `chargeback` does not cover. */
  async reportDispute(orderId: string, reference: string, dispute: Stripe.Dispute): Promise<void> {
    const { status, currency } = dispute
    const notice = {
      ...noticeOf(dispute, reference),
      ...(status === 'won' ? ended : begun),
      amount: fromMinorUnits(dispute.amount, currency),
      currency: currency.toUpperCase(),
    }
    const notify = (cause: GatewayNotice['cause']) => this.#orders.notify(orderId, { ...notice, cause })
    const purchase = (await this.#orders.find(orderId))?.purchase
    // The three cases are an appeal that the shop must answer, a dispute of a payment that the purchase does not name,
    // and a dispute that was lost with no chance to answer.
    if (status === 'appeal_needs_response') await notify('appeal')
    else if (purchase && !isPaidWith(purchase, reference)) await notify('unnamedDispute')
    else if (status === 'lost' && notice.dueAt === undefined) await notify('finalDispute')
  }

  /**
   * Brings the known notices up to date when an intent is about to be charged, and returns whether the intent is in
   * review. It reads that from the intent, since a webhook endpoint may not get the events of reviews.
   */
  async updateAtCharge(orderId: string, intent: Intent, known: readonly GatewayNotice[]): Promise<boolean> {
    const { id: reference, review, status } = intent
    for (const notice of known) {
      if (notice.reference === reference) {
        // The purchase names this intent, and the intent has its mark. So the notices `unnamedPayment`,
        // `unmarkedPayment` and `missedPayment` are over, and so is a review that the intent no longer has.
        if (notice.cause === 'review' ? notice.id !== review : notice.cause.endsWith('Payment'))
          await this.#orders.notify(orderId, { ...notice, ...ended })
      } else if (notice.isUpdatedAtCharge) {
        // A new revision makes the after-sale actor read the purchase, and so find a second payment.
        await this.#orders.notify(orderId, { ...notice, revision: ended.revision })
      }
    }
    if (typeof review !== 'string' || status === 'canceled') return false
    await this.#orders.notify(orderId, { cause: 'review', id: review, reference, ...begun })
    // The intent may still name a review whose end an event has already reported.
    return !known.some(({ id, isOver }) => id === review && isOver)
  }

  /**
   * Reads the intent's refunds, and records them with `recordRefunds`, which may end the cases about this payment.
   * Returns whether the intent was refunded in full.
   */
  async checkFullRefund(orderId: string, intent: Intent): Promise<boolean> {
    const refunds = await listRefunds(this.#stripe, intent)
    await this.recordRefunds(orderId, intent, refunds)
    return isRefundedInFull(intent, refunds)
  }

  /** Records that the customer has all of the payment back, or after a failed refund, that this is not so. */
  async recordRefunds(orderId: string, intent: Intent, refunds: readonly Stripe.Refund[]): Promise<void> {
    const { id, status } = intent
    const isReturned = status === 'canceled' || isRefundedInFull(intent, refunds)
    // Each new refund and each failure raises the revision, so an older list never replaces a newer one.
    const revision = refunds.length + refunds.filter(hasFailed).length
    if (isReturned || refunds.some(hasFailed))
      await this.#orders.notify(orderId, {
        cause: 'returned',
        id,
        reference: id,
        revision,
        // The notice `returned` is over when a failed refund has left the money with the shop again.
        isOver: !isReturned,
      })
  }
}
