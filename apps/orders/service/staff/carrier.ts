/** Shows what the carriers have reported of an order's shipments. */
import type { Delivery } from '../../actors/case-details.ts'
import type { Purchase } from '../../actors/common/purchase.ts'
import { type Facts, isKnown, ofShipments } from '../../actors/order/facts.ts'
import type { FullFile } from './history.ts'
import { amountText, type Html, table, timeText } from './layout.ts'

/** Returns how much of the purchase was delivered, or undefined if nothing was. */
export function findDelivery(purchase: Purchase | undefined, facts: Facts): Delivery | undefined {
  if (ofShipments({ purchase, facts }, 'every', 'DELIVERED')) return 'whole'
  return ofShipments({ purchase, facts }, 'some', 'DELIVERED') ? 'part' : undefined
}

/** Returns one sentence on how far the order has come, or undefined if no carrier has reported anything. */
export function summarizeReports({ purchase, facts }: FullFile): string | undefined {
  const delivery = findDelivery(purchase, facts)
  if (delivery === 'whole') return 'The carrier has delivered this order.'
  if (delivery === 'part') return 'The carrier has delivered a part of this order.'
  if (ofShipments({ purchase, facts }, 'every', 'HANDED_TO_CARRIER'))
    return 'The carrier has taken this order.'
  if (ofShipments({ purchase, facts }, 'some', 'HANDED_TO_CARRIER'))
    return 'The carrier has taken a part of this order.'
  return undefined
}

/** A shop's platform may ship an order that the service has not booked, as during its review. */
export function shipmentsTable(file: FullFile): Html | undefined {
  const { order, purchase, facts } = file
  const bookings = order?.context.bookings ?? []
  if (bookings.length === 0 && summarizeReports(file) === undefined) return undefined
  const rows = (purchase?.shipments ?? []).map(({ seller, value }) => {
    const bookingId = bookings.find(booking => booking.seller === seller)?.bookingId
    // An order records the id `off` if the service has called no carrier, as with CARRIER=off.
    const booking = bookingId === 'off' ? 'by the shop' : bookingId
    return [seller, amountText(value, purchase?.currency), booking, describeReport(facts, seller)]
  })
  return table(['Seller', 'Value', 'Booking', 'Carrier'], rows)
}

function describeReport(facts: Facts, seller: string): string {
  // A report is stored as `DELIVERED/<seller>` if it is about one shipment, and as `DELIVERED` if it is about all.
  const timeOf = (type: string) => timeText(facts[`${type}/${seller}`] ?? facts[type]!)
  if (isKnown(facts, 'DELIVERED', seller)) return `has delivered it (${timeOf('DELIVERED')})`
  if (isKnown(facts, 'HANDED_TO_CARRIER', seller)) return `has taken it (${timeOf('HANDED_TO_CARRIER')})`
  return 'has not reported it'
}
