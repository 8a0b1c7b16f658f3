/**
 * A case is whatever waits for the staff. An open order has the cases that hold it up, and its after-sale actor has the
 * others. Both have the same attributes, by which the cases are listed.
 */

/**
 * For each kind of case, what has happened and what the staff should do. CLOSE_CASE closes all kinds except `review`
 * and `unresolved`, which need a decision.
 */
export const caseKinds = {
  // Of the order.
  review: 'The order waits for your decision. Without an answer in time, it is rejected.',
  unresolved: 'A part of the cancellation has failed. Try it again, or do it yourself and say how.',
  notShipped:
    'The order is paid and its promised date has passed, but no carrier has all of it. Ask the seller.',
  partCancel:
    'The shop tried to cancel one of several shipments, which changed nothing. Refund its amount through the shop, and cancel its booking with the carrier.',
  unknownShipment:
    'A carrier’s report names a shipment that this order does not have, so it has changed nothing. Have the shop send the report again, with the seller’s name or without a shipment. Until then, a cancellation refunds those goods too.',
  // Of the after-sale actor.
  shippedUnpaid:
    'The order was canceled and refunded after a carrier had taken it. Get the goods back, or write them off.',
  chargeback: 'The customer’s bank has taken money back. Dispute it at the gateway, or accept it.',
  refundedTwice:
    'The customer has got money back twice, by a refund and by a chargeback. Tell the gateway of the refund.',
  reversal:
    'The shop has won a chargeback, so it has the money for an order that was canceled. Refund it through the shop.',
  unpaidRefund:
    'A refund was not paid. Check under Payments whether the customer is still owed money, and refund that through the shop. If the gateway has not paid it, first look there for the cause, such as a low balance.',
  unmatched:
    'A refund or chargeback has waited a day, and the service has recorded no charge for this order. Its order id may be wrong.',
  gatewayRefund:
    'A refund was made at the gateway, and does not fit the order’s other payments. Check there whether the customer has got too much.',
  refundedUnshipped:
    'The order was refunded in full before a carrier had it, but not canceled. Cancel it through the shop, or get the goods back if they have left.',
  unclearRefund:
    'The order was canceled after a part was delivered. Because of tax, a coupon or an earlier refund, the customer may have got too much or too little. Check under Payments, and refund what is owed through the shop.',
  unreleased:
    'The order has ended, and its payment could not be released. Cancel or refund it at the gateway.',
  platformRefund:
    'The order was rejected or canceled, but the shop’s platform has its payment. Stop the parcel, and refund the order there. This case closes when the shop reports that refund. If the parcel has left and you keep the money, close it with a note.',
  // ../case-details.ts has a text for each cause.
  gatewayNotice: 'The gateway has reported something about a payment. Look at it there.',
} as const

export type CaseKind = keyof typeof caseKinds

export interface Case {
  /** Unique within its order: the kind, and where there may be several, what it is about, as in `chargeback:cb-1`. */
  readonly id: string
  readonly kind: CaseKind
  /** In milliseconds since 1970. */
  readonly since: number
}

/** The attributes of an actor with these open cases. `case` and `caseSince` are those of the oldest. */
export function caseAttributes(open: readonly Case[]) {
  const [oldest] = open.toSorted((a, b) => a.since - b.since)
  return { needsStaff: oldest !== undefined, case: oldest?.kind, caseSince: oldest?.since }
}

/** The attribute `since_chargeback` has the time of the actor's oldest open chargeback, and so on for each kind. */
export const sincePrefix = 'since_'

/** The attribute `more_chargeback` counts the actor's open chargebacks besides the oldest. It is absent for none. */
export const morePrefix = 'more_'

export type KindAttributes = Partial<Record<`${typeof sincePrefix | typeof morePrefix}${CaseKind}`, number>>

/** The attributes by which each kind of case is listed and counted. */
export function kindAttributes(open: readonly Case[]): KindAttributes {
  const attributes: KindAttributes = {}
  for (const [kind, cases] of Map.groupBy(open, one => one.kind)) {
    attributes[`${sincePrefix}${kind}`] = Math.min(...cases.map(({ since }) => since))
    if (cases.length > 1) attributes[`${morePrefix}${kind}`] = cases.length - 1
  }
  return attributes
}
