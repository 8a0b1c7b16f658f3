/**
 * The order machine: start reading here. Its states are in four files, in the order in which an order goes through
 * them.
 *
 *   judging       awaitingPurchase → enriching (→ assessing) → assessed (→ reviewing)       judging.ts
 *   paying        → awaitingPayment → charging → notifying → notified                       paying.ts
 *   shipping      → booking → awaitingCarrier (→ partlyShipped) → inTransit → delivered     shipping.ts
 *   from judging  → rejected
 *   from anywhere → compensating (⇄ unresolved) → cancelled                                 compensating.ts
 *   in parallel   unpromised → promised → overdue: the delivery date, below
 *
 * The shop's messages may come in any order, and twice. So each is first recorded as a fact (messages.ts). The
 * action `conclude` then raises what follows from the facts, such as `order.paid` (conclusions.ts). A waiting
 * state has ordinary transitions on those events, and concludes when it is entered, so nothing that came early is lost.
 *
 * A working state takes none of them, not even `order.cancelled`, since the result of its activity would be lost. The
 * compensation of an activity is recorded before the activity starts.
 *
 * Every decision and every result is published as an entry (events.ts). Refunds and chargebacks have an actor of
 * their own (../after-sale/after-sale.ts).
 */

import { roundToCents, sumAmounts } from '../common/money.ts'
import { compensating } from './compensating.ts'
import { type OrderOutcome, outputOf } from './context.ts'
import { decider, judging } from './judging.ts'
import { onMessages, recordFact } from './messages.ts'
import { paying } from './paying.ts'
import { orderSetup, publish, state, update, type WithContext } from './setup.ts'
import { shipping } from './shipping.ts'

const hasPromisedDate = ({ context }: WithContext): boolean => context.purchase!.promisedAt !== undefined

const onDeadline = { ESTIMATED_DELIVERY_DEADLINE: { target: 'overdue', actions: recordFact } } as const

/** A parallel region that tracks whether the promised delivery date has passed. */
const schedule = state({
  initial: 'unpromised',
  states: {
    unpromised: {
      on: {
        ...onDeadline,
        'order.purchased': { guard: hasPromisedDate, target: 'promised' },
      },
    },
    promised: {
      on: onDeadline,
      after: {
        untilPromised: {
          target: 'overdue',
          actions: update(({ facts, purchase, at }) => ({
            facts: { ...facts, ESTIMATED_DELIVERY_DEADLINE: purchase!.promisedAt! },
            at: Math.max(at, purchase!.promisedAt!),
          })),
        },
      },
    },
    overdue: { tags: 'overdue', entry: publish('OVERDUE', 'clock') },
  },
})

/** Sets the outcome, and publishes it with the charges and refunds. */
const finish = (outcome: OrderOutcome, ended: ReturnType<typeof publish>) =>
  [
    update(() => ({ outcome })),
    ended,
    publish('SETTLED', 'shop', ({ charges, refunded: cancelled, afterSale, otherRefunds }) => {
      // `cancelled` is what the cancellation has refunded. The after-sale actor's refunds are added: `otherRefunds` is
      // their total as the cancellation last read it, and is more recent than the summary `afterSale`.
      const [taken, refunded] = [
        sumAmounts(charges),
        roundToCents(cancelled + (otherRefunds ?? afterSale?.refunded ?? 0)),
      ]
      return { outcome, charged: taken, refunded, kept: roundToCents(taken - refunded) }
    }),
  ] as const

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
      on: onMessages,
      states: {
        stage: { initial: 'awaitingPurchase', states: { ...judging, ...paying, ...shipping } },
        schedule,
      },
    },
    compensating,
    delivered: { type: 'final', entry: finish('delivered', publish('DELIVERED', 'carrier')) },
    rejected: {
      type: 'final',
      entry: finish(
        'rejected',
        publish('REJECTED', decider, ({ verdict }) => ({ probability: verdict?.probability })),
      ),
    },
    cancelled: {
      type: 'final',
      entry: [
        ...finish(
          'cancelled',
          publish('CANCELLED', 'shop', ({ reason, unresolved }) => ({ reason, byHand: unresolved })),
        ),
        'handOverCases',
      ],
    },
  },
  output: ({ context }) => outputOf(context),
})
