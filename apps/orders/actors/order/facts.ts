/**
 * The facts of an order: the events received from the shop, with their times. A fact is about the whole order or about
 * one shipment.
 */

import { roundToCents } from '../common/money.ts'
import type { Purchase } from '../common/purchase.ts'
import { type OrderEvent, type OrderFact, usualOrder } from './events.ts'

/** Times by fact: `DELIVERED`, or `DELIVERED/<seller>` for one shipment. */
export type Facts = Readonly<Record<string, number>>

/** Seller id for items without a seller. */
const shopItself = 'shop'

/**
 * Only the purchase lists the valid shipments. Until it has come, events about any shipment are recorded, but only
 * while the order has fewer facts than this.
 */
const unknownShipmentsMax = 64

/** Extracts the data of a purchase. */
export function purchaseOf(event: Extract<OrderFact, { type: 'PURCHASED' }>): Purchase {
  const { customer, at, items, payments, estimated, intake } = event
  const values = new Map<string, number>()
  for (const { seller, price, freight } of items)
    values.set(seller, (values.get(seller) ?? 0) + price + freight)
  const amount = roundToCents(payments.reduce((sum, payment) => sum + payment.value, 0))
  const shipments = [...values].map(([seller, value]) => ({ seller, value: roundToCents(value) }))
  return {
    customer,
    at,
    amount,
    listed:
      items.length === 0
        ? undefined
        : roundToCents([...values.values()].reduce((sum, amount) => sum + amount, 0)),
    instruments: payments
      .filter(payment => payment.value > 0)
      .map(({ type, value, reference }) => ({ type, amount: value, ...(reference && { reference }) })),
    shipments: shipments.length === 0 ? [{ seller: shopItself, value: amount }] : shipments,
    promisedAt: Number.isFinite(estimated) ? estimated : undefined,
    ...(intake && { intake }),
  }
}

/** The key under which an event is recorded. */
export function factOf(event: OrderEvent): string {
  const shipment = shipmentOf(event)
  return shipment === undefined ? event.type : `${event.type}/${shipment}`
}

/** The shipment that an event is about; undefined for all shipments. */
export function shipmentOf(event: OrderEvent): string | undefined {
  return 'shipment' in event ? event.shipment : undefined
}

/** Whether a fact is recorded for the shipment or for the whole order. */
export function isKnown(facts: Facts, type: string, seller: string): boolean {
  return facts[type] !== undefined || facts[`${type}/${seller}`] !== undefined
}

/** Whether a fact is recorded for every shipment of the purchase, or for some. */
export function ofShipments(
  { facts, purchase }: { readonly facts: Facts; readonly purchase: Purchase | undefined },
  how: 'every' | 'some',
  type: 'HANDED_TO_CARRIER' | 'DELIVERED',
): boolean {
  return purchase?.shipments[how](({ seller }) => isKnown(facts, type, seller)) ?? false
}

/** The facts, with the handover that a delivery implies. A reported handover keeps its time. */
export function withHandover(facts: Facts, event: OrderEvent): Facts {
  if (event.type !== 'DELIVERED' || !event.impliesHandover) return facts
  const handover = factOf({ type: 'HANDED_TO_CARRIER', at: event.at, shipment: event.shipment })
  return { ...facts, [handover]: facts[handover] ?? facts.HANDED_TO_CARRIER ?? event.at }
}

/** Whether an event is new, and about a shipment of this order. */
export function isNew(facts: Facts, purchase: Purchase | undefined, event: OrderEvent): boolean {
  const seller = shipmentOf(event)
  if (seller === undefined) return facts[event.type] === undefined
  if (isKnown(facts, event.type, seller)) return false
  if (purchase === undefined) return Object.keys(facts).length < unknownShipmentsMax
  return purchase.shipments.some(shipment => shipment.seller === seller)
}

/** Whether an event arrives before one that it depends on. */
export function isEarly(facts: Facts, event: OrderEvent): boolean {
  // An event that is not in `usualOrder`, such as CANCEL, gets -1, and so is never early.
  const place = (usualOrder as readonly string[]).indexOf(event.type)
  const seller = shipmentOf(event)
  // For an event about the whole order, it is enough that the earlier fact is known of any one shipment.
  const known = (fact: string) =>
    seller === undefined
      ? facts[fact] !== undefined || Object.keys(facts).some(name => name.startsWith(`${fact}/`))
      : isKnown(facts, fact, seller)
  return usualOrder.some((fact, index) => index < place && !known(fact))
}
