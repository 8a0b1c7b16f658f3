/**
 * The bookkeeping of the after-sale actor: what is left of an order's charges, and what each refund and chargeback
 * takes from them. The share that a refund takes from one charge is called a part.
 *
 * Suppose an order was paid by a voucher of 20 and then by a card with 80:
 * 1. The shop asks for a refund of 90. `decideRefund` takes from the newest charge first, so the refund has two parts:
 *    80 of the card and 10 of the voucher. Each part is one call to the gateway.
 * 2. The gateway pays the voucher's part, and the card's part fails. `applyGatewayAnswers` marks the refund as failed
 *    and keeps only the paid part, so the card's 80 can be refunded again.
 * 3. The staff refunds the 80 in the gateway's dashboard. Such an external refund is already paid and cannot be
 *    refused. `allocateExternalRefunds` finds its parts, and flags it for review if it does not fit.
 *
 * `sale` is the order's latest answer. `sale.kept` has the order's charges, less what the order's own cancellation
 * refunds. This actor's refunds are not subtracted there. `sale.noted` is the summary of them that the order has
 * stored.
 */
import { isDeepStrictEqual } from 'node:util'
import type { RefundSummary, ReservationRequest, Sale } from '../common/messages.ts'
import {
  allocateNewestFirst,
  type Charge,
  roundToCents,
  subtractAmounts,
  sumAmounts,
} from '../common/money.ts'
import { messageOf } from '../common/retries.ts'
import { paidAmountOf } from '../order/money.ts'
import type { PartRefunded } from './activities.ts'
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
  returnedOf,
  unreversedChargebacks,
} from './context.ts'

/** The amounts that these refunds take from each charge. Refused refunds and failed parts take nothing. */
export const countedParts = (refunds: readonly Refund[]): Charge[] => refunds.flatMap(({ parts }) => parts)

/** The charges with their full amounts, before any refund. The nth charge belongs to the nth payment instrument. */
const originalCharges = ({ kept, purchase }: Sale): Charge[] =>
  kept.map((charge, index) => ({ ...charge, amount: purchase!.instruments[index]!.amount }))

/** The key of the gateway call that pays this refund's part of this charge. */
export const partKeyOf = ({ key }: Charge, { id }: Refund): string => `${key}:refund:${id}`

/**
 * Whether a refund or chargeback is in the purchase's currency. If either names no currency, they count as equal. While
 * the purchase is unknown, a named currency cannot be confirmed, and the result is false.
 */
function hasCurrencyOf({ currency }: Refund | Chargeback, sale: Sale | undefined): boolean {
  if (currency === undefined) return true
  if (sale?.purchase === undefined) return false
  return (sale.purchase.currency ?? currency) === currency
}

/** The charges with this reference. Returns all if none is given, or if the purchase had no references. */
function filterByReference(
  reference: string | undefined,
  charges: readonly Charge[],
  sale: Sale,
): readonly Charge[] {
  const canFilter = reference !== undefined && sale.purchase?.instruments.some(payment => payment.reference)
  return canFilter ? charges.filter(charge => charge.reference === reference) : charges
}

/** Like `allocateNewestFirst`, but a charge of just that amount comes first. */
function allocateExactMatchFirst(charges: readonly Charge[], amount: number): Charge[] {
  // `allocateNewestFirst` begins at the end of the list, so the exact matches are sorted to the end.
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
    // If the CHARGEBACK did not name its payment, its CHARGEBACK_LOST may have.
    const reference =
      chargeback.reference ?? context.losses?.find(({ id }) => id === chargeback.id)?.reference
    const named = filterByReference(reference, left, sale)
    const taken = Math.max(0, roundToCents(chargeback.amount - returnedOf(context, chargeback.id)))
    left = subtractAmounts(
      left,
      hasCurrencyOf(chargeback, sale) ? allocateExactMatchFirst(named, taken) : named,
    )
  }
  return left
}

/**
 * What the shop holds of the order, once the refunds that have begun are paid. Undefined if the books cannot tell:
 * before the charge, and after a failed refund that has no amount or belongs to no charge.
 */
