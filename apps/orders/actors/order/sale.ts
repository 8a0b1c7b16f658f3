/**
 * Computes the selector `sale`: what an order of any version tells its after-sale actor about its money. The fields are
 * explained at `Sale` in ../common/messages.ts.
 *
 * Suppose an order was charged 100, the after-sale actor has refunded 30, and the order is then cancelled. The
 * cancellation refunds the other 70. From the moment that it plans this refund, `kept` is 30, so the after-sale actor
 * cannot refund the 70 as well. That actor subtracts its own 30 from `kept`, and finds that nothing is left.
 */
import type { StateValue } from 'xstate'
import type { Sale } from '../common/messages.ts'
import {
  type Amount,
  allocateNewestFirst,
  type Charge,
  roundToCents,
  subtractAmounts,
  sumAmounts,
} from '../common/money.ts'
import type { Shipment } from '../common/purchase.ts'
import type { OrderContext } from './context.ts'
import { isKnown } from './facts.ts'
import { afterSaleRefundParts, paymentAt } from './money.ts'
import { shadowFlagOf, skippedId } from './trial.ts'
import { unknownShipments } from './unknown-shipments.ts'

/** The `reason` of an order that a chargeback has stopped. */
export const chargebackReason = 'charged back'

export interface OrderSnapshot {
  readonly context: OrderContext
  readonly value: StateValue
  readonly status: string
}

export function isFullyCharged({ charges, purchase }: OrderContext): boolean {
  return charges.length === purchase?.instruments.length
}

/** The shipments that a carrier has, or has delivered. */
export function handedOverShipments({ purchase, facts }: OrderContext): Shipment[] {
  return (purchase?.shipments ?? []).filter(({ seller }) =>
    ['HANDED_TO_CARRIER', 'DELIVERED'].some(fact => isKnown(facts, fact, seller)),
  )
}

/**
 * The charges of an order that is being cancelled or has ended. If the shop's platform takes the payments, all of them
 * count as charged, since the platform may have taken them although the order never reached its charge.
 */
function finalCharges({ orderId, purchase, charges }: OrderContext): readonly Charge[] {
  if (!purchase?.intake?.isPaidElsewhere) return charges
  return purchase.instruments.map((_, index) => ({
    ...paymentAt(orderId, purchase, index),
    receiptId: skippedId,
  }))
}

/** The refunds that the cancellation has yet to make, or has left to the staff. Only confirmed charges count. */
function findOwedRefunds(context: OrderContext, isCompensating: boolean): Amount[] {
  // Until a cancellation begins, `compensations` only lists what a cancellation would have to undo.
  const planned = isCompensating ? context.compensations : []
  return [...planned, ...context.unresolved]
    .filter(compensation => compensation.by === 'refund')
    .filter(refund => context.charges.some(({ key }) => key === refund.key))
}

export function saleOf({ context, value, status }: OrderSnapshot): Sale {
  const { purchase, charges, facts, refunded, withheld = 0, afterSale, shortfalls = [] } = context
  const isCompensating = typeof value === 'object' && 'compensating' in value
  // An order that has failed may be retried, so it has not ended. A terminated order has the status `stopped`.
  const hasEnded = status === 'done' || status === 'stopped'
  const isClosed = isCompensating || hasEnded

  // The order stores only the total that its cancellation has refunded, so the share of each charge is worked out
  // again.
  const leftAtCancellation = subtractAmounts(charges, afterSaleRefundParts(afterSale, charges))
  const owed = sumAmounts(findOwedRefunds(context, isCompensating))
  const unpaid = sumAmounts(shortfalls)
  const cancellationParts = allocateNewestFirst(leftAtCancellation, roundToCents(refunded + owed + unpaid))
  // A shortfall was planned as a refund but never paid, so the cancellation has not taken it from its charge.
  const takenByCancellation = subtractAmounts(cancellationParts, shortfalls)

  const shipped = handedOverShipments(context)
  const shippedValue = roundToCents(shipped.reduce((sum, shipment) => sum + shipment.value, 0))
  // A report of an unknown shipment may mean any of the goods.
  const mayHaveLeft = unknownShipments(context).length > 0
  const leftAfterCancellation = sumAmounts(subtractAmounts(leftAtCancellation, cancellationParts))
  // An order that was closed before any handover has stopped its goods, so its full refund needs no attention.
  const areGoodsStopped = isClosed && shipped.length === 0
  return {
    purchase,
    kept: subtractAmounts(isClosed ? finalCharges(context) : charges, takenByCancellation),
    // A closed order charges nothing more, so it counts as charged even if it has no charge.
    isCharged: isClosed || (isFullyCharged(context) && charges.length > 0),
    isClosed,
    hasEnded,
    noted: afterSale,
    refunded,
    withheld,
    isStopped: context.reason === chargebackReason && facts.CANCEL === undefined,
    // The cancellation refunds something, and what the shop keeps is less than the goods that have left are worth.
    isShippedUnpaid: cancellationParts.length > 0 && (mayHaveLeft || shippedValue > leftAfterCancellation),
    ...(unpaid > 0 && { unpaid }),
    ...(context.isRefundedUnshipped && !areGoodsStopped && { isRefundedUnshipped: true }),
    ...(context.isRefundUnclear && { isRefundUnclear: true }),
    ...shadowFlagOf(context),
  }
}
