/** What an order of any version tells its after-sale actor: the selector `sale`. */
import type { StateValue } from 'xstate'
import type { Sale } from '../common/messages.js'
import {
  allocateNewestFirst,
  type Charge,
  roundToCents,
  subtractAmounts,
  sumAmounts,
} from '../common/money.js'
import type { Shipment } from '../common/purchase.js'
import type { OrderContext } from './context.js'
import { isKnown } from './facts.js'
import { afterSaleRefundParts, paymentAt } from './money.js'
import { shadowFlagOf, skippedId } from './trial.js'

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

/** The shop's platform may have taken the payments of an order that never came to its charge. */
function finalCharges({ orderId, purchase, charges }: OrderContext): readonly Charge[] {
  if (!purchase?.intake?.isPaidElsewhere) return charges
  return purchase.instruments.map((_, index) => ({
    ...paymentAt(orderId, purchase, index),
    receiptId: skippedId,
  }))
}

export function saleOf({ context, value, status }: OrderSnapshot): Sale {
  const { purchase, charges, facts, refunded, withheld = 0, afterSale, shortfalls = [] } = context
  const isCompensating = typeof value === 'object' && 'compensating' in value
  // An order that has failed may be retried, but not one that was terminated.
  const hasEnded = status === 'done' || status === 'stopped'
  const owed = [...(isCompensating ? context.compensations : []), ...context.unresolved].flatMap(one =>
    one.by === 'refund' && charges.some(({ key }) => key === one.key) ? one : [],
  )
  const atCancellation = subtractAmounts(charges, afterSaleRefundParts(afterSale, charges))
  const unpaid = sumAmounts(shortfalls)
  const cancellationParts = allocateNewestFirst(
    atCancellation,
    roundToCents(refunded + sumAmounts(owed) + unpaid),
  )
  const shipped = handedOverShipments(context)
  const shippedValue = roundToCents(shipped.reduce((sum, shipment) => sum + shipment.value, 0))
  const isClosed = isCompensating || hasEnded
  return {
    purchase,
    kept: subtractAmounts(
      isClosed ? finalCharges(context) : charges,
      subtractAmounts(cancellationParts, shortfalls),
    ),
    isCharged: isClosed || (isFullyCharged(context) && charges.length > 0),
    isClosed,
    hasEnded,
    noted: afterSale,
    refunded,
    withheld,
    isStopped: context.reason === chargebackReason && facts.CANCEL === undefined,
    isShippedUnpaid:
      cancellationParts.length > 0 &&
      shippedValue > sumAmounts(subtractAmounts(atCancellation, cancellationParts)),
    ...(unpaid > 0 && { unpaid }),
    ...(context.isRefundedUnshipped && (!isClosed || shipped.length > 0) && { isRefundedUnshipped: true }),
    ...(context.isRefundUnclear && { isRefundUnclear: true }),
    ...shadowFlagOf(context),
  }
}
