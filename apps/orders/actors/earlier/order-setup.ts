/**
 * Shared parts of the order machine: types, activities, guards and delays for XState's `setup`, and the actions that
 * record and publish.
 */
import { asks } from 'perdure'
import { assign, type ErrorActorEvent, type EventObject, emit, setup } from 'xstate'
import { roundToCents, sumAmounts } from '../common/money.ts'
import type { RiskFeatures } from '../fraud/risk-features.ts'
import { type RiskProfileEvent, riskProfileType, riskQuestion } from '../fraud/risk-profile.ts'
import { orderActivities } from '../order/activities.ts'
import type { OrderContext, OrderOutcome, OrderOutput } from '../order/context.ts'
import type { OrderEntry, OrderEntryType, OrderEvent } from '../order/events.ts'
import { factOf, isEarly, isKnown, isNew, purchaseOf, shipmentOf, withHandover } from '../order/facts.ts'
import type { Compensation } from '../order/money.ts'
import { until } from '../order/until.ts'
import { fraudAgent } from './fraud-agent.ts'

const dayMs = 24 * 3600_000

/** After this time, an unpaid order publishes PAYMENT_OVERDUE and keeps waiting. */
const paymentTermMs = 7 * dayMs

/** An order without an answer from a reviewer is rejected after this time. */
export const reviewTermMs = dayMs

/** Whether a fact is recorded. */
const has =
  (fact: OrderEvent['type']) =>
  ({ context }: { context: OrderContext }): boolean =>
    context.facts[fact] !== undefined

/** Whether a fact is recorded for every shipment, or for at least one. */
const ofShipments =
  (fact: 'HANDED_TO_CARRIER' | 'DELIVERED', how: 'every' | 'some') =>
  ({ context: { facts, purchase } }: { context: OrderContext }): boolean =>
    purchase!.shipments[how](({ seller }) => isKnown(facts, fact, seller))

/** Whether the compensation that runs next, which is the newest, is of this kind. */
const isNext =
  (by: Compensation['by']) =>
  ({ context }: { context: OrderContext }): boolean =>
    context.compensations.at(-1)?.by === by

export const orderSetup = setup({
  types: {
    input: {} as { readonly orderId: string },
    context: {} as OrderContext,
    events: {} as OrderEvent,
    emitted: {} as OrderEntry,
    output: {} as OrderOutput,
    tags: {} as 'waiting' | 'working' | 'overdue' | 'review' | 'unresolved',
  },
  actors: {
    ...orderActivities(),
    askRiskProfile: asks<RiskProfileEvent, RiskFeatures>(riskProfileType, riskQuestion),
    fraudAgent,
  },
  guards: {
    isNew: ({ context, event }) => isNew(context.facts, context.purchase, event),
    isEarly: ({ context, event }) => isEarly(withHandover(context.facts, event), event),
    isOfOneShipment: ({ event }) => shipmentOf(event) !== undefined,
    isCancelled: has('CANCEL'),
    isPurchased: has('PURCHASED'),
    isPaymentApproved: has('PAYMENT_APPROVED'),
    isPartlyHandedOver: ofShipments('HANDED_TO_CARRIER', 'some'),
    isHandedOver: ofShipments('HANDED_TO_CARRIER', 'every'),
    isDelivered: ofShipments('DELIVERED', 'every'),
    isPromised: ({ context }) => context.purchase?.promisedAt !== undefined,
    isPastDeadline: has('ESTIMATED_DELIVERY_DEADLINE'),
    isAccepted: ({ context }) => context.verdict?.decision === 'accept',
    isDoubtful: ({ context }) => context.verdict?.decision === 'review',
    isUnanswered: ({ context }) => context.review?.answer === undefined,
    isApproved: ({ context }) => context.review?.answer?.approved === true,
    isRefused: ({ context }) => context.review?.answer?.approved === false,
    isAllCharged: ({ context }) => context.charges.length === context.purchase!.instruments.length,
    // A mail that could not be sent needs no operator.
    isCompensated: ({ context }) =>
      context.compensations.length === 0 && context.unresolved.every(({ by }) => by === 'retract'),
    hasFailures: ({ context }) => context.compensations.length === 0 && context.unresolved.length > 0,
    isRefundNext: isNext('refund'),
    isRetractionNext: isNext('retract'),
    isBookingNext: isNext('cancelBooking'),
  },
  delays: {
    paymentTerm: paymentTermMs,
    reviewTerm: reviewTermMs,
    untilPromised: ({ context }) => until(context.purchase!.promisedAt!),
  },
})

/** Records the event as a fact, with its time. */
export const recordFact = orderSetup.assign(({ context, event }) => {
  const at = event.at ?? context.at
  // A DELIVERED may imply its handover, and a purchase may say that no PAYMENT_APPROVED will follow. The implied fact
  // is then recorded too.
  const facts = { ...withHandover(context.facts, event), [factOf(event)]: at }
  if (event.type === 'PURCHASED' && event.intake?.isPaymentApproved) facts.PAYMENT_APPROVED ??= at
  return {
    facts,
    at: Math.max(context.at, at),
    ...(event.type === 'PURCHASED' && { purchase: purchaseOf(event) }),
    ...(event.type === 'CANCEL' && { reason: event.reason }),
  }
})

/** Publishes an entry. `agent` is who decided or caused it; `payload` contains the reasons. */
export function publish(
  type: OrderEntryType,
  agent: string | ((context: OrderContext, event: OrderEvent) => string),
  payload: (context: OrderContext, event: OrderEvent) => Readonly<Record<string, unknown>>,
) {
  return emit<OrderContext, EventObject, undefined, OrderEvent, OrderEntry>(({ context, event }) => ({
    type,
    orderId: context.orderId,
    agent: typeof agent === 'string' ? agent : agent(context, event as OrderEvent),
    payload: payload(context, event as OrderEvent),
    timestamp: context.at,
  }))
}

/** `assign` for actions that do not use the event, so that they fit any transition. */
export function update(changes: (context: OrderContext) => Partial<OrderContext>) {
  return assign<OrderContext, EventObject, undefined, OrderEvent, never>(({ context }) => changes(context))
}

/** Records the compensation of an activity before the activity starts. */
export const addCompensations = (more: (context: OrderContext) => readonly Compensation[]) =>
  update(context => ({ compensations: [...context.compensations, ...more(context)] }))

/** Stores the message of an activity's error. */
export const recordFailure = assign<OrderContext, ErrorActorEvent, undefined, OrderEvent, never>({
  failure: ({ event }) => messageOf(event.error),
})

/** Uses the failure as the reason for the cancellation, unless there is one already. */
export const setReason = update(({ reason, failure }) => ({ reason: reason ?? failure }))

/** Actions for an activity that has failed for good, on the way to `compensating`. */
export const failStep = (agent: string) =>
  [recordFailure, setReason, publish('STEP_FAILED', agent, ({ failure }) => ({ failure }))] as const

/** Publishes the outcome of the order, with the charges and refunds. */
export function finish(outcome: OrderOutcome, ended: ReturnType<typeof publish>) {
  return [
    update(() => ({ outcome })),
    ended,
    publish('SETTLED', 'shop', ({ charges, refunded }) => {
      const taken = sumAmounts(charges)
      return { outcome, charged: taken, refunded, kept: roundToCents(taken - refunded) }
    }),
  ] as const
}

export function messageOf(error: unknown): string {
  return typeof error === 'object' && error !== null && 'message' in error
    ? String(error.message)
    : String(error)
}
