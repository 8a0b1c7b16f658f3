/** What the staff is told about a case, where that depends on more than its kind. */
import { owedByPlatform } from './after-sale/case-causes.ts'
import type { AfterSale, GatewayNotice } from './after-sale/context.ts'
import { caseIdOf, hasPurchase } from './after-sale/gateway-notices.ts'
import { amountHeld } from './after-sale/money.ts'
import { type Case, caseKinds } from './common/cases.ts'
import type { Sale } from './common/messages.ts'

export interface CaseDetails
  extends Partial<Pick<GatewayNotice, 'reference' | 'amount' | 'currency' | 'dueAt'>> {
  readonly title?: string
  /** The cause, and the next step. */
  readonly text: string
  /** For a refund that was not paid: what the shop still holds of the order, in the purchase's currency. */
  readonly held?: number
  /** Where the text advises the staff to make a refund. */
  readonly refundsAt?: 'shop' | 'gateway' | 'platform'
}

/** How much of an order the carriers have delivered. */
export type Delivery = 'whole' | 'part'

/** The texts that replace those which ask to stop a parcel, once the whole order was delivered. */
const textsAfterDelivery: Partial<Record<GatewayNotice['cause'] | 'platformRefund', string>> = {
  platformRefund:
    'The order was rejected or canceled, but it was delivered, and the shop’s platform has its payment. If you keep the money, close this case with a note. Otherwise, refund the order at the platform, and the case closes when the shop reports that refund.',
  review:
    'Stripe Radar has put this payment in review, and the order was delivered. Approve the payment at Stripe, or refund it.',
  fraudWarning:
    'The card’s bank has reported this payment as fraud, and a chargeback may follow. The order was delivered, so decide whether to refund it.',
  finalDispute:
    'The customer’s bank has taken this payment back and accepts no answer, as with a returned debit. The order was delivered, so ask the customer to pay in another way.',
}

function adaptToDelivery(text: string, cause: keyof typeof textsAfterDelivery, delivery?: Delivery): string {
  const afterDelivery = textsAfterDelivery[cause]
  if (afterDelivery === undefined || delivery === undefined) return text
  if (delivery === 'whole') return afterDelivery
  return `${text} A part of the order was delivered, so only the other parcels can be stopped.`
}

const noticeTexts: Partial<Record<GatewayNotice['cause'] | 'secondPayment', CaseDetails>> = {
  review: {
    title: 'Payment in review at Stripe',
    text: 'Stripe Radar has put this payment in review. Hold the parcel, and approve the payment at Stripe, or cancel the order through the shop.',
  },
  fraudWarning: {
    title: 'Early fraud warning',
    text: 'The card’s bank has reported this payment as fraud, and a chargeback may follow. If the parcel has not left, stop it and cancel the order through the shop. Otherwise, decide whether to refund it.',
  },
  inquiry: {
    title: 'Inquiry from the bank',
    text: 'The customer’s bank asks about this payment. Answer it at Stripe or refund the payment, or it may become a chargeback.',
  },
  secondPayment: {
    title: 'Second payment',
    text: 'Stripe has captured a payment for this order that its purchase does not name, so the customer may have paid twice. Check that at Stripe, and refund this payment there.',
  },
  unnamedPayment: {
    title: 'Payment without a purchase',
    text: 'Stripe captured this payment over a day ago, but the service has no purchase for it. Have the shop send the purchase, or refund the payment at Stripe.',
  },
  unmarkedPayment: {
    title: 'Payment without a mark',
    text: 'The purchase names a payment that Stripe holds, has captured or is collecting. Its metadata lacks the order’s id under the key in STRIPE_MARK (by default perdure_order), so the service leaves it alone. If the order is still waiting and nobody has shipped it, add that mark at Stripe, which the daily check will find. A hold usually expires after 7 days; if it has, cancel the order. If the order has ended and the payment is this order’s, cancel or refund it at Stripe. Have the checkout fixed.',
  },
  missedPayment: {
    title: 'Payment that the order has missed',
    text: 'The customer has paid, but Stripe’s event never came, and someone may have shipped the order by hand. If not, resend that event or have the shop send PAYMENT_APPROVED, which ships the order; if the order has ended, refund the payment at Stripe. If it was shipped and the payment is still a hold, capture it there, which ships nothing.',
  },
  missedCancellation: {
    title: 'Canceled payment of a waiting order',
    text: 'The payment was canceled or has expired, but Stripe’s event never came. If someone has shipped the order by hand, ask the customer to pay. Otherwise, cancel the order.',
  },
  finalDispute: {
    title: 'Payment returned by the bank',
    text: 'The customer’s bank has taken this payment back and accepts no answer, as with a returned debit. Stop the parcel, or ask the customer to pay in another way.',
  },
  unnamedDispute: {
    title: 'Dispute of a second payment',
    text: 'The customer has disputed a payment that the purchase does not name. Accept or answer the dispute at Stripe. If that payment was also refunded, the customer has got the money twice.',
  },
  appeal: {
    title: 'Appeal of a dispute',
    text: 'The dispute of this payment can be appealed. Submit the evidence at Stripe before the deadline, or accept the loss.',
  },
}

