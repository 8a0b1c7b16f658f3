/**
 * Works out which cases the staff must see for an order after its sale. A cause is the id of a case that should be open
 * now, such as `chargeback:cb-1`. `updateCases` in setup.ts opens a case for each new cause, and closes each case whose
 * cause is gone. ../common/cases.ts says what each kind of case means.
 *
 * Most causes follow from the context: a chargeback is a cause only until the shop has won or lost it. A cause that the
 * context would not show later, such as a hold that could not be released, is stored in `incidents`.
 */
import type { CaseKind } from '../common/cases.ts'
import type { Sale } from '../common/messages.ts'
import { roundToCents, sumAmounts } from '../common/money.ts'
import { dayMs } from '../common/time.ts'
import {
  type AfterSale,
  isChargedBack,
  openCases,
  openDisputeIds,
  type Refund,
  reviewReasonOf,
  unmatchedClaims,
  unreversedChargebacks,
} from './context.ts'
import { amountHeld, countedParts, remainingCharges } from './money.ts'

type CaseId = CaseKind | `${CaseKind}:${string}`

/** The ids of all cases that currently have a cause. */
export function findCaseCauses(context: AfterSale, now: number): string[] {
  const { sale, refunds, cases, incidents = [] } = context
  // An order of a shadow run is only scored, and opens no case.
  if (sale?.isShadow) return []
  // When the staff closes the case of a refund that found no charge, the refund is refused. That needs no second case.
  const wasGivenUp = ({ id }: Refund) =>
    cases.some(stored => stored.id === `unmatched:refund:${id}` && stored.closed?.by)
  // A refund has a `problem` if it was refused or has failed.
  const unpaid = refunds.filter(refund => refund.problem !== undefined && !wasGivenUp(refund))
  // A refund or chargeback is unmatched while the order has no charge. The charge gets a day in which to come.
  const unmatchedForADay = unmatchedClaims(context).filter(({ at }) => now - at >= dayMs)
  const doubtful = refunds.filter(
    refund => refund.status === 'paid' && reviewReasonOf(refund, context) !== undefined,
  )
  const causes = new Set([
    ...unmatchedForADay.map(({ id }) => id),
    ...unpaid.map(({ id }) => `unpaidRefund:${id}`),
    ...doubtful.map(({ id }) => `gatewayRefund:${id}`),
    ...incidents,
    ...(sale?.isCharged ? findSaleCauses(sale, context) : []),
  ])
  return dropSettledRefundCauses([...causes], context)
}

/**
 * Drops the `unpaidRefund` causes if the shop holds no money of the order, since the customer is then owed nothing. The
 * rule applies from `closesRefundCasesFrom` on, so a case that was opened before that time stays open.
 */
function dropSettledRefundCauses(causes: string[], context: AfterSale): string[] {
  const { closesRefundCasesFrom: ruleFrom } = context
  // `amountHeld` is undefined if the books cannot tell what the shop holds. The causes then stay too.
  if (ruleFrom === undefined || amountHeld(context) !== 0) return causes
  const olderCases = openCases(context).filter(({ since }) => since < ruleFrom)
  return causes.filter(id => !id.startsWith('unpaidRefund') || olderCases.some(older => older.id === id))
}

/** The causes that follow from the order's latest answer. The order must have finished charging. */
function* findSaleCauses(sale: Sale, context: AfterSale): Generator<CaseId> {
  const disputes = openDisputeIds(context)
  const refunded = sumAmounts(countedParts(context.refunds))
  for (const id of disputes) yield `chargeback:${id}`
  if (sale.isShippedUnpaid) yield 'shippedUnpaid'
  // A refund that has failed since the order's answer no longer counts, so the full amount is checked again.
  if (sale.isRefundedUnshipped && refunded >= sumAmounts(sale.kept)) yield 'refundedUnshipped'
  // A payment that is disputed, even in part, takes no refund. What the platform owes is a case when the dispute ends.
  if (disputes.length === 0 && owedByPlatform(context) > 0) yield 'platformRefund'
  if (sale.isRefundUnclear) yield 'unclearRefund'
  // `sale.refunded` is what the order's cancellation has refunded.
  if (isChargedBack(context) && sale.refunded > 0) yield 'refundedTwice'
  const debtCause = findCancellationDebtCause(sale, context)
  if (debtCause !== undefined) yield debtCause
}

/** What a cancellation has not refunded, either because a chargeback stood or because the gateway had less. */
export function owedByCancellation(sale: Sale, context: AfterSale): number {
  // `withheld` is the amount held back for a chargeback, and `unpaid` the amount that the gateway no longer had.
  const notPaid = sale.withheld + (sale.unpaid ?? 0)
  if (notPaid === 0) return 0
  // The cancellation has allowed for the refunds that the order had noted. Only further refunds reduce the debt.
  return roundToCents(notPaid + (sale.noted?.refunded ?? 0) - sumAmounts(countedParts(context.refunds)))
}

/** What the chargebacks that stand have taken from the order's charges. */
export function takenByChargebacks(sale: Sale, context: AfterSale): number {
  return roundToCents(
    sumAmounts(remainingCharges([], context, sale)) -
      sumAmounts(remainingCharges(unreversedChargebacks(context), context, sale)),
  )
}

/** The cause for money that a cancellation still owes. */
function findCancellationDebtCause(sale: Sale, context: AfterSale): CaseId | undefined {
  const owed = owedByCancellation(sale, context)
  if (owed <= 0) return undefined

  // The shop has won every chargeback, so it has the money of a cancelled order again.
  if (!isChargedBack(context) && context.reversals.length > 0) return `reversal:${context.reversals.at(-1)}`

  // The chargebacks give the customer less than the cancellation owes.
  if (owed > takenByChargebacks(sale, context)) return 'unpaidRefund'
  // A refund that a cancellation has withheld is a case while the dispute is open, unless only the chargeback has
  // cancelled the order.
  if (!sale.isStopped && openDisputeIds(context).length > 0) return 'unpaidRefund'
  return undefined
}

/** What the shop's platform has yet to refund, after the refunds and chargebacks that were reported. */
export function owedByPlatform(context: AfterSale): number {
  const { sale, platformRefund } = context
  if (!sale?.isClosed || !platformRefund) return 0
  const left = sumAmounts(remainingCharges(unreversedChargebacks(context), context, sale))
  // The difference between `sale.kept` and `left` is what the refunds and chargebacks have already given back.
  return roundToCents(platformRefund - (sumAmounts(sale.kept) - left))
}

/**
 * Returns `incidents` with one more cause. If the staff has already closed a case with this id, the new cause gets a
 * number, as in `unreleased:2`, because a case that the staff has closed never opens again.
 */
export function addIncident({ cases, incidents = [] }: AfterSale, id: CaseId): readonly string[] {
  const isClosedByStaff = (caseId: string) => cases.some(stored => stored.id === caseId && stored.closed?.by)
  let freeId: string = id
  for (let nth = 2; isClosedByStaff(freeId); nth++) freeId = `${id}:${nth}`
  return incidents.includes(freeId) ? incidents : [...incidents, freeId]
}
