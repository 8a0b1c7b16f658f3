/** The causes of the after-sale actor's cases. */
import type { CaseKind } from '../common/cases.js'
import type { Sale } from '../common/messages.js'
import { roundToCents, sumAmounts } from '../common/money.js'
import { dayMs } from '../common/time.js'
import {
  type AfterSale,
  isChargedBack,
  openCases,
  openDisputeIds,
  type Refund,
  reviewReasonOf,
  unmatchedClaims,
  unreversedChargebacks,
} from './context.js'
import { amountHeld, countedParts, remainingCharges } from './money.js'

type CaseId = CaseKind | `${CaseKind}:${string}`

/** The ids of all cases that currently have a cause. */
export function findCaseCauses(context: AfterSale, now: number): string[] {
  const { sale, refunds, cases, incidents = [] } = context
  if (sale?.isShadow) return []
  const wasGivenUp = ({ id }: Refund) =>
    cases.some(one => one.id === `unmatched:refund:${id}` && one.closed?.by)
  const unpaid = refunds.filter(refund => refund.problem !== undefined && !wasGivenUp(refund))
  const late = unmatchedClaims(context).filter(({ at }) => now - at >= dayMs)
  const doubtful = refunds.filter(one => one.status === 'paid' && reviewReasonOf(one, context) !== undefined)
  const causes = new Set([
    ...late.map(({ id }) => id),
    ...unpaid.map(({ id }) => `unpaidRefund:${id}`),
    ...doubtful.map(({ id }) => `gatewayRefund:${id}`),
    ...incidents,
    ...(sale?.isCharged ? findSaleCauses(sale, context) : []),
  ])
  const { closesRefundCasesFrom: from } = context
  if (from === undefined || amountHeld(context) !== 0) return [...causes]
  const earlier = openCases(context).filter(({ since }) => since < from)
  return [...causes].filter(id => !id.startsWith('unpaidRefund') || earlier.some(one => one.id === id))
}

function* findSaleCauses(sale: Sale, context: AfterSale): Generator<CaseId> {
  const [disputes, refunded] = [openDisputeIds(context), sumAmounts(countedParts(context.refunds))]
  for (const id of disputes) yield `chargeback:${id}`
  if (sale.isShippedUnpaid) yield 'shippedUnpaid'
  if (sale.isRefundedUnshipped && refunded >= sumAmounts(sale.kept)) yield 'refundedUnshipped'
  if (disputes.length === 0 && owedByPlatform(context) > 0) yield 'platformRefund'
  if (sale.isRefundUnclear) yield 'unclearRefund'
  if (isChargedBack(context) && sale.refunded > 0) yield 'refundedTwice'

  const notPaid = sale.withheld + (sale.unpaid ?? 0)
  const owed = roundToCents(notPaid + (sale.noted?.refunded ?? 0) - refunded)
  if (notPaid === 0 || owed <= 0) return
  const disputed =
    sumAmounts(remainingCharges([], context, sale)) -
    sumAmounts(remainingCharges(unreversedChargebacks(context), context, sale))
  if (!isChargedBack(context) && context.reversals.length > 0) yield `reversal:${context.reversals.at(-1)}`
  else if (owed > roundToCents(disputed) || (!sale.isStopped && disputes.length > 0)) yield 'unpaidRefund'
}

/** What the shop's platform has yet to refund, after the refunds and chargebacks that were reported. */
export function owedByPlatform(context: AfterSale): number {
  const { sale, platformRefund } = context
  if (!sale?.isClosed || !platformRefund) return 0
  const left = sumAmounts(remainingCharges(unreversedChargebacks(context), context, sale))
  return roundToCents(platformRefund - (sumAmounts(sale.kept) - left))
}

/** Adds a cause that only the staff can end. If they have closed such a case before, this one gets a number. */
export function addIncident({ cases, incidents = [] }: AfterSale, id: CaseId): readonly string[] {
  let free: string = id
  for (let nth = 2; cases.some(one => one.id === free && one.closed?.by); nth++) free = `${id}:${nth}`
  return incidents.includes(free) ? incidents : [...incidents, free]
}
