/**
 * The work that remains for the after-sale actor when an order was rejected or cancelled. An ended order records late
 * messages without acting on them, so they are read from its history.
 */
import type { HistoryEntry } from 'perdure'
import type { OrderFollowUp } from '../common/messages.ts'
import { roundToCents } from '../common/money.ts'
import type { Purchase } from '../common/purchase.ts'
import type { OrderContext } from './context.ts'
import type { OrderEvent } from './events.ts'
import { factOf, purchaseOf } from './facts.ts'
import { deliveredShipments, paymentAt } from './money.ts'
import { handedOverShipments, type OrderSnapshot, saleOf } from './sale.ts'
import { addUnmatchedReport, unknownShipments } from './unknown-shipments.ts'

/** A message that the order has not acted on. */
interface LateMessage {
  readonly event: OrderEvent
  readonly at: number
}

export interface OrderEnd {
  readonly at: number
  readonly late: readonly LateMessage[]
  /** The times of the shop's own cancellations. */
  readonly shopCancels: readonly number[]
}

/** Reads from an ended order's history when it ended, and which messages it has not acted on. */
export async function readEnd(history: AsyncIterable<HistoryEntry>): Promise<OrderEnd> {
  const end = { at: 0, late: [] as LateMessage[], shopCancels: [] as number[] }
  for await (const { at, value, command, outcome } of history) {
    // Only an entry that has changed the state has a `value`.
    if (value !== undefined) end.at = at
    if (!('event' in command)) continue
    const event = command.event as OrderEvent
    if (outcome === 'unhandled') end.late.push({ event, at })
    // Only the shop's own CANCEL has a time and no reviewer: the intake dates every message of the shop, a reviewer's
    // cancellation has a name, and an operator's has no time.
    if (event.type === 'CANCEL' && event.at !== undefined && !('reviewer' in event))
      end.shopCancels.push(event.at)
  }
  return end
}

/** The purchases that the order has not taken, oldest first. */
export function latePurchases({ late }: OrderEnd): (Purchase & { readonly receivedAt: number })[] {
  return late.flatMap(({ event, at }) =>
    event.type === 'PURCHASED' ? { ...purchaseOf(event), currency: event.currency, receivedAt: at } : [],
  )
}

/**
 * Plans the follow-up of an order whose money the shop's platform handles. If the shop itself has cancelled the order,
 * the platform refunds it. If a paid order has ended for another reason, the staff must be told to refund it.
 */
function planPlatformRefund({ purchase, facts, bookings }: OrderContext, end: OrderEnd): OrderFollowUp {
  const nothing = { holds: [], lateShipments: [], mayChange: false }
  // `facts.CANCEL` is the time of the CANCEL that ended the order. If one of the shop's own CANCELs has that time, the
  // shop has canceled the order.
  if (!purchase || purchase.intake?.isShadow || end.shopCancels.some(at => at === facts.CANCEL))
    return nothing
  const isPaid =
    'PAYMENT_APPROVED' in facts || end.late.some(({ event }) => event.type === 'PAYMENT_APPROVED')
  // Nothing is owed yet, but a PAYMENT_APPROVED may still come.
  if (!isPaid) return { ...nothing, mayChange: true }
  const delivered = deliveredShipments(purchase, bookings, facts).reduce((sum, { value }) => sum + value, 0)
  return { ...nothing, platformRefund: Math.max(0, roundToCents(purchase.amount - delivered)) }
}

/**
 * Works out what a rejected or cancelled order leaves to do: which payments to release, and which refunded shipments a
 * carrier has reported after the end.
 * @param releasesSince the time from which holds are released; undefined if they are not
 */
export function planFollowUp(snapshot: OrderSnapshot, end: OrderEnd, releasesSince?: number): OrderFollowUp {
  const { context } = snapshot
  // If CANCEL came first, the order has ended without a purchase, and only its history may have one.
  const [latePurchase] = context.purchase ? [] : latePurchases(end)
  const purchase = context.purchase ?? latePurchase
  // The purchase may still come, but matters only if its payments would then be released.
  if (!purchase) return { holds: [], lateShipments: [], mayChange: releasesSince !== undefined }
  if (purchase.intake?.isPaidElsewhere) return planPlatformRefund(context, end)

  const { instruments, currency, shipments } = purchase
  // Releases are not retroactive: they must have been on when the order ended, or when its late purchase came.
  const isReleased = releasesSince !== undefined && (latePurchase?.receivedAt ?? end.at) >= releasesSince
  // Instruments are charged in turn, so those after the last charge were never charged.
  const holds = instruments
    .map((_, index) => ({ ...paymentAt(context.orderId, purchase, index), ...(currency && { currency }) }))
    .slice(context.charges.length)

  // Work out the sale as if the order had taken the late messages, to see whether refunded goods have left.
  const lateFacts = Object.fromEntries(end.late.map(({ event, at }) => [factOf(event), at]))
  const withLateFacts = { ...context, facts: { ...lateFacts, ...context.facts } }
  for (const { event } of end.late)
    withLateFacts.unmatchedReports =
      addUnmatchedReport(withLateFacts, event) ?? withLateFacts.unmatchedReports
  const sale = saleOf({ context: withLateFacts, value: snapshot.value, status: snapshot.status })
  const [before, now] = [handedOverShipments(context), handedOverShipments(withLateFacts)]
  const lateShipments = [
    ...now.filter(one => !before.includes(one)).map(({ seller }) => seller),
    ...unknownShipments(withLateFacts)
      .slice(unknownShipments(context).length)
      .map(({ shipment }) => shipment),
  ]
  return {
    holds: isReleased ? holds : [],
    lateShipments: sale.isShippedUnpaid || sale.isRefundedUnshipped ? lateShipments : [],
    // If the order was charged, a carrier may yet report one of the remaining shipments.
    mayChange: context.charges.length > 0 && now.length < shipments.length,
  }
}
