/**
 * The transitions that record the shop's messages as facts. They have no target, so the order stays in its states and
 * no running activity is interrupted.
 */

import { allocateNewestFirst, roundToCents, subtractAmounts, sumAmounts } from '../common/money.ts'
import { closableCases } from './cases.ts'
import type { OrderContext } from './context.ts'
import type { OrderEntryType, OrderEvent } from './events.ts'
import { factOf, isEarly, isNew, purchaseOf, shipmentOf, withHandover } from './facts.ts'
import { afterSaleRefundParts } from './money.ts'
import { handedOverShipments, isFullyCharged } from './sale.ts'
import { advanceTime, operator, orderSetup, publish, update } from './setup.ts'
import { addUnmatchedReport, isListed } from './unknown-shipments.ts'

type Step<Event = OrderEvent> = { readonly context: OrderContext; readonly event: Event }
type StepOf<Type extends OrderEvent['type']> = Step<Extract<OrderEvent, { type: Type }>>

/** Records the event's time under its type, and its shipment if it names one. A DELIVERED may also imply a handover. */
export const recordFact = update((context, event) => {
  const at = event.at ?? Date.now()
  const unmatchedReports = addUnmatchedReport(context, event)
  return {
    facts: { ...withHandover(context.facts, event), [factOf(event)]: at },
    at: Math.max(context.at, at),
    ...(unmatchedReports && { unmatchedReports }),
  }
})

const recordPurchase = update(({ facts }, event) => {
  if (event.type !== 'PURCHASED') return {}
  const { at, currency, intake } = event
  const purchase = { ...purchaseOf(event), ...(currency && { currency }) }
  // With `isPaymentApproved`, no PAYMENT_APPROVED will follow, so that fact is recorded here, unless it came earlier.
  return { purchase, facts: intake?.isPaymentApproved ? { PAYMENT_APPROVED: at, ...facts } : facts }
})

const isNewFact = ({ context, event }: Step): boolean =>
  isNew(context.facts, context.purchase, event) || addUnmatchedReport(context, event) !== undefined
const isEarlyFact = (step: Step): boolean =>
  isNewFact(step) && isEarly(withHandover(step.context.facts, step.event), step.event)
function isShipmentFact(step: Step): boolean {
  const shipment = shipmentOf(step.event)
  return (
    isNewFact(step) && shipment !== undefined && (!step.context.purchase || isListed(step.context, shipment))
  )
}
/** Whether a CANCEL counts. A reviewer can cancel only until a carrier has a shipment. */
const mayCancel = (step: StepOf<'CANCEL'>): boolean =>
  isNewFact(step) && (step.event.reviewer === undefined || handedOverShipments(step.context).length === 0)
const isWholeCancel = (step: StepOf<'CANCEL'>): boolean =>
  mayCancel(step) && step.event.onlyShipment === undefined
/** Whether a CANCEL names a shipment, and another one than the latest such CANCEL did. */
const isNewPartCancel = (step: StepOf<'CANCEL'>): boolean =>
  mayCancel(step) && step.event.onlyShipment !== step.context.partCancel?.shipment
const isOpenCase = ({ context, event }: StepOf<'CLOSE_CASE'>): boolean =>
  closableCases(context).some(({ id }) => id === event.case)

/** Records a fact once, publishes the entries, and raises what follows. */
export const onFact = (...entries: ReturnType<typeof publish>[]) =>
  ({ guard: isNewFact, actions: [recordFact, ...entries, 'conclude'] }) as const

/** A fact that has overtaken one which it depends on. */
const onEarlyFact = {
  ...onFact(publish('FACT_EARLY', 'shop', (_, event) => ({ fact: factOf(event) }))),
  guard: isEarlyFact,
}

/** A fact about a single shipment. */
const onShipmentFact = (entry: OrderEntryType) => ({
  ...onFact(publish(entry, 'carrier', (_, event) => ({ shipment: shipmentOf(event) }))),
  guard: isShipmentFact,
})

const cancelAccepted = publish(
  'CANCEL_ACCEPTED',
  (_, event) => (event.type === 'CANCEL' && event.reviewer ? `reviewer:${event.reviewer}` : 'customer'),
  ({ reason }) => ({ reason }),
)

