/** Finds the amount that a case is about, which is often less than its order's total. */
import { owedByCancellation } from '../../actors/after-sale/case-causes.ts'
import { type AfterSale, type Refund, unreversedChargebacks } from '../../actors/after-sale/context.ts'
import type { Case } from '../../actors/common/cases.ts'
import { roundToCents, sumAmounts } from '../../actors/common/money.ts'
import type { OrderContext } from '../../actors/order/context.ts'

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

/** Returns undefined for a case that is about the whole order. */
export function stakeOfOrder(open: Case, { purchase, unresolved }: OrderContext): Stake | undefined {
  if (open.kind === 'partCancel')
    return { amount: purchase?.shipments.find(({ seller }) => seller === subjectOf(open))?.value }
  if (open.kind !== 'unresolved') return undefined
  const refunds = unresolved.filter(step => step.by === 'refund')
  return refunds.length > 0 ? { amount: sumAmounts(refunds) } : undefined
}

/** Returns undefined for a case that is about the whole order, or whose description has its amount. */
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
    case 'unclearRefund':
      return sale?.refunded ? { amount: sale.refunded } : undefined
    case 'unreleased': {
      const failed = releases.filter(({ status }) => status === 'failed')
      return failed.length > 0 ? { amount: sumAmounts(failed), currency: failed[0]!.currency } : undefined
    }
    default:
      return undefined
  }
}

function debtOf(afterSale: AfterSale): Stake | undefined {
  return afterSale.sale && { amount: owedByCancellation(afterSale.sale, afterSale) }
}

function unpaidPartOf(subject: string, afterSale: AfterSale): Stake | undefined {
  const refund = findRefund(subject, afterSale)
  if (refund) return { amount: roundToCents(refund.amount - (refund.paid ?? 0)), currency: refund.currency }
  // The refunds of cancellations and releases are known only by the reports of their failure.
  const failure = afterSale.failures?.find(({ refundId }) => readingsOf(subject).includes(refundId))
  return { amount: failure?.amount ?? (failure?.returned || undefined) }
}

/** The customer has got the smaller of the cancellation's refund and the chargebacks twice. */
function paidTwice(afterSale: AfterSale): Stake {
  const { refunded = 0, purchase } = afterSale.sale ?? {}
  const chargebacks = unreversedChargebacks(afterSale)
  const canCompare = chargebacks.every(
    ({ currency }) => currency === undefined || currency === purchase?.currency,
  )
  if (chargebacks.length === 0 || !canCompare) return { amount: refunded }
  return {
    amount: Math.min(refunded, roundToCents(chargebacks.reduce((sum, { amount }) => sum + amount, 0))),
  }
}
