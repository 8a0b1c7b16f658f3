/**
 * When the after-sale actor next asks its order, or reads the order's history. It must poll, since an order announces
 * neither its purchase nor its charge, and an order of version 3 does not announce its end.
 */
import { dayMs } from '../common/time.ts'
import { type AfterSale, firstRefund, unmatchedClaims, unreversedChargebacks } from './context.ts'
import { earlyPayments } from './gateway-notices.ts'

const delayMsMin = 1_000

/**
 * An ended order is deleted when `retainMs` has passed since the last entry of its history. Each ask adds an entry, so
 * an ask at this interval keeps the order.
 */
const keepOrderMs = 7 * dayMs

/** How long a cancelled order's history is polled for late messages from the stream. */
export const rereadMs = 30 * dayMs

/** Whether the actor waits for something that only the order can tell it, or has news that the order lacks. */
export function mustPollOrder(context: AfterSale): boolean {
  const { sale, refunds } = context
  // A captured payment waits for its purchase.
  if (earlyPayments(context).length > 0) return true
  // A refund or a chargeback waits for the order's charge, or a refund for its reservation.
  if (unmatchedClaims(context).length > 0 || firstRefund(context, 'waiting') !== undefined) return true
  if (sale === undefined) return false
  // The order has not recorded an external refund.
  if (sale.isCharged && refunds.some(refund => refund.isUntold)) return true
  // The order has neither ended nor recorded a chargeback.
  return !sale.hasEnded && unreversedChargebacks(context).length > 0 && !sale.noted?.isChargedBack
}

/** The delay of the state `waiting`. */
export function nextPollMs(context: AfterSale): number {
  return Math.min(nextAskMs(context), nextRereadMs(context))
}

/**
 * The delay before the next ask: half the time since the latest message, between a second and a day. If a refund came
 * at 12:00, an ask at 12:10 is followed by one at 12:15. If the actor need not poll, it asks only to keep its order.
 */
function nextAskMs(context: AfterSale): number {
  if (!mustPollOrder(context)) return keepOrderMs
  const now = Date.now()
  const payments = earlyPayments(context)
  // For a payment with `isUpdatedAtCharge`, the service reports the order's charge, so frequent asks are not needed.
  const polledPayments = payments.filter(payment => !payment.isUpdatedAtCharge)
  const messageLists = [context.refunds, context.chargebacks, polledPayments]
  // Without any message, the time 0 makes the backoff so long that the limit of a day applies.
  const latestMessageAt = Math.max(...messageLists.map(list => list.at(-1)?.at ?? 0))
  const backoffMs = Math.max(delayMsMin, Math.round((now - latestMessageAt) / 2))

  // An unmatched message gets a case when it is a day old, and the backoff must not delay that.
  const untilCasesMs = [...unmatchedClaims(context), ...payments].map(({ at }) => at + dayMs - now)
  return Math.min(backoffMs, dayMs, ...untilCasesMs.filter(ms => ms > 0))
}

/**
 * The delay before the history is read again. It equals the time that has passed so far, and so doubles each time. The
 * last delay is shortened to end with `rereadMs`.
 */
function nextRereadMs({ rereadsSince }: AfterSale): number {
  if (rereadsSince === undefined) return Number.POSITIVE_INFINITY
  const passedMs = Date.now() - rereadsSince
  return Math.max(delayMsMin, Math.min(passedMs, rereadMs - passedMs))
}
