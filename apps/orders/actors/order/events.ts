/**
 * The events that an order accepts, and the entries that it publishes. Events have the names and fields of the shop's
 * records. `at` is the time of the event in milliseconds since 1970; events from people may omit it.
 */

import type { ReservationRequest } from '../common/messages.ts'
import type { Intake, TrialMode } from '../common/purchase.ts'

export interface OrderItem {
  readonly sku: string
  readonly seller: string
  /** Of the whole line, whatever its quantity. A coupon's is negative. */
  readonly price: number
  readonly quantity?: number
  readonly freight: number
}

/** A payment instrument of an order. `value` is in the shop's currency. */
export interface OrderPayment {
  readonly type: string
  readonly installments: number
  readonly value: number
  /** The gateway's id of the payment. */
  readonly reference?: string
}

type CarrierReport = {
  readonly at: number
  readonly shipment?: string
  /**
   * Set by the service's intake: a shipment that the purchase does not list opens a case. The events that were stored
   * up to release 1.7 lack this field, and replay without a case.
   */
  readonly checksShipment?: boolean
}

/**
 * Events from the shop. `shipment` is the id of a seller, since each seller ships separately; without it, the event is
 * about all shipments.
 */
export type OrderFact =
  | {
      readonly type: 'PURCHASED'
      readonly at: number
      readonly customer: string
      readonly items: readonly OrderItem[]
      readonly payments: readonly OrderPayment[]
      /** The promised delivery date, in milliseconds since 1970. */
      readonly estimated?: number
      /** Such as `EUR`. */
      readonly currency?: string
      readonly intake?: Intake
    }
  | { readonly type: 'PAYMENT_APPROVED'; readonly at: number }
  | ({ readonly type: 'HANDED_TO_CARRIER' } & CarrierReport)
  | ({
      readonly type: 'DELIVERED'
      /** Set by the service's intake: the order does not wait for a HANDED_TO_CARRIER, which may never come. */
      readonly impliesHandover?: boolean
    } & CarrierReport)
  | { readonly type: 'ESTIMATED_DELIVERY_DEADLINE'; readonly at: number }

/** The customer can cancel at any time, and a reviewer until the first handover. */
export interface Cancellation {
  readonly type: 'CANCEL'
  readonly at?: number
  readonly reason: string
  /** The shipment that the shop has named. Such a cancellation is valid only if the order has no other. */
  readonly onlyShipment?: string
  /** The name of the reviewer who cancels, and their note. */
  readonly reviewer?: string
  readonly note?: string
  /** Set by the service's intake in a shadow run. It counts only if the order has no purchase. */
  readonly isShadow?: boolean
}

/** A reviewer's answer to REVIEW_ASKED. */
export type ReviewAnswer =
  | { readonly type: 'APPROVE'; readonly at?: number; readonly by: string; readonly note?: string }
  | { readonly type: 'REFUSE'; readonly at?: number; readonly by: string; readonly reason: string }

/** An operator's decision about an order whose compensations failed. */
export type OperatorEvent =
  /** Retry the failed compensations. */
  | { readonly type: 'RETRY_UNDO'; readonly at?: number; readonly by: string; readonly note?: string }
  /** The operator settled it in another way, such as a bank transfer or a call to the carrier. */
  | { readonly type: 'SETTLED_BY_HAND'; readonly at?: number; readonly by: string; readonly note: string }

/**
 * Detects a second, different purchase under the same order id. The intake sends this event after each purchase, always
 * with the same command id, so the runtime reports another digest as an IdConflict. No state handles it.
 */
export interface PurchaseCheck {
  readonly type: 'PURCHASE_CHECK'
  readonly at?: never
  readonly digest: string
}

/**
 * A reviewer has left the order out of a rejection in bulk. No state handles this event. The order records it in its
 * history, where later forms find it.
 */
export interface LeaveOut {
  readonly type: 'LEAVE_OUT'
  readonly at?: never
  readonly by: string
  /** The note of the form. Events that were stored before release 3.0 have none. */
  readonly note?: string
}

/** The staff closes a case (../common/cases.ts) that needs no other decision. `case` is its id. */
export interface CloseCase {
  readonly type: 'CLOSE_CASE'
  readonly at?: never
  readonly case: string
  readonly by: string
  readonly note: string
}

export type OrderEvent =
  | OrderFact
  | Cancellation
  | ReviewAnswer
  | OperatorEvent
  | PurchaseCheck
  | LeaveOut
  | CloseCase
  | ReservationRequest

/** What the action `count` gets. A program that has metrics provides that action. */
export interface Counted {
  readonly what: 'decision' | 'refund' | 'chargeback'
  readonly outcome: string
  readonly by?: string
}

/** The expected order of an order's events. */
export const usualOrder = ['PURCHASED', 'PAYMENT_APPROVED', 'HANDED_TO_CARRIER', 'DELIVERED'] as const

/** An entry that an order publishes: a decision or a result, with its agent and its reasons. */
export interface OrderEntry<Type extends string = OrderEntryType> extends TrialMode {
  readonly type: Type
  readonly orderId: string
  /**
   * Who made the decision or caused the result: `customer`, `shop`, `risk-profile`, `fraud`, `payment`, `mail`,
   * `carrier` or `clock`; for people with their name: `reviewer:ann`, `operator:bob`.
   */
  readonly agent: string
  readonly payload: Readonly<Record<string, unknown>>
  /** Time of the latest event, decision or timer. */
  readonly timestamp: number
}

/**
 * Four entries are meant for other systems and occur once, in this order: RAW (the purchase as received), ENRICHED (the
 * customer's risk features), DECIDED (accepted or rejected, by whom and why) and SETTLED (the result, and where the
 * money is). A cancelled order skips those that it did not reach.
 */
export type OrderEntryType =
  'RAW' | 'ENRICHED' | 'DECIDED' | 'SETTLED' | OrderStepType | OrderCompensationType | OrderEndType

type OrderStepType =
  | 'FACT_EARLY'
  | 'REVIEW_ASKED'
  | 'PAYMENT_OVERDUE'
  | 'CHARGED'
  | 'NOTIFIED'
  | 'BOOKED'
  | 'SHIPMENT_HANDED_OVER'
  | 'SHIPMENT_DELIVERED'
  | 'IN_TRANSIT'
  | 'OVERDUE'
  | 'STEP_FAILED'
  | 'CASE_CLOSED'

type OrderCompensationType =
  | 'CANCEL_ACCEPTED'
  | 'CANCEL_REFUSED'
  | 'FACT_LATE'
  | 'REFUND_WITHHELD'
  | 'UNDONE'
  | 'UNDO_FAILED'
  | 'UNRESOLVED'
  | 'UNDO_RETRIED'
  | 'SETTLED_BY_HAND'

type OrderEndType = 'DELIVERED' | 'REJECTED' | 'CANCELLED'
