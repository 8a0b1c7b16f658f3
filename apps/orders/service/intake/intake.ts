/** Parses and checks a message of the shop, and returns the event for its order or its after-sale actor. */

import { issuesOf } from '../common/issues.ts'
import { BadMessage } from './bad-message.ts'
import { type ClaimMessage, readClaim } from './claim.ts'
import { readThreeDecimals } from './currency.ts'
import { fieldsOf } from './decode.ts'
import type { IntakeOptions } from './options.ts'
import { type OrderMessage, readPurchase } from './purchase.ts'
import { Message } from './schemas.ts'

/**
 * An order ignores an event that it has already, so a message may come twice.
 * @param receivedAt the time of a message that has none
 * @param orderCurrency the currency of the message's order, if that was looked up
 * @throws BadMessage
 */
export function readMessage(
  bytes: Uint8Array,
  receivedAt: number,
  options: IntakeOptions = {},
  orderCurrency?: string,
): OrderMessage | ClaimMessage {
  const { data, error } = Message.safeParse(
    readThreeDecimals(fieldsOf(bytes), options.currencies, orderCurrency),
  )
  if (error) throw new BadMessage(issuesOf(error))
  if (data.type === 'OrderCreated' || data.type === 'PURCHASED')
    return readPurchase(data, receivedAt, options)
  // Only the messages about refunds and chargebacks have an `id`.
  if ('id' in data) return readClaim(data, options)
  const { orderId, ts: at = receivedAt, ...fact } = data
  // A shop need not report the handover to the carrier, so a delivery counts as that too.
  if (fact.type === 'DELIVERED') return { orderId, event: { ...checked(fact), at, impliesHandover: true } }
  if (fact.type === 'HANDED_TO_CARRIER') return { orderId, event: { ...checked(fact), at } }
  if (fact.type !== 'CANCEL') return { orderId, event: { ...fact, at } }
  const { shipment, ...cancel } = fact
  return {
    orderId,
    event: {
      ...cancel,
      at,
      // An order cannot cancel a part of itself. It takes such a CANCEL only if it has no other shipment.
      ...(shipment && { onlyShipment: shipment }),
      // An order gets its mode from its purchase, but a CANCEL may come first and end the order.
      ...(options.trialMode?.isShadow && { isShadow: true }),
    },
  }
}

/** Asks the order to check the shipment that a carrier's report names. */
function checked<Report extends { readonly shipment?: string }>(report: Report): Report {
  return report.shipment === undefined ? report : { ...report, checksShipment: true }
}
