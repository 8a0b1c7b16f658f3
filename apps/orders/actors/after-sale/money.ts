/** What is left of an order's charges, and what each refund and chargeback takes from them. */
import { isDeepStrictEqual } from 'node:util'
import type { RefundSummary, ReservationRequest, Sale } from '../common/messages.js'
import {
  allocateNewestFirst,
  type Charge,
  roundToCents,
  subtractAmounts,
  sumAmounts,
} from '../common/money.js'
import { messageOf } from '../common/retries.js'
import { paidAmountOf } from '../order/money.js'
import type { PartRefunded } from './activities.js'
import {
  type AfterSale,
  type Chargeback,
  type Failure,
  failedCancellationAmount,
  firstRefund,
  isChargedBack,
  isLost,
  isReturned,
  openDisputeIds,
  type Refund,
  unreversedChargebacks,
} from './context.js'

/** The amounts that these refunds take from each charge. Refused refunds and failed parts take nothing. */
export const countedParts = (refunds: readonly Refund[]): Charge[] => refunds.flatMap(({ parts }) => parts)

/** The charges with their full amounts, before any refund. */
const originalCharges = ({ kept, purchase }: Sale): Charge[] =>
  kept.map((charge, index) => ({ ...charge, amount: purchase!.instruments[index]!.amount }))

export const partKeyOf = ({ key }: Charge, { id }: Refund): string => `${key}:refund:${id}`

const hasCurrencyOf = ({ currency }: Refund | Chargeback, sale: Sale | undefined): boolean =>
  currency === undefined ||
  (sale?.purchase !== undefined && (sale.purchase.currency ?? currency) === currency)

/** The charges with this reference. Returns all if none is given, or if the purchase had no references. */
function filterByReference(
  reference: string | undefined,
  charges: readonly Charge[],
  sale: Sale,
): readonly Charge[] {
  const isNamed = reference !== undefined && sale.purchase?.instruments.some(one => one.reference)
  return isNamed ? charges.filter(one => one.reference === reference) : charges
}

/** Like `allocateNewestFirst`, but a charge of just that amount comes first. */
function allocateExactMatchFirst(charges: readonly Charge[], amount: number): Charge[] {
  const rank = (charge: Charge) => Number(charge.amount === amount)
  return allocateNewestFirst(
    charges.toSorted((a, b) => rank(a) - rank(b)),
    amount,
  )
}

/**
 * What remains of each charge after the refunds and the given chargebacks. A chargeback in another currency takes its
 * whole charge.
 */
export function remainingCharges(
  chargebacks: readonly Chargeback[],
  context: AfterSale,
  sale: Sale,
): Charge[] {
  let left = subtractAmounts(sale.kept, countedParts(context.refunds))
  for (const chargeback of chargebacks) {
    const reference =
      chargeback.reference ?? context.losses?.find(({ id }) => id === chargeback.id)?.reference
    const named = filterByReference(reference, left, sale)
    left = subtractAmounts(
      left,
      hasCurrencyOf(chargeback, sale) ? allocateExactMatchFirst(named, chargeback.amount) : named,
    )
  }
  return left
}

/**
 * What the shop holds of the order, once the refunds that have begun are paid. Undefined if the books cannot tell:
 * before the charge, and after a failed refund that has no amount or belongs to no charge.
 */
export function amountHeld(context: AfterSale): number | undefined {
  const { sale, refunds, failures = [] } = context
  if (!sale?.isCharged) return undefined
  const isUnknown = ({ reference, returned }: Failure) =>
    filterByReference(reference, sale.kept, sale).length > 0 ? !returned : !isReturned(context, reference)
  if (failures.some(isUnknown)) return undefined
  const replacements = refunds.filter(one => one.isReplacement && one.status === 'paid')
  const unreplaced = replacements.reduce(
    (left, { amount }) => left - amount,
    failedCancellationAmount(context),
  )
  const left = sumAmounts(remainingCharges(unreversedChargebacks(context), context, sale))
  return roundToCents(left + Math.max(0, unreplaced))
}

function refundableCharges(context: AfterSale, sale: Sale): Charge[] {
  return remainingCharges(
    unreversedChargebacks(context).filter(({ id }) => isLost(context, id)),
    context,
    sale,
  )
}

/**
 * Sums up the refunds for the order. `parts` is included only if they were not taken from the newest charge first,
 * which the order otherwise assumes.
 */
