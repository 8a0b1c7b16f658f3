/**
 * The order machine of versions 1 to 3. It is frozen, since stored orders replay with it. Its states are in four files,
 * in the order in which an order goes through them.
 *
 *   judging       awaitingPurchase → enriching → assessing → assessed (→ reviewing)        order-judging.ts
 *   paying        → awaitingPayment → charging → notifying → notified                       order-paying.ts
 *   shipping      → booking → awaitingCarrier (→ partlyShipped) → inTransit → delivered     order-shipping.ts
 *   from judging  → rejected
 *   from anywhere → compensating (⇄ unresolved) → cancelled                                 order-compensating.ts
 *   in parallel   unpromised → promised → overdue: the delivery date, below
 *
 * The shop's events may arrive in any order, early or twice. So an event does not cause a transition directly. It is
 * recorded as a fact in every state, and each state has `always` transitions that check the facts. If HANDED_TO_CARRIER
 * arrives first, it takes effect when the order is purchased, paid and booked.
 *
 * CANCEL is a fact too, and is checked first. A waiting state exits at once. A state with a running activity exits when
 * that has ended, because its result would be lost otherwise. The compensation of an activity is recorded before the
 * activity starts. An activity that fails for good cancels the order in the same way.
 *
 * Every decision and every result is published as an entry (../order/events.ts).
 */
import { and, assign } from 'xstate'
import { outputOf } from '../order/context.ts'
import { factOf, shipmentOf } from '../order/facts.ts'
import { compensating } from './order-compensating.ts'
import { judging } from './order-judging.ts'
import { paying } from './order-paying.ts'
import { finish, orderSetup, publish, recordFact } from './order-setup.ts'
import { shipping } from './order-shipping.ts'

/** Records a fact that has overtaken one which it depends on. FACT_EARLY names it by the last key of `facts`. */
const onEarlyFact = {
  guard: and(['isNew', 'isEarly'] as const),
  actions: [recordFact, publish('FACT_EARLY', 'shop', ({ facts }) => ({ fact: Object.keys(facts).at(-1) }))],
} as const

/** A fact is recorded once. One that arrives before those it depends on is also published. */
const onFact = [onEarlyFact, { guard: 'isNew', actions: recordFact }] as const

/** As `onFact`, for facts about a shipment, which are also published. */
const onShipmentFact = (entry: 'SHIPMENT_HANDED_OVER' | 'SHIPMENT_DELIVERED') =>
  [
    onEarlyFact,
    {
      guard: and(['isNew', 'isOfOneShipment'] as const),
      actions: [recordFact, publish(entry, 'carrier', (_, event) => ({ shipment: shipmentOf(event) }))],
    },
    { guard: 'isNew', actions: recordFact },
  ] as const

const onFacts = {
  PURCHASED: {
    guard: 'isNew',
    actions: [recordFact, publish('RAW', 'shop', (_, { type: _type, ...purchase }) => purchase)],
  },
  PAYMENT_APPROVED: onFact,
  HANDED_TO_CARRIER: onShipmentFact('SHIPMENT_HANDED_OVER'),
  DELIVERED: onShipmentFact('SHIPMENT_DELIVERED'),
  ESTIMATED_DELIVERY_DEADLINE: { guard: 'isNew', actions: recordFact },
} as const

/** During a cancellation, late facts are published for the operator who may have to settle it. */
const onLateFact = {
  guard: 'isNew',
  actions: [recordFact, publish('FACT_LATE', 'carrier', (_, event) => ({ fact: factOf(event) }))],
} as const

/** A parallel region that tracks whether the promised delivery date has passed. */
const schedule = orderSetup.createStateConfig({
  initial: 'unpromised',
  states: {
    unpromised: {
      always: [
        { guard: 'isPastDeadline', target: 'overdue' },
        { guard: 'isPromised', target: 'promised' },
      ],
    },
    promised: {
      always: { guard: 'isPastDeadline', target: 'overdue' },
      after: {
        untilPromised: {
          target: 'overdue',
          actions: assign(({ context: { facts, purchase, at } }) => ({
            facts: { ...facts, ESTIMATED_DELIVERY_DEADLINE: purchase!.promisedAt! },
            at: Math.max(at, purchase!.promisedAt!),
          })),
        },
      },
    },
    overdue: { tags: 'overdue', entry: publish('OVERDUE', 'clock', () => ({})) },
  },
})

export const orderMachine = orderSetup.createMachine({
  id: 'order',
  context: ({ input: { orderId } }) => ({
    orderId,
    facts: {},
    at: 0,
    purchase: undefined,
    features: undefined,
    verdict: undefined,
    review: undefined,
    charges: [],
    messageId: undefined,
    bookings: [],
    compensations: [],
    unresolved: [],
    refunded: 0,
    reason: undefined,
    failure: undefined,
    outcome: undefined,
  }),
  initial: 'open',
  states: {
    open: {
      type: 'parallel',
      on: {
        ...onFacts,
        CANCEL: {
          guard: 'isNew',
          actions: [recordFact, publish('CANCEL_ACCEPTED', 'customer', ({ reason }) => ({ reason }))],
        },
      },
      states: {
        stage: { initial: 'awaitingPurchase', states: { ...judging, ...paying, ...shipping } },
        schedule,
      },
    },
    compensating: { ...compensating, on: { HANDED_TO_CARRIER: onLateFact, DELIVERED: onLateFact } },
    delivered: {
      type: 'final',
      entry: finish(
        'delivered',
        publish('DELIVERED', 'carrier', () => ({})),
      ),
    },
    rejected: {
      type: 'final',
      entry: finish(
        'rejected',
        publish(
          'REJECTED',
          ({ review }) => review?.answer?.by ?? 'fraud',
          ({ verdict }) => ({ probability: verdict?.probability }),
        ),
      ),
    },
    cancelled: {
      type: 'final',
      entry: finish(
        'cancelled',
        publish('CANCELLED', 'shop', ({ reason, unresolved }) => ({ reason, byHand: unresolved })),
      ),
    },
  },
  output: ({ context }) => outputOf(context),
})
