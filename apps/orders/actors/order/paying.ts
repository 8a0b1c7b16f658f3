/**
 * From the decision to the confirmation. The payment instruments are charged one after the other, each with its own
 * key.
 * If one is declined, the order is cancelled and the earlier charges are refunded.
 *
 *   awaitingPayment → charging.next ⇄ charging.instrument
 *                          └─all→ notifying → notified → booking
 */
import { assign } from 'xstate'
import type { OrderContext } from './context.ts'
import { paymentAt } from './money.ts'
import { isFullyCharged } from './sale.ts'
import {
  addCompensations,
  cancelBy,
  currencyOf,
  publish,
  recordFailure,
  state,
  stepFailed,
  type WithContext,
  waiting,
} from './setup.ts'
import { shadowFlagOf, trialModeOf } from './trial.ts'

/** The next payment instrument to charge, and the key of the charge. */
function nextCharge({ orderId, purchase, charges }: OrderContext) {
  return paymentAt(orderId, purchase!, charges.length)
}

const isAllCharged = ({ context }: WithContext): boolean => isFullyCharged(context)

export const paying = {
  awaitingPayment: state({
    ...waiting,
    on: { 'order.cancelled': '#order.compensating', 'order.paid': 'charging' },
    after: {
      paymentTerm: {
        actions: publish('PAYMENT_OVERDUE', 'clock', ({ purchase }) => ({ amount: purchase?.amount })),
      },
    },
  }),

  charging: state({
    initial: 'next',
    states: {
      next: {
        always: [
          { guard: 'isCancelled', target: '#order.compensating' },
          { guard: isAllCharged, target: '#order.open.stage.notifying' },
          { target: 'instrument' },
        ],
      },
      instrument: {
        tags: 'working',
        entry: addCompensations(context => {
          const { key, amount } = nextCharge(context)
          return [{ by: 'refund', key, amount }]
        }),
        invoke: {
          src: 'charge',
          input: ({ context }) => ({
            orderId: context.orderId,
            ...nextCharge(context),
            ...currencyOf(context),
            ...trialModeOf(context),
          }),
          onDone: {
            target: 'next',
            actions: [
              assign(({ context, event: { output } }) => ({
                charges: [...context.charges, { ...nextCharge(context), receiptId: output.receiptId }],
              })),
              publish('CHARGED', 'payment', ({ charges }) => ({ ...charges.at(-1) })),
            ],
          },
          onError: cancelBy('payment'),
        },
      },
    },
  }),

  notifying: state({
    tags: 'working',
    entry: addCompensations(({ orderId }) => [{ by: 'retract', key: `${orderId}:retract` }]),
    invoke: {
      src: 'notify',
      input: ({ context }) => ({ ...noticeOf(context, 'confirm'), ...shadowFlagOf(context) }),
      onDone: {
        target: 'notified',
        actions: [
          assign({ messageId: ({ event }) => event.output.messageId }),
          publish('NOTIFIED', 'mail', ({ messageId }) => ({ messageId })),
        ],
      },
      // The customer has paid, and gets the order without the mail.
      onError: { target: 'notified', actions: [recordFailure, stepFailed('mail')] },
    },
  }),

  // `notifying` does not react to a CANCEL while the mail is being sent, so this state checks before anything is
  // booked.
  notified: state({
    always: [{ guard: 'isCancelled', target: '#order.compensating' }, { target: 'booking' }],
  }),
}

/** The mail that confirms the order, or takes that back. */
export function noticeOf({ orderId, purchase }: OrderContext, what: 'confirm' | 'retract') {
  const about = what === 'confirm' ? 'confirmed' : 'cancelled'
  return { key: `${orderId}:${what}`, orderId, customer: purchase!.customer, about } as const
}
