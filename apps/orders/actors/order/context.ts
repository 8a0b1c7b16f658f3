/** The context of the order machine, and its output. */

import type { RefundSummary } from '../common/messages.ts'
import { type Amount, type Charge, sumAmounts } from '../common/money.ts'
import type { Purchase } from '../common/purchase.ts'
import type { ProfileAnswers } from '../fraud/marks.ts'
import type { FraudVerdict } from '../fraud/scoring.ts'
import type { Facts } from './facts.ts'
import type { Booking, Compensation } from './money.ts'

export interface OrderContext {
  readonly orderId: string
  readonly facts: Facts
  /** The time of the latest event or decision. */
  readonly at: number
  readonly purchase: Purchase | undefined
  /** Kept only until the verdict, which contains the relevant signals. */
  readonly features: ProfileAnswers | undefined
  readonly verdict: FraudVerdict | undefined
  readonly review: Review | undefined
  readonly charges: readonly Charge[]
  readonly messageId: string | undefined
  readonly bookings: readonly Booking[]
  /** Actions to run if the order is cancelled, oldest first. */
  readonly compensations: readonly Compensation[]
  /** Compensations that failed, to be settled by an operator. */
  readonly unresolved: readonly Compensation[]
  /** What the cancellation has refunded. */
  readonly refunded: number
  /**
   * What the cancellation has not refunded because of a chargeback. Any value, even 0, also means that the next refund
   * must be withheld or lowered, because of a chargeback or a refund that was made elsewhere.
   */
  readonly withheld?: number
  /** What the after-sale actor has last told the order about refunds and chargebacks. Absent before its first ask. */
  readonly afterSale?: RefundSummary
  /** The after-sale actor has refunded the whole order before any shipment was handed over. */
  readonly isRefundedUnshipped?: boolean
  /**
   * The total of the after-sale actor's refunds, as the cancellation last read it. Absent unless one of them has
   * failed, was refused or was external.
   */
  readonly otherRefunds?: number
  /** Amounts that the cancellation planned to refund, but that were no longer left at the gateway. */
  readonly shortfalls?: readonly Amount[]
  /** A part was delivered before the cancellation, and the order cannot tell what the customer owes for that. */
  readonly isRefundUnclear?: boolean
  /** The latest CANCEL that named a shipment. */
  readonly partCancel?: { readonly shipment: string; readonly reason: string; readonly at: number }
  /** The carriers' reports whose shipments were not known when they came. A later purchase may list them. */
  readonly unmatchedReports?: readonly { readonly shipment: string; readonly at: number }[]
  /** The order was canceled in a shadow run before its purchase came. Otherwise the purchase records the shadow run. */
  readonly isShadow?: boolean
  /** The ids of the cases that the staff has closed. */
  readonly closedCases?: readonly string[]
  /** Reason for the cancellation. */
  readonly reason: string | undefined
  /** Message of the last activity that failed. */
  readonly failure: string | undefined
  /** The final result. */
  readonly outcome: OrderOutcome | undefined
}

/** A requested review and its answer. */
export interface Review {
  readonly askedAt: number
  /** The deadline, if the shop has set its own time for reviews. Absent if the default of a day applies. */
  readonly dueAt?: number
  readonly answer?: { readonly approved: boolean; readonly by: string; readonly reason?: string }
}

export type OrderOutcome = 'delivered' | 'rejected' | 'cancelled'

export interface OrderOutput {
  readonly outcome: OrderOutcome
  readonly probability: number | undefined
  /** Amounts charged and refunded. */
  readonly charged: number
  readonly refunded: number
  readonly receipts: readonly string[]
  readonly bookings: readonly string[]
  readonly overdue: boolean
  /** Reason for a cancellation or rejection. */
  readonly reason: string | undefined
  /** Compensations that were left to the staff, such as `refund o-1:charge:1`. */
  readonly byHand: readonly string[]
}

export function outputOf(context: OrderContext): OrderOutput {
  const { outcome, charges, refunded, bookings, verdict, review, facts, reason, unresolved } = context
  return {
    // An order ends only in final states, and the outcome is always set before.
    outcome: outcome as OrderOutcome,
    probability: verdict?.probability,
    charged: sumAmounts(charges),
    refunded,
    receipts: charges.map(charge => charge.receiptId),
    bookings: bookings.map(booking => booking.bookingId),
    overdue: facts.ESTIMATED_DELIVERY_DEADLINE !== undefined,
    reason: reason ?? review?.answer?.reason,
    byHand: unresolved.map(({ by, key }) => `${by} ${key}`),
  }
}
