/**
 * Cancels an order: runs the compensations, newest first. If one fails for good (activities.ts), the others still
 * run. Unless it was only a mail, the order then waits for the staff. While a chargeback stands, it refunds nothing.
 *
 *   next ⇄ cancellingBooking, retracting, checking → refunding
 *     ├─nothing left→ cancelled
 *     └─failures left→ unresolved ─RETRY_UNDO→ next
 *                          └─SETTLED_BY_HAND→ cancelled
 */
import { and, assign, type DoneActorEvent, enqueueActions } from 'xstate'
import type { RefundLookup, RefundStatus } from '../common/messages.js'
import { roundToCents, subtractAmounts } from '../common/money.js'
import type { OrderContext } from './context.js'
import { factOf } from './facts.js'
import { onFact, recordFact } from './messages.js'
import {
  afterSaleRefundParts,
  type Compensation,
  deliveredShipments,
  paidAmountOf,
  planCompensations,
} from './money.js'
import { noticeOf } from './paying.js'
import { chargebackReason } from './sale.js'
import {
  advanceTime,
  currencyOf,
  operator,
  publish,
  recordFailure,
  state,
  update,
  type WithContext,
} from './setup.js'

function newestCompensation<By extends Compensation['by']>({ compensations }: OrderContext) {
  return compensations.at(-1) as Extract<Compensation, { by: By }>
}

/** The charge that the newest compensation refunds; undefined if the gateway never confirmed it. */
const chargeOf = (context: OrderContext) =>
  context.charges.find(({ key }) => key === newestCompensation(context).key)

/** A sum with the newest refund added, if its charge was made. */
const addNewestRefund = (context: OrderContext, sum = 0): number =>
  chargeOf(context) ? roundToCents(sum + newestCompensation<'refund'>(context).amount) : sum

/** Plans the compensations. Delivered goods and earlier refunds reduce what is refunded. */
const plan = update(({ compensations, purchase, bookings, facts, charges, afterSale, reason }) => {
  const before = afterSaleRefundParts(afterSale, charges)
  const begun = compensations.flatMap((one): Compensation[] =>
    one.by === 'refund' ? subtractAmounts([one], before) : [one],
  )
  // Tax, a coupon for the whole order and an earlier refund do not say which shipment they belong to.
  const isRefundUnclear =
    purchase !== undefined &&
    !purchase.intake?.isPaidElsewhere &&
    deliveredShipments(purchase, bookings, facts).length > 0 &&
    (before.length > 0 ||
      purchase.intake?.hasSpreadCoupon === true ||
      (purchase.listed ?? purchase.amount) !== purchase.amount)
  return {
    compensations: planCompensations(begun, purchase, bookings, facts),
    ...(afterSale?.isChargedBack && { withheld: 0, reason: reason ?? chargebackReason }),
    ...(isRefundUnclear && { isRefundUnclear }),
  }
})

/** Lowers the newest refund to `amount`, and records the difference as a shortfall. */
function lowerRefund(context: OrderContext, amount: number) {
  const { compensations, shortfalls = [] } = context
  const refund = newestCompensation<'refund'>(context)
  return {
    compensations: compensations.with(-1, { ...refund, amount }),
    shortfalls: [...shortfalls, { key: refund.key, amount: roundToCents(refund.amount - amount) }],
  }
}

/** The status of the after-sale actor's refunds, if the result of the finished call includes it. */
function refundStatusIn(event: object): Partial<RefundStatus> {
  return 'output' in event && typeof event.output === 'object' ? { ...event.output } : {}
}

/** AFTER_SALE is ignored while compensating, so the total of other refunds comes with the results of calls. */
function finishNewest({ compensations }: OrderContext, event: object): Partial<OrderContext> {
  const { otherRefunds } = refundStatusIn(event)
  return { compensations: compensations.slice(0, -1), ...(otherRefunds !== undefined && { otherRefunds }) }
}

const dropNewest = update(finishNewest)

const compensated = (agent: string) =>
  [publish('UNDONE', agent, context => ({ ...newestCompensation(context) })), dropNewest] as const

const onFailure = (agent: string) =>
  ({
    target: 'next',
    actions: [
      recordFailure,
      publish('UNDO_FAILED', agent, context => ({
        ...newestCompensation(context),
        failure: context.failure,
      })),
      update(context => ({ unresolved: [newestCompensation(context), ...context.unresolved] })),
      dropNewest,
    ],
  }) as const

/** Late facts are published for whoever has to settle the order. */
const onLateFact = onFact(publish('FACT_LATE', 'carrier', (_, event) => ({ fact: factOf(event) })))

const isRetriedByStaff = ({ context }: WithContext): boolean => 'RETRY_UNDO' in context.facts
const isWithholding = ({ context }: WithContext): boolean => context.withheld !== undefined
/** A mail that could not be sent needs no person. */
const needsStaff = ({ context }: WithContext): boolean =>
  context.unresolved.some(({ by }) => by !== 'retract')

const isRefundNext = { type: 'isNext', params: 'refund' } as const

/** What other refunds have left of the charge that is refunded next. Undefined during a chargeback, or if unknown. */
function leftOfCharge(context: OrderContext, event: object): number | undefined {
  const charge = chargeOf(context)
  const { isChargedBack, taken } = refundStatusIn(event)
  return charge && taken && !isChargedBack ? subtractAmounts([charge], taken)[0]!.amount : undefined
}