export function summarizeRefunds(context: AfterSale, sale = context.sale): RefundSummary {
  const taken = countedParts(context.refunds)
  const [refunded, charges] = [sumAmounts(taken), sale && !sale.isClosed ? originalCharges(sale) : []]
  const isNewestFirst = isDeepStrictEqual(
    subtractAmounts(charges, taken),
    subtractAmounts(charges, allocateNewestFirst(charges, refunded)),
  )
  const parts = taken.map(({ key, amount }) => ({ key, amount }))
  return { refunded, isChargedBack: isChargedBack(context), ...(!isNewestFirst && { parts }) }
}

/**
 * Builds the event that updates the order and asks it to reserve the next refund. Refunds are paid one at a time, so
 * nothing is requested while one is being paid.
 */
export function buildReservationRequest(context: AfterSale): ReservationRequest {
  const next = firstRefund(context, 'paying') ? undefined : firstRefund(context, 'waiting')
  const wanted =
    next && openDisputeIds(context).length === 0 && hasCurrencyOf(next, context.sale) ? next.amount : 0
  const { refunded, ...summary } = summarizeRefunds(context)
  return { type: 'AFTER_SALE', refunded, wanted, ...summary }
}

/** Whether the order is still open, and the refunds have changed since it was last told about them. */
export function isOrderOutdated(context: AfterSale, sale: Sale): boolean {
  if (sale.isClosed || sale.hasEnded || sale.noted === undefined) return false
  const { refunded, parts } = summarizeRefunds(context, sale)
  return refunded !== context.asked?.refunded || !isDeepStrictEqual(parts, context.asked.parts)
}

export const paidElsewhereProblem = 'the order is paid elsewhere: refund it there, and send REFUNDED'

/** Accepts or refuses a refund by the order's answer to `asked`. Undefined if the order must be asked again. */
export function decideRefund(refund: Refund, context: AfterSale, sale: Sale): Refund | undefined {
  const refuse = (problem: string): Refund => ({ ...refund, status: 'refused', problem })
  const { refunded, wanted } = context.asked!
  const left = refundableCharges(context, sale)
  if (sale.purchase?.intake?.isPaidElsewhere) return refuse(paidElsewhereProblem)
  if (context.isErasing) return refuse('the order is being erased')
  if (openDisputeIds(context).length > 0) return refuse('a chargeback stands')
  if (!hasCurrencyOf(refund, sale)) return refuse(`the order was charged in ${sale.purchase?.currency}`)
  if (refund.amount > sumAmounts(left))
    return refuse(`${sumAmounts(left) > 0 ? `only ${sumAmounts(left)}` : 'nothing'} is left of the charges`)
  if (wanted !== refund.amount || isOrderOutdated(context, sale)) return undefined
  // An open order must have reserved it, or its cancellation would refund the same money.
  if (!sale.isClosed && sale.noted?.refunded !== roundToCents(refunded + wanted))
    return refuse('the order is open on an earlier version: upgrade it, and send the refund with a new id')
  return { ...refund, status: 'paying', parts: allocateNewestFirst(left, refund.amount) }
}

/** The refund after the gateway has answered for each part. Only what was paid still counts. */
export function applyGatewayAnswers(
  refund: Refund,
  results: readonly PromiseSettledResult<PartRefunded>[],
): Refund {
  const answers = refund.parts.flatMap((part, index) => {
    const result = results[index]
    if (result?.status !== 'fulfilled') return []
    // An operator may settle a call as done without an answer.
    const answer: Partial<PartRefunded> = result.value ?? {}
    const amount = paidAmountOf(answer, part.amount)
    return amount > 0 ? { part: { ...part, amount }, id: answer.refundId } : []
  })
  const parts = answers.map(({ part }) => part)
  // Without a reference, the context stays as 1.0 stored it.
  const ids = answers.filter(({ part, id }) => part.reference && id).map(({ part, id }) => [part.key, id])
  const answered = { ...refund, ...(ids.length > 0 && { gatewayIds: Object.fromEntries(ids) }) }
  const paid = sumAmounts(parts)
  if (paid === refund.amount) return { ...answered, status: 'paid' }
  const failed = results.find(result => result.status === 'rejected')
  const problem = failed ? messageOf(failed.reason) : `the gateway has paid only ${paid}`
  return { ...answered, status: 'failed', problem, parts, paid }
}

