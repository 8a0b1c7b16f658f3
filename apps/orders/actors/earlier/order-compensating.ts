/**
 * Cancels an order: runs the compensations, newest first. If one fails for good (../order/activities.ts), the others
 * still run. Unless it was only a mail, the order then waits for an operator.
 *
 *   next ⇄ cancellingBooking, retracting, refunding
 *     ├─nothing left→ cancelled
 *     └─failures left→ unresolved ─RETRY_UNDO→ next
 *                          └─SETTLED_BY_HAND→ cancelled
 */
import { assign } from 'xstate'
import { roundToCents } from '../common/money.ts'
import type { OrderContext } from '../order/context.ts'
import { type Compensation, planCompensations } from '../order/money.ts'
import { orderSetup, publish, recordFailure, update } from './order-setup.ts'

const newest = ({ compensations }: OrderContext): Compensation => compensations.at(-1)!

const compensated = (agent: string) =>
  [
    publish('UNDONE', agent, context => ({ ...newest(context) })),
    update(({ compensations }) => ({ compensations: compensations.slice(0, -1) })),
  ] as const

const compensationFailed = (agent: string) =>
  [
    recordFailure,
    publish('UNDO_FAILED', agent, context => ({ ...newest(context), failure: context.failure })),
    update(context => ({
      compensations: context.compensations.slice(0, -1),
      unresolved: [newest(context), ...context.unresolved],
    })),
  ] as const

/**
 * Returns the total refunded, including the refund that has just ended. That refund counts only if the gateway has
 * moved money (`moved`) and the order has a receipt for its charge.
 */
function refundedAfter(context: OrderContext, moved: boolean): number {
  const compensation = newest(context)
  const counts = moved && context.charges.some(charge => charge.key === compensation.key)
  return counts && compensation.by === 'refund'
    ? roundToCents(context.refunded + compensation.amount)
    : context.refunded
}

const operator = (_: OrderContext, event: object) => `operator:${'by' in event ? event.by : ''}`

export const compensating = orderSetup.createStateConfig({
  entry: update(({ compensations, purchase, bookings, facts }) => ({
    compensations: planCompensations(compensations, purchase, bookings, facts),
  })),
  initial: 'next',
  states: {
    next: {
      always: [
        { guard: 'isCompensated', target: '#order.cancelled' },
        { guard: 'hasFailures', target: 'unresolved' },
        { guard: 'isRefundNext', target: 'refunding' },
        { guard: 'isRetractionNext', target: 'retracting' },
        { guard: 'isBookingNext', target: 'cancellingBooking' },
      ],
    },
    cancellingBooking: {
      tags: 'working',
      invoke: {
        src: 'cancelBooking',
        input: ({ context }) => {
          const { key, seller } = newest(context) as Extract<Compensation, { by: 'cancelBooking' }>
          return { key, orderId: context.orderId, seller }
        },
        onDone: { target: 'next', actions: compensated('carrier') },
        onError: { target: 'next', actions: compensationFailed('carrier') },
      },
    },
    retracting: {
      tags: 'working',
      invoke: {
        src: 'notify',
        input: ({ context: { orderId, purchase } }) => ({
          key: `${orderId}:retract`,
          orderId,
          customer: purchase!.customer,
          about: 'cancelled' as const,
        }),
        onDone: { target: 'next', actions: compensated('mail') },
        onError: { target: 'next', actions: compensationFailed('mail') },
      },
    },
    refunding: {
      tags: 'working',
      invoke: {
        src: 'refund',
        input: ({ context }) => {
          const { key, amount } = newest(context) as Extract<Compensation, { by: 'refund' }>
          // The refunds that versions 1 and 2 have recorded lack the receipt, as their purchases lack `intake`.
          const charge = context.purchase?.intake && context.charges.find(charge => charge.key === key)
          return { key, orderId: context.orderId, amount, ...(charge && { receiptId: charge.receiptId }) }
        },
        onDone: {
          target: 'next',
          actions: [
            assign({ refunded: ({ context, event }) => refundedAfter(context, event.output.refunded) }),
            ...compensated('payment'),
          ],
        },
        onError: { target: 'next', actions: compensationFailed('payment') },
      },
    },
    unresolved: {
      tags: ['waiting', 'unresolved'],
      entry: publish('UNRESOLVED', 'shop', ({ unresolved }) => ({ unresolved })),
      on: {
        RETRY_UNDO: {
          target: 'next',
          actions: [
            publish('UNDO_RETRIED', operator, ({ unresolved }) => ({ unresolved })),
            update(({ unresolved }) => ({ compensations: unresolved, unresolved: [] })),
          ],
        },
        SETTLED_BY_HAND: {
          target: '#order.cancelled',
          actions: publish('SETTLED_BY_HAND', operator, ({ unresolved }, event) => ({
            unresolved,
            note: 'note' in event ? event.note : undefined,
          })),
        },
      },
    },
  },
})