function mustWithhold({
  context,
  event,
}: WithContext & { readonly event: DoneActorEvent<RefundLookup> }): boolean {
  const { amount } = newestCompensation<'refund'>(context)
  // An operator may settle the call as done without an answer.
  if (!event.output) return false
  if (event.output === true) return true
  return event.output.isChargedBack || (leftOfCharge(context, event) ?? amount) < amount
}

/** A chargeback withholds this refund and all that follow. A refund that was made elsewhere only lowers this one. */
const withhold = [
  publish('REFUND_WITHHELD', 'shop', (context, event) => {
    const [refund, left] = [newestCompensation<'refund'>(context), leftOfCharge(context, event)]
    return { ...refund, ...(left && { amount: roundToCents(refund.amount - left) }) }
  }),
  update((context, event) => {
    const left = leftOfCharge(context, event)
    if (left === undefined) return { withheld: addNewestRefund(context, context.withheld) }
    return { ...lowerRefund(context, left), withheld: undefined }
  }),
  update((context, event) => (leftOfCharge(context, event) ? {} : finishNewest(context, event))),
] as const

export const compensating = state({
  entry: plan,
  on: { HANDED_TO_CARRIER: onLateFact, DELIVERED: onLateFact },
  initial: 'next',
  states: {
    next: {
      always: [
        { guard: { type: 'isNext', params: 'cancelBooking' }, target: 'cancellingBooking' },
        { guard: { type: 'isNext', params: 'retract' }, target: 'retracting' },
        // A refund that the staff retries is their decision, even after a chargeback.
        { guard: and([isRefundNext, isRetriedByStaff]), target: 'refunding' },
        { guard: and([isRefundNext, isWithholding]), actions: withhold },
        { guard: isRefundNext, target: 'checking' },
        { guard: needsStaff, target: 'unresolved' },
        { target: '#order.cancelled' },
      ],
    },
    cancellingBooking: {
      tags: 'working',
      invoke: {
        src: 'cancelBooking',
        input: ({ context }) => {
          const { key, seller } = newestCompensation<'cancelBooking'>(context)
          return { key, orderId: context.orderId, seller }
        },
        onDone: { target: 'next', actions: compensated('carrier') },
        onError: onFailure('carrier'),
      },
    },
    retracting: {
      tags: 'working',
      invoke: {
        src: 'notify',
        input: ({ context }) => noticeOf(context, 'retract'),
        onDone: { target: 'next', actions: compensated('mail') },
        onError: onFailure('mail'),
      },
    },
    // The order may not have been told of a chargeback or an external refund, so it checks before each refund.
    checking: {
      tags: 'working',
      invoke: {
        src: 'findChargeback',
        input: ({ context }) => context.orderId,
        onDone: [
          { guard: mustWithhold, target: 'next', actions: assign({ withheld: 0 }) },
          { target: 'refunding' },
        ],
        onError: onFailure('payment'),
      },
    },
    refunding: {
      tags: 'working',
      invoke: {
        src: 'refund',
        input: ({ context }) => {
          const [{ key, amount }, charge] = [newestCompensation<'refund'>(context), chargeOf(context)]
          const receipt = charge && { receiptId: charge.receiptId }
          // A charge without a receipt is the one after the last that was made.
          const { reference } = charge ?? context.purchase!.instruments[context.charges.length]!
          const request = { key, orderId: context.orderId, amount, ...currencyOf(context), ...receipt }
          return reference ? { ...request, reference } : request
        },
        onDone: {
          target: 'next',
          actions: [
            enqueueActions(({ context, event, enqueue }) => {
              if (!event.output.refunded) return
              const { amount } = newestCompensation<'refund'>(context)
              const paid = paidAmountOf(event.output, amount)
              if (paid < amount && chargeOf(context)) enqueue.assign(lowerRefund(context, paid))
              enqueue(update(lowered => ({ refunded: addNewestRefund(lowered, lowered.refunded) })))
              if (paid > 0)
                enqueue({ type: 'count', params: { what: 'refund', outcome: 'paid', by: 'cancellation' } })
            }),
            ...compensated('payment'),
          ],
        },
        onError: onFailure('payment'),
      },
    },
    unresolved: {
      tags: ['waiting', 'unresolved'],
      entry: [
        update(({ at }) => ({ at: Math.max(at, Date.now()) })),
        publish('UNRESOLVED', 'shop', ({ unresolved }) => ({ unresolved })),
      ],
      on: {
        RETRY_UNDO: {
          target: 'next',
          actions: [
            recordFact,
            publish('UNDO_RETRIED', operator, ({ unresolved }) => ({ unresolved })),
            update(({ unresolved }) => ({ compensations: unresolved, unresolved: [] })),
          ],
        },
        SETTLED_BY_HAND: {
          target: '#order.cancelled',
          actions: [
            advanceTime,
            publish('SETTLED_BY_HAND', operator, ({ unresolved }, event) => ({
              unresolved,
              note: 'note' in event ? event.note : undefined,
            })),
          ],
        },
      },
    },
  },
})
