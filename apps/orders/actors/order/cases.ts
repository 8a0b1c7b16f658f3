/** The cases that an open order has for the staff. ../common/cases.ts describes each kind. */

import type { Case } from '../common/cases.ts'
import { sumAmounts } from '../common/money.ts'
import type { OrderContext } from './context.ts'
import { ofShipments } from './facts.ts'
import { caseIdOfReport, unknownShipments } from './unknown-shipments.ts'

export interface TaggedOrder {
  readonly context: OrderContext
  readonly status: string
  matches(state: 'open'): boolean
  hasTag(tag: 'review' | 'unresolved'): boolean
}

/** The open cases of an order of any version. */
export function casesOfOrder(snapshot: TaggedOrder): Case[] {
  const { context, status } = snapshot
  if (status !== 'active') return []
  if (snapshot.hasTag('unresolved')) return [{ id: 'unresolved', kind: 'unresolved', since: context.at }]
  const cases = snapshot.matches('open') ? closableCases(context) : []
  // An order keeps the tag until its request for a review is sent, even if it has an answer or a cancellation by then.
  const isDecided = context.review?.answer !== undefined || context.facts.CANCEL !== undefined
  if (snapshot.hasTag('review') && !isDecided)
    cases.push({ id: 'review', kind: 'review', since: context.review!.askedAt })
  return cases
}

/** The cases of an open order that CLOSE_CASE can close. */
export function closableCases(context: OrderContext): Case[] {
  const { facts, purchase, charges, bookings, partCancel, afterSale, closedCases } = context
  if (purchase?.intake?.isShadow) return []
  const cases: Case[] = []
  // An order is `notShipped` if it is past its promised date, a booked shipment is not with its carrier yet, and the
  // shop still has some of the money.
  if (
    facts.ESTIMATED_DELIVERY_DEADLINE !== undefined &&
    bookings.length > 0 &&
    !ofShipments(context, 'every', 'HANDED_TO_CARRIER') &&
    sumAmounts(charges) > (afterSale?.refunded ?? 0)
  )
    cases.push({ id: 'notShipped', kind: 'notShipped', since: facts.ESTIMATED_DELIVERY_DEADLINE })
  // The shop has tried to cancel one of several shipments, but an order cannot cancel a part of itself.
  if (partCancel && purchase && facts.CANCEL === undefined)
    cases.push({ id: `partCancel:${partCancel.shipment}`, kind: 'partCancel', since: partCancel.at })
  for (const report of unknownShipments(context))
    cases.push({ id: caseIdOfReport(report), kind: 'unknownShipment', since: report.at })
  return closedCases ? cases.filter(({ id }) => !closedCases.includes(id)) : cases
}