const refundAtGateway =
  'The order has ended, and its refund was not paid. Refund it at the gateway, unless someone has done so since, and close this case. A refund through the shop cannot pay it.'

const unknownRefund =
  'The gateway reports that a refund has failed, but the service does not know that refund yet. Look it up at the gateway.'

const refundAtPlatform =
  'A refund was not paid, and the service moves no money for this order. If the customer is still owed it, refund it at the shop’s platform.'

/**
 * No `chargeback` case opens for a payment that the purchase does not name, so the payment's own case mentions the
 * dispute.
 */
const disputedPayment: CaseDetails = {
  title: 'Disputed payment',
  text: 'Stripe has captured a payment that no purchase names, and the customer has disputed it. Accept or answer the dispute at Stripe. Refund the payment only if the shop has won.',
}

function describeUnpaidRefund(id: string, context: AfterSale): CaseDetails {
  const { intake } = context.sale?.purchase ?? {}
  // The id of a case that has opened again ends with a number, as in `unpaidRefund:r-1:2`. A refund's own id may end
  // like that too, so both readings are tried.
  const ids = [id, id.replace(/:\d+$/, '')]
  const failure = context.failures?.find(one => ids.includes(`unpaidRefund:${one.refundId}`))
  // Whether the failed refund was made by the order's cancellation or by a release, or is the replacement of such a
  // refund. The refunds of cancellations and releases are recognized by their absence from `context.refunds`.
  const isOfEnding =
    failure && !context.refunds.some(one => one.id === failure.refundId && !one.isReplacement)
  const details = { reference: failure?.reference, held: amountHeld(context) }
  if (intake?.isPaidElsewhere) return { ...details, text: refundAtPlatform, refundsAt: 'platform' }
  if (!isOfEnding) return { ...details, text: caseKinds.unpaidRefund, refundsAt: 'shop' }
  // A REFUND_FAILED may overtake its REFUNDED, also for an order that has not ended.
  const hasRefundedAtEnd = context.releases !== undefined || hasCancellationRefunds(context.sale)
  if (!hasRefundedAtEnd) return { ...details, text: unknownRefund }
  return { ...details, text: refundAtGateway, refundsAt: 'gateway' }
}

/** The cancellation takes each refund that it plans from `kept`, even before that refund is paid. */
function hasCancellationRefunds(sale: Sale | undefined): boolean {
  return sale?.kept.some(({ amount }, index) => amount < sale.purchase!.instruments[index]!.amount) ?? false
}

/** Returns the text of a case for the staff, with the payment, the amount and the deadline where it has them. */
export function describeCase(
  { id, kind }: Case,
  context: AfterSale | undefined,
  delivery?: Delivery,
): CaseDetails {
  const text = caseKinds[kind]
  if (kind === 'partCancel' || kind === 'reversal' || kind === 'unclearRefund')
    return { text, refundsAt: 'shop' }
  if (context === undefined) return { text }
  if (kind === 'platformRefund')
    return {
      text: adaptToDelivery(text, kind, delivery),
      amount: owedByPlatform(context),
      currency: context.sale?.purchase?.currency,
    }
  if (kind === 'unpaidRefund') return describeUnpaidRefund(id, context)
  // A `dispute` notice has no case of its own. It adds the deadline and the amount to the case of its chargeback.
  const notice = context.notices?.find(
    one => id === (one.cause === 'dispute' ? `chargeback:${one.id}` : caseIdOf(one)),
  )
  if (notice === undefined) return { text }
  const { cause, reference, amount, currency, dueAt } = notice
  const isUnnamed = cause === 'unnamedPayment'
  const dispute = context.notices?.findLast(one => one.cause === 'dispute' && one.reference === reference)
  if (isUnnamed && dispute) return { ...disputedPayment, reference, amount, currency, dueAt: dispute.dueAt }
  // If the order has a purchase that does not name this payment, the customer may have paid twice.
  const own = noticeTexts[isUnnamed && hasPurchase(context) ? 'secondPayment' : cause]
  const fullText = own
    ? `${adaptToDelivery(own.text, cause, delivery)} Closing this case decides nothing, and moves no money.`
    : text
  return { title: own?.title, text: fullText, reference, amount, currency, dueAt }
}
