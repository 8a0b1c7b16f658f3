/**
 * Finds the amount that a case is about, which is often less than its order's total. The staff may pay that amount, so
 * a case has none where the books cannot tell it.
 */
import { owedByCancellation, takenByChargebacks } from '../../actors/after-sale/case-causes.ts'
import {
  type AfterSale,
  amountPaid,
  failedCancellationAmount,
  type Refund,
  unreversedChargebacks,
} from '../../actors/after-sale/context.ts'
import { amountUnreplaced } from '../../actors/after-sale/money.ts'
import type { CaseDetails } from '../../actors/case-details.ts'
import type { Case } from '../../actors/common/cases.ts'
import { roundToCents, sumAmounts } from '../../actors/common/money.ts'
import type { OrderContext } from '../../actors/order/context.ts'
import { amountRefundable, type Books, balanceOf } from './refund-advice.ts'

/** Without a currency, the amount is in that of the purchase. */
interface Stake {
  readonly amount?: number | undefined
  readonly currency?: string | undefined
}

/** Returns `r-1` for the case `unpaidRefund:r-1`, and `refund:r-1` for `unmatched:refund:r-1`. */
export const subjectOf = ({ id, kind }: Case): string => id.slice(kind.length + 1)

/** If the staff has closed a case and its cause comes again, the new case's id ends in a number, as in `r-1:2`. */
const readingsOf = (subject: string): string[] => [subject, subject.replace(/:\d+$/, '')]

export function findRefund(subject: string, afterSale: AfterSale | undefined): Refund | undefined {
  return readingsOf(subject).flatMap(id => afterSale?.refunds.find(refund => refund.id === id) ?? [])[0]
}

/**
 * Returns the amount that a case shows. A case that advises a refund shows no more than can be refunded.
 * @param own the result of `stakeOfOrder` or `stakeAfterSale`
 */
export function stakeToShow(details: CaseDetails, own: Stake | undefined, books: Books): Stake {
  const orderCurrency = books.purchase?.currency
  const { amount = 0, currency = orderCurrency } = details.amount === undefined ? (own ?? {}) : details
  if (details.refundsAt === undefined) return amount > 0 ? { amount, currency } : {}
  // A refund in another currency than the order's would be refused.
  if (currency !== (orderCurrency ?? currency)) return {}
  const owed = Math.min(amount, amountRefundable(details.refundsAt, books) ?? amount)
  return owed > 0 ? { amount: owed, currency } : {}
}

export function stakeOfOrder(
  open: Case,
  context: OrderContext,
  afterSale: AfterSale | undefined,
): Stake | undefined {
  const { purchase, unresolved } = context
  switch (open.kind) {
    case 'review':
      return { amount: purchase?.amount }
    case 'partCancel':
      return { amount: purchase?.shipments.find(({ seller }) => seller === subjectOf(open))?.value }
    case 'unresolved':
      if (afterSale && mayHavePaidOtherwise(afterSale)) return undefined
      return { amount: sumAmounts(unresolved.filter(step => step.by === 'refund')) }
    default:
      return undefined
  }
}

/** Whether the customer may have got the money of a failed refund by a chargeback, or by a refund at the gateway. */
export function mayHavePaidOtherwise(afterSale: AfterSale): boolean {
  // Only a refund that was made outside the service can have a `doubt`.
  const isPaidElsewhere = afterSale.refunds.some(({ doubt, status }) => doubt && status === 'paid')
  return isPaidElsewhere || unreversedChargebacks(afterSale).length > 0
}

export function stakeAfterSale(open: Case, afterSale: AfterSale): Stake | undefined {
  const { sale, chargebacks, refunds, releases = [] } = afterSale
  const subject = subjectOf(open)
  switch (open.kind) {
    case 'chargeback':
      return chargebacks.find(({ id }) => id === subject)
    case 'gatewayRefund':
      return findRefund(subject, afterSale)
    case 'unpaidRefund':
      return subject === '' ? debtOf(afterSale) : unpaidPartOf(subject, afterSale)
    case 'reversal':
      return debtOf(afterSale)
    case 'unmatched':
      return (
        refunds.find(({ id }) => subject === `refund:${id}`) ??
        chargebacks.find(({ id }) => subject === `chargeback:${id}`)
      )
    case 'refundedTwice':
      return paidTwice(afterSale)
    case 'shippedUnpaid':
      // Of several shipments, only some may have left.
      if (sale?.purchase?.shipments.length !== 1) return undefined
      return { amount: roundToCents(sale.refunded - failedCancellationAmount(afterSale)) }
    case 'unreleased': {
      const failed = releases.filter(({ status }) => status === 'failed')
      return { amount: sumAmounts(failed), currency: failed[0]?.currency }
    }
    default:
      return undefined
  }
}

/** What a cancellation has not refunded, less what the customer has got by chargebacks instead. */
function debtOf(afterSale: AfterSale): Stake | undefined {
  const { sale } = afterSale
  return (
    sale && {
      amount: roundToCents(owedByCancellation(sale, afterSale) - takenByChargebacks(sale, afterSale)),
    }
  )
}

function unpaidPartOf(subject: string, afterSale: AfterSale): Stake | undefined {
  const refund = findRefund(subject, afterSale)
  if (refund) return { amount: roundToCents(refund.amount - amountPaid(refund)), currency: refund.currency }
  // The refunds of cancellations and releases are known only by the reports of their failure.
  const failure = afterSale.failures?.find(({ refundId }) => readingsOf(subject).includes(refundId))
  return { amount: roundToCents(Math.min(failure?.amount ?? 0, amountUnreplaced(afterSale))) }
}

/** What the customer has got back beyond what they have paid. */
function paidTwice(afterSale: AfterSale): Stake | undefined {
  // A failure without an amount may be that of the cancellation's refund.
  if (afterSale.failures?.some(({ returned }) => !returned)) return undefined
  return { amount: -(balanceOf(afterSale) ?? 0) }
}
