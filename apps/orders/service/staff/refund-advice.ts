/**
 * Keeps a case from advising a refund that would be refused. The obstacles are those for which the intake and
 * `decideRefund` in actors/after-sale/money.ts refuse a REFUND.
 */
import {
  type AfterSale,
  amountPaid,
  openDisputeIds,
  returnedOf,
  totalRefunded,
  unreversedChargebacks,
} from '../../actors/after-sale/context.ts'
import { remainingCharges } from '../../actors/after-sale/money.ts'
import type { CaseDetails } from '../../actors/case-details.ts'
import type { CaseKind } from '../../actors/common/cases.ts'
import { roundToCents, sumAmounts } from '../../actors/common/money.ts'
import type { Purchase } from '../../actors/common/purchase.ts'

export interface Books {
  readonly purchase: Purchase | undefined
  readonly afterSale: AfterSale | undefined
}

type Place = NonNullable<CaseDetails['refundsAt']>

/** The texts of the cases that advise a refund, without that advice. */
const causes: Partial<Record<CaseKind, string>> = {
  partCancel:
    'The shop tried to cancel one of several shipments, which changed nothing. Cancel its booking with the carrier.',
  reversal: 'The shop has won a chargeback, so it has the money for an order that was canceled.',
  unpaidRefund: 'A refund was not paid.',
  unclearRefund:
    'The order was canceled after a part was delivered, and the customer may have got too much or too little. Check that under Payments.',
}

/**
 * The order's charges, less all refunds and chargebacks. It is negative if the customer has got more than they have
 * paid, and undefined if nothing was charged or the currencies differ.
 */
export function balanceOf(afterSale: AfterSale): number | undefined {
  const { purchase, kept = [], refunded = 0 } = afterSale.sale ?? {}
  if (purchase === undefined || kept.length === 0) return undefined
  const chargebacks = unreversedChargebacks(afterSale)
  const claims = [...chargebacks, ...afterSale.refunds.filter(refund => amountPaid(refund) > 0)]
  if (claims.some(({ currency }) => currency && currency !== (purchase.currency ?? currency)))
    return undefined
  const chargedBack = chargebacks.reduce((sum, { id, amount }) => sum + amount - returnedOf(afterSale, id), 0)
  // The nth charge belongs to the nth payment instrument.
  const charged = purchase.instruments.slice(0, kept.length).reduce((sum, { amount }) => sum + amount, 0)
  return roundToCents(charged - totalRefunded(refunded, afterSale) - chargedBack)
}

/** The most that can be refunded if the shop loses every open dispute. Undefined if the books cannot tell. */
export function amountRefundable(place: Place, { purchase, afterSale }: Books): number | undefined {
  // A refund at the gateway can also replace a failed refund of the cancellation.
  if (place === 'gateway') {
    const balance = afterSale && balanceOf(afterSale)
    return balance && Math.max(0, balance)
  }
  if (!afterSale?.sale?.isCharged) return purchase?.amount
  return sumAmounts(remainingCharges(unreversedChargebacks(afterSale), afterSale, afterSale.sale))
}

/**
 * Returns the text of a case. If the refund that it advises would be refused, the text says what to do instead.
 * @param canRefund whether the service's gateway can pay a REFUND
 */
export function adviseOn(
  kind: CaseKind,
  { text, refundsAt }: CaseDetails,
  books: Books,
  canRefund: boolean,
): string {
  const obstacle = refundsAt && findObstacle(refundsAt, books, canRefund)
  return obstacle ? `${causes[kind]} ${obstacle}` : text
}

function findObstacle(place: Place, books: Books, canRefund: boolean): string | undefined {
  const { purchase, afterSale } = books
  if (afterSale && openDisputeIds(afterSale).length > 0)
    return 'No refund is possible while a chargeback is open. Wait for its result, and then come back to this case.'
  if (amountRefundable(place, books) === 0)
    return 'Nothing is left of the order’s charges, so a refund would be refused. Check under Payments whether another refund has failed.'
  if (place !== 'shop') return undefined
  if (purchase?.intake?.isPaidElsewhere)
    return 'The service moves no money for this order, so refund what is owed at the shop’s platform.'
  if (!canRefund || isBeyondReach(afterSale))
    return 'The service cannot refund this order. Refund what is owed at the gateway, and have the shop report that as REFUNDED.'
  return undefined
}

/** Whether the order is being erased, was deleted while it was open, or is open on a version that takes no refund. */
function isBeyondReach(afterSale: AfterSale | undefined): boolean {
  if (afterSale?.isErasing) return true
  const sale = afterSale?.sale
  if (!sale?.isCharged || sale.isClosed) return false
  return sale.hasEnded || sale.noted === undefined
}
