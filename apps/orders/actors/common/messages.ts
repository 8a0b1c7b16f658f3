/**
 * What an order and its after-sale actor tell each other, by events, by the selector `sale` and by reading each other's
 * state. "How two actors share the refunds" in the service's README shows when each message is used.
 */

import type { Amount, Charge, Payment } from './money.ts'
import type { Purchase } from './purchase.ts'

export const afterSaleType = 'after-sale'

/** What an open order must know before its cancellation refunds anything. */
export interface RefundSummary {
  /** The sum of the refunds that were accepted or reported, and have not failed. */
  readonly refunded: number
  /** What they take from each charge. Absent if they take the latest charge first. */
  readonly parts?: readonly Amount[]
  readonly isChargedBack: boolean
}

/**
 * From the order's after-sale actor. `wanted` is the amount of a further refund, which the order reserves if it can.
 */
export interface ReservationRequest extends RefundSummary {
  readonly type: 'AFTER_SALE'
  readonly at?: never
  readonly wanted: number
}

/** What an order tells its after-sale actor about its money. ../order/sale.ts computes it. */
export interface Sale {
  readonly purchase: Purchase | undefined
  /** The charges, without what the order's cancellation has refunded, will refund, or has left to the staff. */
  readonly kept: readonly Charge[]
  /** No further charge will follow. */
  readonly isCharged: boolean
  /** The order is being cancelled or has ended, so it will plan no further refund. */
  readonly isClosed: boolean
  readonly hasEnded: boolean
  /** The last summary that the order got while it was open, plus its reservation. Version 3 stores none. */
  readonly noted: RefundSummary | undefined
  /** What the cancellation has refunded, and what it has withheld because of a chargeback. */
  readonly refunded: number
  readonly withheld: number
  /** What its cancellation has not refunded, because the gateway had less. */
  readonly unpaid?: number
  /** A chargeback has stopped the order, and nobody has sent a CANCEL. */
  readonly isStopped: boolean
  /** Its cancellation has refunded goods that a carrier has, or has delivered. */
  readonly isShippedUnpaid: boolean
  /** The order was refunded in full before any handover, and no cancellation has stopped its goods. */
  readonly isRefundedUnshipped?: boolean
  /** A part was delivered before the cancellation, and the order cannot tell what the customer owes for it. */
  readonly isRefundUnclear?: boolean
  readonly isShadow?: boolean
}

/** A payment that was never charged. */
export interface Hold extends Payment {
  readonly currency?: string
}

/** What a rejected or cancelled order leaves for its after-sale actor to do (../order/follow-up.ts). */
export interface OrderFollowUp {
  /** What the gateway is to release. */
  readonly holds: readonly Hold[]
  /** The sellers whose shipments were refunded, and that a carrier has reported only after the end. */
  readonly lateShipments: readonly string[]
  /** What the customer is to get back from the shop's platform, including earlier refunds. */
  readonly platformRefund?: number
  /** Whether a further message could add to these. */
  readonly mayChange: boolean
}

/** What an order that is being canceled reads from its after-sale actor. */
export interface RefundStatus {
  readonly isChargedBack: boolean
  /** What the after-sale actor's refunds take from each charge. `otherRefunds` is their sum. */
  readonly taken: readonly Amount[]
  readonly otherRefunds: number
}

/**
 * Usually a boolean that says whether a chargeback stands. It is the full status if a refund has failed, was refused or
 * was external, since the order's own summary may then be out of date.
 */
export type RefundLookup = boolean | RefundStatus

/** Reads other actors. An ask would create the actor that it is sent to. */
export interface LookUps {
  hasOrder(orderId: string): Promise<boolean>
  findClaims(orderId: string): Promise<RefundLookup>
  findEnding(orderId: string): Promise<OrderFollowUp>
}

declare module 'perdure' {
  interface Services {
    /** A program that takes refunds or chargebacks needs these: see `lookUpsIn` in ../look-ups.ts. */
    lookUps?: LookUps
  }
}