/** The refund without the parts that the gateway has reported as failed. */
export function removeFailedParts(refund: Refund, failure: Failure, sale: Sale | undefined): Refund {
  const { id, reference, amount, reason } = failure
  const failed = { ...refund, status: 'failed', problem: `the gateway reports a failure: ${reason}` } as const
  if (refund.isExternal) return { ...failed, parts: [], paid: 0, isUntold: false }
  const named = filterByReference(reference, refund.parts, sale!).filter(part =>
    [refund.id, partKeyOf(part, refund), refund.gatewayIds?.[part.key]].includes(id),
  )
  const freed = amount === undefined ? named : allocateExactMatchFirst(named, amount)
  const parts = subtractAmounts(refund.parts, freed).filter(part => part.amount > 0)
  return { ...failed, parts, paid: sumAmounts(parts) }
}

/**
 * Whether this external refund can replace a failed refund of the cancellation. Together with earlier replacements, it
 * must not exceed the amount that has failed for its payment.
 */
export function fitsFailedCancellation(
  { id, amount, reference }: Pick<Refund, 'id' | 'amount' | 'reference'>,
  context: AfterSale,
): boolean {
  const isOfPayment = (one: Refund | Failure) => !reference || !one.reference || one.reference === reference
  const failures = context.failures?.filter(one => isOfPayment(one) && one.refundId !== id)
  const replaced = context.refunds.filter(
    one => one.isReplacement && one.status === 'paid' && isOfPayment(one),
  )
  return (
    roundToCents(replaced.reduce((sum, one) => sum + one.amount, amount)) <=
    failedCancellationAmount({ ...context, failures })
  )
}

/** Returns all refunds, after allocating to the charges each external refund that the order does not know yet. */
export function allocateExternalRefunds(context: AfterSale, sale: Sale): Refund[] {
  const refunds = context.refunds.map(one => (one.isUntold ? { ...one, parts: [] } : one))
  for (const [index, refund] of refunds.entries())
    if (refund.isUntold)
      refunds[index] = { ...refund, ...allocateExternalRefund(refund, { ...context, refunds }, sale) }
  return refunds
}

function allocateExternalRefund(
  refund: Refund,
  context: AfterSale,
  sale: Sale,
): Pick<Refund, 'parts' | 'doubt' | 'isReplacement'> {
  const named = (charges: readonly Charge[]) => filterByReference(refund.reference, charges, sale)
  const [charges, left] = [named(originalCharges(sale)), named(refundableCharges(context, sale))]
  if (charges.length === 0) return { parts: [], doubt: 'it belongs to no charge of this order' }
  if (!hasCurrencyOf(refund, sale))
    return { parts: [], doubt: `the order was charged in ${sale.purchase?.currency}, so it is not counted` }
  // The failed refund still counts against the charge, so its replacement must not count as well.
  if (
    refund.isReplacement &&
    refund.amount <= roundToCents(sumAmounts(charges) - sumAmounts(named(sale.kept)))
  )
    return { parts: [] }

  // The gateway has already paid this refund. So take free money first, then money that is set aside for a cancellation
  // or a chargeback, and last the money of other refunds, which may still fail.
  const parts: Charge[] = []
  for (const source of [left, subtractAmounts(charges, countedParts(context.refunds)), charges])
    parts.push(
      ...allocateNewestFirst(subtractAmounts(source, parts), roundToCents(refund.amount - sumAmounts(parts))),
    )
  return {
    parts,
    doubt: findReviewReason(refund, context, sale, sumAmounts(left)),
    ...(refund.isReplacement && { isReplacement: false }),
  }
}

function findReviewReason(
  { amount }: Refund,
  context: AfterSale,
  sale: Sale,
  left: number,
): string | undefined {
  const planned = roundToCents(
    sumAmounts(originalCharges(sale)) - sumAmounts(sale.kept) + sale.withheld + (sale.unpaid ?? 0),
  )
  if (openDisputeIds(context).length > 0) return 'a chargeback stood'
  if (planned > 0) return 'the cancellation had planned its own refunds'
  if (amount > left) return `only ${left} was left of the charges`
  if (!sale.isClosed && !sale.noted)
    return 'the order is open on an earlier version, which would refund it again'
  return undefined
}