export function amountHeld(context: AfterSale): number | undefined {
  const { sale, failures = [] } = context
  if (!sale?.isCharged) return undefined
  if (failures.some(failure => hasUnknownEffect(failure, context, sale))) return undefined
  const left = sumAmounts(remainingCharges(unreversedChargebacks(context), context, sale))
  // A failed refund of the cancellation is missing from `kept`, but the shop has that money until it replaces the
  // refund.
  return roundToCents(left + amountUnreplaced(context))
}

/** How much of the cancellation's refunds has failed, and has not been refunded at the gateway since. */
export function amountUnreplaced(context: AfterSale): number {
  const unreplaced = context.refunds
    .filter(isPaidReplacement)
    .reduce((rest, { amount }) => rest - amount, failedCancellationAmount(context))
  return Math.max(0, unreplaced)
}

/** Whether the books cannot tell how much money a failed refund has left with the shop. */
function hasUnknownEffect({ reference, returned }: Failure, context: AfterSale, sale: Sale): boolean {
  const belongsToCharge = filterByReference(reference, sale.kept, sale).length > 0
  // `returned` is absent while the refund is still being paid, and 0 if no amount could be credited back.
  if (belongsToCharge) return !returned
  // The books know nothing of a payment that the order never charged, unless the gateway has given all of it back.
  return !isReturned(context, reference)
}

const isPaidReplacement = ({ isReplacement, status }: Refund) => isReplacement && status === 'paid'

/** What remains of each charge after the refunds, and after the chargebacks that the shop has lost. */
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
  const refunded = sumAmounts(taken)
  // Only an open order needs the parts. For any other, the empty list makes `isNewestFirst` true, which omits them.
  const charges = sale && !sale.isClosed ? originalCharges(sale) : []
  const isNewestFirst = isDeepStrictEqual(
    subtractAmounts(charges, taken),
    subtractAmounts(charges, allocateNewestFirst(charges, refunded)),
  )
  const parts = taken.map(({ key, amount }) => ({ key, amount }))
  return { refunded, isChargedBack: isChargedBack(context), ...(!isNewestFirst && { parts }) }
}

/** The oldest refund that waits. Refunds are paid one at a time, so there is none while another is being paid. */
export function findRefundToJudge(context: AfterSale): Refund | undefined {
  return firstRefund(context, 'paying') ? undefined : firstRefund(context, 'waiting')
}

/** Builds the event that tells the order the sum of the refunds, and asks it to reserve the next refund. */
export function buildReservationRequest(context: AfterSale): ReservationRequest {
  const next = findRefundToJudge(context)
  // An open dispute or another currency makes `decideRefund` refuse the refund, so the order need not reserve it.
  const mayBeAccepted = next && openDisputeIds(context).length === 0 && hasCurrencyOf(next, context.sale)
  // With a `wanted` of 0, the order only stores the summary and reserves nothing.
  const wanted = mayBeAccepted ? next.amount : 0
  const { refunded, ...summary } = summarizeRefunds(context)
  return { type: 'AFTER_SALE', refunded, wanted, ...summary }
}

/** Whether the order is still open, and the refunds have changed since it was last told about them. */
export function isOrderOutdated(context: AfterSale, sale: Sale): boolean {
  if (sale.isClosed || sale.hasEnded) return false
  // An order of version 3 stores no summary, so telling it again would change nothing.
  if (sale.noted === undefined) return false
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
  const amountLeft = sumAmounts(left)
  if (refund.amount > amountLeft) {
    return refuse(`${amountLeft > 0 ? `only ${amountLeft}` : 'nothing'} is left of the charges`)
  }

  // The order was asked for another amount, or the refunds have changed while its answer was under way.
  if (wanted !== refund.amount || isOrderOutdated(context, sale)) return undefined
  // An open order must have reserved the refund, or its cancellation would refund the same money.
  const isReserved = sale.noted?.refunded === roundToCents(refunded + wanted)
  if (!sale.isClosed && !isReserved) {
    return refuse('the order is open on an earlier version: upgrade it, and send the refund with a new id')
  }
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
  // The gateway's ids are stored only for parts with a reference, so that other contexts stay as release 1.0 stored
  // them.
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
  // An external refund is a single refund at the gateway, so it fails as a whole.
  if (refund.isExternal) return { ...failed, parts: [], paid: 0, isUntold: false }
  // A report names the whole refund by the shop's id, or one part by the key of its call or by the gateway's id.
  const named = filterByReference(reference, refund.parts, sale!).filter(part =>
    [refund.id, partKeyOf(part, refund), refund.gatewayIds?.[part.key]].includes(id),
  )
  // A report without an amount means that the named parts have failed entirely.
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
  // A refund or failure without a reference may belong to any payment.
  const mayBeSamePayment = (other: Refund | Failure) =>
    !reference || !other.reference || other.reference === reference
  // If this refund's own failure was reported first, that failure is not one of the cancellation's.
  const failures = context.failures?.filter(failure => mayBeSamePayment(failure) && failure.refundId !== id)
  const earlier = context.refunds.filter(refund => isPaidReplacement(refund) && mayBeSamePayment(refund))
  const replacedAmount = roundToCents(earlier.reduce((sum, refund) => sum + refund.amount, amount))
  return replacedAmount <= failedCancellationAmount({ ...context, failures })
}

