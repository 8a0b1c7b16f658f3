/**
 * Cancels an order. Before each booking, mail and charge, the order has recorded a compensation, which says how to undo
 * that call. These states run the compensations, newest first. If a compensation fails for good (activities.ts), the
 * others still run, and the order then waits for the staff, unless only a mail has failed.
 *
 *   next ⇄ cancellingBooking, retracting, checking → refunding
 *     ├─nothing left→ cancelled
 *     └─failures left→ unresolved ─RETRY_UNDO→ next
 *                          └─SETTLED_BY_HAND→ cancelled
 *
 * Suppose an order was charged 100 and is cancelled before its handover. It cancels the booking and retracts the
 * confirmation mail. Then `checking` reads the after-sale actor, which may know more than the order does:
 * - Usually nothing has happened, and the order refunds 100.
 * - If a chargeback stands, the bank has already taken money back. The order withholds this refund and all that follow.
 * - If 30 were refunded in the gateway's dashboard and the order was not told in time, it lowers its refund to 70, and
 *   records 30 as a shortfall.
 */
import { and, assign, type DoneActorEvent, enqueueActions } from 'xstate'
import type { RefundLookup, RefundStatus } from '../common/messages.ts'
import { roundToCents, subtractAmounts } from '../common/money.ts'
import type { OrderContext } from './context.ts'
import { factOf } from './facts.ts'
import { onFact, recordFact } from './messages.ts'
import {
  afterSaleRefundParts,
  type Compensation,
  deliveredShipments,
  paidAmountOf,
  planCompensations,
} from './money.ts'
import { noticeOf } from './paying.ts'
import { chargebackReason } from './sale.ts'
import {
  advanceTime,
  currencyOf,
  operator,
  publish,
  recordFailure,
  state,
  update,
  type WithContext,
} from './setup.ts'

/**
 * The compensation that is running, or runs next. The caller knows its kind from the state, and passes that as `By`.
 */
function newestCompensation<By extends Compensation['by']>({ compensations }: OrderContext) {
  return compensations.at(-1) as Extract<Compensation, { by: By }>
}

/** The charge that the newest compensation refunds; undefined if the gateway never confirmed it. */
const chargeOf = (context: OrderContext) =>
  context.charges.find(({ key }) => key === newestCompensation(context).key)

/** Returns `sum` plus the amount of the newest refund. A refund of a charge that was never confirmed adds nothing. */
const addNewestRefund = (context: OrderContext, sum = 0): number =>
  chargeOf(context) ? roundToCents(sum + newestCompensation<'refund'>(context).amount) : sum

/**
 * Whether the order cannot tell what the customer owes for the shipments that were delivered. Tax, a coupon for the
 * whole order and an earlier refund do not say which shipment they belong to.
 */
function isDeliveredValueUnclear(
  { purchase, bookings, facts }: OrderContext,
  hasEarlierRefund: boolean,
): boolean {
  if (purchase === undefined || purchase.intake?.isPaidElsewhere) return false
  if (deliveredShipments(purchase, bookings, facts).length === 0) return false
  const differsFromListedPrices = (purchase.listed ?? purchase.amount) !== purchase.amount
  return hasEarlierRefund || purchase.intake?.hasSpreadCoupon === true || differsFromListedPrices
}

