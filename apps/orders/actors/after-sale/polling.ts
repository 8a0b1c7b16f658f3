/** When the after-sale actor next asks its order, or reads the order's history. */
import { dayMs } from '../common/time.js'
import { type AfterSale, firstRefund, unmatchedClaims, unreversedChargebacks } from './context.js'
import { earlyPayments } from './gateway-notices.js'

/** `retainMs` counts from an order's last entry. Each ask adds one, so asking this often prevents its deletion. */
const keepOrderMs = 7 * dayMs

/** How long a cancelled order's history is polled for late messages from the stream. */
export const rereadMs = 30 * dayMs

/**
 * Whether the actor must poll the order. An order does not announce its purchase or its charge, and one of version 3
 * does not announce its end.
 */
export function mustPollOrder(context: AfterSale): boolean {
  const { sale } = context
  const isUntold =
    sale?.hasEnded === false && unreversedChargebacks(context).length > 0 && !sale.noted?.isChargedBack
  if (sale?.isCharged && context.refunds.some(one => one.isUntold)) return true
  if (earlyPayments(context).length > 0) return true
  return isUntold || unmatchedClaims(context).length > 0 || firstRefund(context, 'waiting') !== undefined
}

/**
 * The delay before the next poll: half the time since the latest message, between a second and a day. It is cut short
 * when an unmatched message becomes a day old, so that its case opens on time.
 */
export function nextAskMs(context: AfterSale): number {
  if (!mustPollOrder(context)) return keepOrderMs
  const early = earlyPayments(context)
  const polled = early.filter(one => !one.isUpdatedAtCharge)
  const latest = Math.max(...[context.refunds, context.chargebacks, polled].map(list => list.at(-1)?.at ?? 0))
  const dueMs = [...unmatchedClaims(context), ...early].map(({ at }) => at + dayMs - Date.now())
  return Math.min(
    Math.max(1_000, Math.round((Date.now() - latest) / 2)),
    dayMs,
    ...dueMs.filter(ms => ms > 0),
  )
}

/** The delay before the history is read again. It doubles each time, until `rereadMs` has passed. */
export function nextRereadMs({ rereadsSince }: AfterSale): number {
  if (rereadsSince === undefined) return Number.POSITIVE_INFINITY
  const passedMs = Date.now() - rereadsSince
  return Math.max(1_000, Math.min(passedMs, rereadMs - passedMs))
}