/** Returns all refunds, after allocating to the charges each external refund that the order does not know yet. */
export function allocateExternalRefunds(context: AfterSale, sale: Sale): Refund[] {
  // Parts from an earlier allocation are dropped. Then each refund is allocated in turn, from what the others have
  // left.
  const refunds = context.refunds.map(refund => (refund.isUntold ? { ...refund, parts: [] } : refund))
  for (const [index, refund] of refunds.entries()) {
    if (!refund.isUntold) continue
    refunds[index] = { ...refund, ...allocateExternalRefund(refund, { ...context, refunds }, sale) }
  }
  return refunds
}

/** Finds the parts of one external refund, and the reason why the staff must review it (`doubt`), if there is one. */
function allocateExternalRefund(
  refund: Refund,
  context: AfterSale,
  sale: Sale,
): Pick<Refund, 'parts' | 'doubt' | 'isReplacement'> {
  const named = (charges: readonly Charge[]) => filterByReference(refund.reference, charges, sale)
  const charges = named(originalCharges(sale))
  const left = named(refundableCharges(context, sale))
  if (charges.length === 0) return { parts: [], doubt: 'it belongs to no charge of this order' }
  if (!hasCurrencyOf(refund, sale)) {
    return { parts: [], doubt: `the order was charged in ${sale.purchase?.currency}, so it is not counted` }
  }
  if (refund.isReplacement) {
    // The cancellation's failed refund still counts against the charge, so its replacement must not count as well.
    const takenByCancellation = roundToCents(sumAmounts(charges) - sumAmounts(named(sale.kept)))
    if (refund.amount <= takenByCancellation) return { parts: [] }
  }

  // The gateway has already paid this refund. So take free money first, then money that is set aside for a cancellation
  // or a chargeback, and last the money of other refunds, which may still fail.
  const parts: Charge[] = []
  const notRefunded = subtractAmounts(charges, countedParts(context.refunds))
  for (const source of [left, notRefunded, charges]) {
    const missing = roundToCents(refund.amount - sumAmounts(parts))
    parts.push(...allocateNewestFirst(subtractAmounts(source, parts), missing))
  }
  return {
    parts,
    doubt: findReviewReason(refund, context, sale, sumAmounts(left)),
    // A replacement that gets here is larger than what the cancellation took, so it counts as an ordinary refund.
    ...(refund.isReplacement && { isReplacement: false }),
  }
}

/** Why an external refund may give the customer too much, or undefined if it fits. `left` was refundable before it. */
function findReviewReason(
  { amount }: Refund,
  context: AfterSale,
  sale: Sale,
  left: number,
): string | undefined {
  const plannedByCancellation = roundToCents(
    sumAmounts(originalCharges(sale)) - sumAmounts(sale.kept) + sale.withheld + (sale.unpaid ?? 0),
  )
  if (openDisputeIds(context).length > 0) return 'a chargeback stood'
  if (plannedByCancellation > 0) return 'the cancellation had planned its own refunds'
  if (amount > left) return `only ${left} was left of the charges`
  // An open order of version 3 or earlier stores no summary, so its cancellation would not know of this refund.
  if (!sale.isClosed && !sale.noted)
    return 'the order is open on an earlier version, which would refund it again'
  return undefined
}