/** Plans the compensations. Delivered goods and earlier refunds reduce what is refunded. */
const plan = update(context => {
  const { compensations, purchase, bookings, facts, charges, afterSale, reason } = context
  const earlierRefunds = afterSaleRefundParts(afterSale, charges)
  // `begun` has a compensation for each call that the order has begun. Each refund is reduced by what the after-sale
  // actor has already refunded of its charge.
  const begun = compensations.flatMap((compensation): Compensation[] =>
    compensation.by === 'refund' ? subtractAmounts([compensation], earlierRefunds) : [compensation],
  )
  const isRefundUnclear = isDeliveredValueUnclear(context, earlierRefunds.length > 0)
  return {
    compensations: planCompensations(begun, purchase, bookings, facts),
    // Any value of `withheld`, even 0, makes the state `next` withhold the refunds.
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

/**
 * Removes the newest compensation from the list. Also stores the total of the after-sale actor's refunds, if the
 * finished call has returned it. The order ignores AFTER_SALE while it compensates, so it has no other way to learn
 * that total.
 */
function finishNewest({ compensations }: OrderContext, event: object): Partial<OrderContext> {
  const { otherRefunds } = refundStatusIn(event)
  return { compensations: compensations.slice(0, -1), ...(otherRefunds !== undefined && { otherRefunds }) }
}

const dropNewest = update(finishNewest)

/** The actions for a compensation that has succeeded. */
const compensated = (agent: string) =>
  [publish('UNDONE', agent, context => ({ ...newestCompensation(context) })), dropNewest] as const

/**
 * The transition for a compensation that has failed for good. It adds that compensation to the context's list
 * `unresolved`, and goes on with the others.
 */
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

/**
 * The state `unresolved` records RETRY_UNDO among the facts, so this guard stays true from the staff's first retry on.
 */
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
  if (!charge || !taken || isChargedBack) return undefined
  return subtractAmounts([charge], taken)[0]!.amount
}

/** Whether the result of `checking` forbids paying the next refund in full. */
function mustWithhold({
  context,
  event,
}: WithContext & { readonly event: DoneActorEvent<RefundLookup> }): boolean {
  const { amount } = newestCompensation<'refund'>(context)
  // An operator may settle the call as done without an answer.
  if (!event.output) return false
  // A plain `true` means that a chargeback stands.
  if (event.output === true || event.output.isChargedBack) return true
  // Other refunds have left less of the charge than this refund needs.
  const left = leftOfCharge(context, event)
  return left !== undefined && left < amount
}

/**
 * Holds back all or part of the next refund. These actions run in `next`, and if `checking` has just finished, `event`
 * is still its result. `leftOfCharge` tells three cases apart:
 * - undefined: a chargeback stands, so this refund and all that follow are withheld.
 * - 0: refunds made elsewhere have taken the whole charge, so this refund is dropped.
 * - above 0: those refunds have taken a part, so this refund is lowered to the rest.
 */
const withhold = [
  publish('REFUND_WITHHELD', 'shop', (context, event) => {
    const refund = newestCompensation<'refund'>(context)
    const left = leftOfCharge(context, event)
    return left ? { ...refund, amount: roundToCents(refund.amount - left) } : { ...refund }
  }),
  update((context, event) => {
    const left = leftOfCharge(context, event)
    // A chargeback stands. `withheld` stays set, so the following refunds are withheld without a check.
    if (left === undefined) return { withheld: addNewestRefund(context, context.withheld) }
    return { ...lowerRefund(context, left), withheld: undefined }
  }),
  // If something is left of the charge, the lowered refund stays in the list, and is checked again and paid.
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
        // This transition has no target, so the list is tried again after `withhold` has dropped or lowered the refund.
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
          // `withheld: 0` is only a flag here. It makes `next` run `withhold`, which works out the amounts.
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
          const { key, amount } = newestCompensation<'refund'>(context)
          const charge = chargeOf(context)
          const receipt = charge && { receiptId: charge.receiptId }
          // Instruments are charged in turn, so a charge that was never confirmed is that of the next instrument.
          const { reference } = charge ?? context.purchase!.instruments[context.charges.length]!
          const request = { key, orderId: context.orderId, amount, ...currencyOf(context), ...receipt }
          return reference ? { ...request, reference } : request
        },
        onDone: {
          target: 'next',
          actions: [
            enqueueActions(({ context, event, enqueue }) => {
              // The gateway had nothing to refund, as when the charge never took effect.
              if (!event.output.refunded) return
              const { amount } = newestCompensation<'refund'>(context)
              const paid = paidAmountOf(event.output, amount)
              // If the gateway has paid less than was asked, only the paid amount counts, and the rest is a shortfall.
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
        // The staff's case is dated by `at`, which must be now rather than the time of the shop's last message.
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
