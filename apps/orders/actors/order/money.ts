/**
 * Computes the compensations when an order is cancelled, and the refund of each charge. Delivered shipments stay paid,
 * and shipments that the carrier has are not cancelled.
 */

import type { RefundSummary } from '../common/messages.ts'
import { type Amount, allocateNewestFirst, type Charge, type Payment, roundToCents } from '../common/money.ts'
import type { Purchase, Shipment } from '../common/purchase.ts'
import { type Facts, isKnown } from './facts.ts'

/** Undoes the request with this key. */
export type Compensation =
  | { readonly by: 'refund'; readonly key: string; readonly amount: number }
  | { readonly by: 'retract'; readonly key: string }
  | { readonly by: 'cancelBooking'; readonly key: string; readonly seller: string }

/** Returns the purchase's payment instrument at `index`, with the key that its charge has or would have. */
export function paymentAt(orderId: string, { instruments }: Purchase, index: number): Payment {
  const { type: instrument, amount, reference } = instruments[index]!
  return { key: `${orderId}:charge:${index + 1}`, instrument, amount, ...(reference && { reference }) }
}

export interface Booking {
  readonly seller: string
  readonly bookingId: string
}

/** Shipments that were booked, handed over and delivered. */
export function deliveredShipments(
  purchase: Purchase,
  bookings: readonly Booking[],
  facts: Facts,
): Shipment[] {
  // A carrier's report may come before the order is booked. Until the booking, it does not count.
  if (bookings.length === 0) return []
  return purchase.shipments.filter(
    ({ seller }) => isKnown(facts, 'HANDED_TO_CARRIER', seller) && isKnown(facts, 'DELIVERED', seller),
  )
}

/**
 * All necessary compensations, oldest first. The earliest charges pay for what was delivered. The rest is refunded,
 * starting with the latest charge.
 */
export function planCompensations(
  begun: readonly Compensation[],
  purchase: Purchase | undefined,
  bookings: readonly Booking[],
  facts: Facts,
): readonly Compensation[] {
  if (purchase === undefined) return begun
  // `kept` is the value of the delivered goods that no charge has paid for yet. It shrinks with each charge below.
  let kept = deliveredShipments(purchase, bookings, facts).reduce((sum, shipment) => sum + shipment.value, 0)
  return begun.flatMap((compensation): Compensation[] => {
    // A booking is left alone if its carrier has the shipment. If the booking has failed, `bookings` is empty, and
    // every shipment's booking is canceled.
    if (compensation.by === 'cancelBooking')
      return bookings.length > 0 && isKnown(facts, 'HANDED_TO_CARRIER', compensation.seller)
        ? []
        : [compensation]
    if (compensation.by === 'retract') return [compensation]
    const back = roundToCents(Math.max(0, compensation.amount - kept))
    kept = Math.max(0, kept - compensation.amount)
    return back === 0 ? [] : [{ ...compensation, amount: back }]
  })
}

/** What the refunds of the after-sale actor take from each charge. */
export function afterSaleRefundParts(
  note: RefundSummary | undefined,
  charges: readonly Charge[],
): readonly Amount[] {
  // The summary omits `parts` if its refunds have taken from the newest charge first.
  return note?.parts ?? allocateNewestFirst(charges, note?.refunded ?? 0)
}

/** What the gateway has paid of a refund, by its answer. */
export function paidAmountOf({ paidAmount }: { readonly paidAmount?: number }, asked: number): number {
  return Math.min(paidAmount ?? asked, asked)
}