/**
 * Decides on a CANCEL that names a shipment, as soon as the purchase tells how many there are. With one, it cancels the
 * order. With several it is refused, which makes a case: the order cannot cancel a part of itself.
 */
const decidePartCancel = orderSetup.enqueueActions(
  ({ context: { partCancel, purchase, facts }, enqueue }) => {
    if (partCancel === undefined || purchase === undefined || facts.CANCEL !== undefined) return
    if (purchase.shipments.length > 1)
      return enqueue(publish('CANCEL_REFUSED', 'shop', () => ({ ...partCancel })))
    enqueue.assign({ facts: { ...facts, CANCEL: partCancel.at }, reason: partCancel.reason })
    enqueue(cancelAccepted)
  },
)

/** Stores the after-sale actor's summary, and reserves the requested refund if enough money is left. */
const reserveRefund = update((context, event) => {
  if (event.type !== 'AFTER_SALE') return {}
  const { charges, isRefundedUnshipped: wasUnshipped = false } = context
  const left = subtractAmounts(charges, afterSaleRefundParts(event, charges))
  // `wanted` becomes the amount that is reserved: all that was asked for, or 0. The after-sale actor sees which it was
  // from `noted.refunded` in the order's answer.
  const canRefund = isFullyCharged(context) && !context.purchase?.intake?.isPaidElsewhere
  const wanted = canRefund && event.wanted <= sumAmounts(left) ? event.wanted : 0
  // A summary has `parts` only if its refunds did not take the newest charge first. The reservation then joins them.
  const parts = event.parts && [...event.parts, ...allocateNewestFirst(left, wanted)]
  const refunded = roundToCents(event.refunded + wanted)
  // Whether the refunds take all of the charges, and did so before any shipment was handed over.
  const isRefundedUnshipped =
    refunded > 0 && wanted === sumAmounts(left) && (wasUnshipped || handedOverShipments(context).length === 0)
  return {
    afterSale: { refunded, isChargedBack: event.isChargedBack, ...(parts && { parts }) },
    // The flag is written only when it changes, so it stays absent from the context of most orders.
    ...(isRefundedUnshipped !== wasUnshipped && { isRefundedUnshipped }),
  }
})

export const onMessages = orderSetup.createStateConfig({
  on: {
    PURCHASED: {
      guard: isNewFact,
      actions: [
        recordFact,
        recordPurchase,
        publish('RAW', 'shop', (_, { type: _type, ...purchase }) => purchase),
        decidePartCancel,
        'conclude',
      ],
    },
    // Each of these transitions records a new fact. The first that applies only decides which entry is published, if
    // any.
    PAYMENT_APPROVED: [onEarlyFact, onFact()],
    HANDED_TO_CARRIER: [onEarlyFact, onShipmentFact('SHIPMENT_HANDED_OVER'), onFact()],
    DELIVERED: [onEarlyFact, onShipmentFact('SHIPMENT_DELIVERED'), onFact()],
    CANCEL: [
      {
        guard: isWholeCancel,
        actions: [
          recordFact,
          orderSetup.assign(({ context, event }) => ({
            reason: 'reason' in event ? event.reason : undefined,
            // Usually the purchase says that an order belongs to a shadow run. Without a purchase, the CANCEL says so.
            ...(event.type === 'CANCEL' && event.isShadow && !context.purchase && { isShadow: true }),
          })),
          cancelAccepted,
          'conclude',
        ],
      },
      {
        guard: isNewPartCancel,
        actions: [
          advanceTime,
          update(({ at }, event) =>
            event.type === 'CANCEL'
              ? { partCancel: { shipment: event.onlyShipment!, reason: event.reason, at } }
              : {},
          ),
          decidePartCancel,
          'conclude',
        ],
      },
    ],
    AFTER_SALE: { actions: [reserveRefund, 'conclude'] },
    CLOSE_CASE: {
      guard: isOpenCase,
      actions: [
        advanceTime,
        update(({ closedCases = [] }, event) => ({
          closedCases: 'case' in event ? [...closedCases, event.case] : closedCases,
        })),
        publish('CASE_CLOSED', operator, (_, { type: _type, ...closing }) => closing),
      ],
    },
  },
}).on
