/** What an order of any version tells its after-sale actor: the selector `sale`. */
import type { StateValue } from 'xstate'
import type { OrderContext } from './order-context.js'
import type { AfterSaleNote } from './order-events.js'
import { cents, isKnown, type Purchase } from './order-facts.js'
import { type Charge, charged, less, spread } from './order-money.js'

/** The `reason` of an order that a chargeback has stopped. */
export const chargedBack = 'charged back'

export interface Sale {
  readonly purchase: Purchase | undefined
  /** The charges, without what the order's cancellation has refunded, will refund, or has left to the staff. */
  readonly kept: readonly Charge[]
  /** No further charge will follow. */
  readonly isCharged: boolean
  /** It is being cancelled or has ended, so it will plan no further refund. */
  readonly isClosed: boolean
  readonly hasEnded: boolean
  /** What the order has learned while it was open. One of version 3 learns nothing. */
  readonly noted: AfterSaleNote | undefined
  /** What its cancellation has refunded, and what it has not because of a chargeback. */
  readonly refunded: number
  readonly withheld: number
  /** It was cancelled by a chargeback alone. */
  readonly isStopped: boolean
  /** Its cancellation has refunded goods that a carrier has, or has delivered. */
  readonly isShippedUnpaid: boolean
}

export interface OrderSnapshot {
  readonly context: OrderContext
  readonly value: StateValue
  readonly status: string
}

export function isFullyCharged({ charges, purchase }: OrderContext): boolean {
  return charges.length === purchase?.instruments.length
}

export function saleOf({ context, value, status }: OrderSnapshot): Sale {
  const { purchase, charges, facts, refunded, withheld = 0, afterSale } = context
  const isCompensating = typeof value === 'object' && 'compensating' in value
  // An order that has failed may be retried, but not one that was terminated.
  const hasEnded = status === 'done' || status === 'stopped'
  const owed = [...(isCompensating ? context.compensations : []), ...context.unresolved].flatMap(one =>
    one.by === 'refund' && charges.some(({ key }) => key === one.key) ? one : [],
  )
  const atCancellation = less(charges, spread(charges, afterSale?.refunded ?? 0))
  const own = spread(atCancellation, cents(refunded + charged(owed)))
  const shipped = purchase?.shipments.filter(({ seller }) =>
    ['HANDED_TO_CARRIER', 'DELIVERED'].some(fact => isKnown(facts, fact, seller)),
  )
  const shippedValue = cents((shipped ?? []).reduce((sum, shipment) => sum + shipment.value, 0))
  return {
    purchase,
    kept: less(charges, own),
    isCharged: isCompensating || hasEnded || (isFullyCharged(context) && charges.length > 0),
    isClosed: isCompensating || hasEnded,
    hasEnded,
    noted: afterSale,
    refunded,
    withheld,
    isStopped: context.reason === chargedBack && facts.CANCEL === undefined,
    isShippedUnpaid: own.length > 0 && shippedValue > charged(less(atCancellation, own)),
  }
}
