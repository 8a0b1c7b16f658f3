/**
 * The transitions that record the messages of an after-sale actor. They have no target, so the actor stays in its
 * states and no running call is interrupted.
 */
import { assign, enqueueActions, raise, stateIn } from 'xstate'
import { roundToCents } from '../common/money.ts'
import { addIncident } from './case-causes.ts'
import {
  type AfterSale,
  type FailureReport,
  findByGatewayId,
  isLost,
  openCases,
  type Refund,
  returnedOf,
} from './context.ts'
import { caseIdOf, isNewNotice } from './gateway-notices.ts'
import { fitsFailedCancellation, partKeyOf } from './money.ts'
import { afterSaleSetup, createEntry } from './setup.ts'

type Step<Event = { readonly id: string }> = { readonly context: AfterSale; readonly event: Event }

const isNewRefund = ({ context, event }: Step): boolean => !context.refunds.some(({ id }) => id === event.id)
const isNewChargeback = ({ context, event }: Step): boolean =>
  !context.chargebacks.some(({ id }) => id === event.id)
const isNewReversal = ({ context, event }: Step): boolean => !context.reversals.includes(event.id)
const isOpenCase = ({ context, event }: Step<{ readonly case: string }>): boolean =>
  openCases(context).some(({ id }) => id === event.case)
/** The gateway may give a part back only after it has reported the loss, so a repeat with a higher amount is new. */
const isNewLoss = ({ context, event }: Step<{ readonly id: string; readonly returned?: number }>): boolean =>
  !isLost(context, event.id) || (event.returned ?? 0) > returnedOf(context, event.id)

/** Whether a REFUNDED is new. It may reuse the id of a REFUND, if the service has paid nothing of that one. */
function isNewExternal({ context, event }: Step): boolean {
  const known = context.refunds.find(({ id }) => id === event.id)
  // The gateway also reports the refunds that this actor has paid, under the gateway's own ids. Those are not new.
  if (known === undefined) return findByGatewayId(context, event.id) === undefined
  // A REFUND without parts is waiting, was refused, or has failed entirely. If a REFUND_FAILED has named it, this
  // message is a late report of that failed refund.
  return (
    !known.isExternal && known.parts.length === 0 && !context.failures?.some(one => one.refundId === event.id)
  )
}

/** Whether a REFUNDED repeats the id of a known refund with another amount, and has no case for that yet. */
const hasOtherAmount = ({ context, event }: Step<Pick<Refund, 'id' | 'amount'>>): boolean =>
  context.refunds.some(({ id, amount }) => id === event.id && amount !== event.amount) &&
  !context.incidents?.includes(`gatewayRefund:${event.id}`)

/**
 * Whether a REFUND_FAILED is new. The parts of a refund can fail separately, so its id alone does not tell. A report
 * that differs from a known one only by a missing field is a repeat.
 */
const isNewFailure = ({ context: { failures = [] }, event }: Step<FailureReport>): boolean =>
  !failures.some(
    ({ id, reference = event.reference, amount }) =>
      id === event.id && reference === (event.reference ?? reference) && amount === (event.amount ?? amount),
  )

export const onMessages = afterSaleSetup.createStateConfig({
  on: {
    REFUND: {
      guard: isNewRefund,
      actions: assign(({ context, event: { id, amount, currency, reason } }) => ({
        refunds: [
          ...context.refunds,
          { id, amount, currency, reason, at: Date.now(), status: 'waiting', parts: [] },
        ],
        hasNews: true,
      })),
    },
    REFUNDED: [
      {
        guard: isNewExternal,
        actions: enqueueActions(
          ({ context, event: { id, amount, currency, reason, reference, mayReplace }, enqueue }) => {
            // The money has already moved, so the refund is stored as paid. It takes the place of an unpaid REFUND with
            // the same id. `isUntold` makes the actor allocate it to the charges after the order's next answer.
            const fact = { id, amount, currency, reason, reference, isExternal: true }
            const refund: Refund = {
              ...fact,
              at: Date.now(),
              status: 'paid',
              parts: [],
              isUntold: true,
              ...(mayReplace && fitsFailedCancellation(fact, context) && { isReplacement: true }),
            }
            enqueue.assign({
              refunds: [...context.refunds.filter(one => one.id !== id), refund],
              hasNews: true,
            })
            enqueue.emit(createEntry(context, 'REFUNDED', 'payment', fact))
            enqueue({ type: 'count', params: { what: 'refund', outcome: 'paid', by: 'gateway' } })
            // The failure of this refund may have been reported before the refund itself.
            for (const failure of context.failures ?? [])
              if (failure.refundId === id) enqueue({ type: 'applyFailure', params: failure })
          },
        ),
      },
      {
        guard: hasOtherAmount,
        actions: [
          assign({ incidents: ({ context, event }) => addIncident(context, `gatewayRefund:${event.id}`) }),
          'updateCases',
        ],
      },
    ],
    REFUND_FAILED: {
      guard: isNewFailure,
      actions: enqueueActions(
        ({ context, event: { id, amount, reason, reference, asksOrderFirst }, enqueue }) => {
          // The report may name the refund by the shop's id, by the key of a part's call, or by the gateway's id.
          const refund =
            context.refunds.find(
              one => one.id === id || context.sale?.kept.some(charge => partKeyOf(charge, one) === id),
            ) ?? findByGatewayId(context, id)
          const failure = { id, amount, reason, reference, refundId: refund?.id ?? id }
          // If the report comes before the gateway's answer, it is stored now and applied after that answer.
          if (refund?.status === 'paying')
            enqueue.assign({ failures: [...(context.failures ?? []), failure] })
          else enqueue({ type: 'applyFailure', params: failure })
          enqueue.assign({ incidents: addIncident(context, `unpaidRefund:${failure.refundId}`) })
          enqueue({ type: 'count', params: { what: 'refund', outcome: 'failed', by: 'gateway' } })
          // The intake always sets `asksOrderFirst`. Older stored events lack it, and open their case at once. With the
          // field and no `sale`, the case waits for the order's answer, since an order of a shadow run gets no case.
          if (asksOrderFirst) enqueue('beginClosingRefundCases')
          if (context.sale || !asksOrderFirst) enqueue('updateCases')
        },
      ),
    },
    CHARGEBACK: {
      guard: isNewChargeback,
      actions: enqueueActions(({ context, event, enqueue }) => {
        const { id, amount, currency, reason, reportedAt, reference } = event
        const chargeback = {
          id,
          amount,
          currency,
          reason,
          ...(reportedAt && { reportedAt }),
          ...(reference && { reference }),
        }
        enqueue.assign({
          chargebacks: [...context.chargebacks, { ...chargeback, at: Date.now() }],
          hasNews: true,
        })
        enqueue.emit(createEntry(context, 'CHARGED_BACK', 'payment', chargeback))
        enqueue({ type: 'count', params: { what: 'chargeback', outcome: 'reported' } })
      }),
    },
    CHARGEBACK_LOST: {
      guard: isNewLoss,
      actions: enqueueActions(({ context, event: { id, reference, returned }, enqueue }) => {
        const { losses = [] } = context
        const known = losses.find(one => one.id === id)
        const loss = { id, reference: known?.reference ?? reference, ...(returned && { returned }) }
        enqueue.assign({ losses: [...losses.filter(one => one !== known), loss], hasNews: true })
        // The shop adds up the entries, so each has only what has come back since the last.
        const payload = returned ? { id, returned: roundToCents(returned - returnedOf(context, id)) } : { id }
        enqueue.emit(createEntry(context, 'CHARGEBACK_LOST', 'payment', payload))
        if (!known) enqueue({ type: 'count', params: { what: 'chargeback', outcome: 'lost' } })
      }),
    },
    CHARGEBACK_REVERSED: {
      guard: isNewReversal,
      actions: enqueueActions(({ context, event: { id }, enqueue }) => {
        enqueue.assign({ reversals: [...context.reversals, id], hasNews: true })
        enqueue.emit(createEntry(context, 'CHARGEBACK_REVERSED', 'payment', { id }))
        enqueue({ type: 'count', params: { what: 'chargeback', outcome: 'reversed' } })
      }),
    },
    GATEWAY_NOTICE: {
      actions: enqueueActions(({ context: { notices = [] }, event: { type: _, ...notice }, enqueue }) => {
        if (!isNewNotice(notice, notices)) return
        const others = notices.filter(one => caseIdOf(one) !== caseIdOf(notice))
        enqueue.assign({ notices: [...others, { ...notice, at: Date.now() }], hasNews: true })
        enqueue('updateCases')
      }),
    },
    // An alert is a notice under another type (`alertCauses`).
    GATEWAY_ALERT: { actions: raise(({ event }) => ({ ...event, type: 'GATEWAY_NOTICE' })) },
    ORDER_CANCELLED: {
      actions: [assign({ sale: ({ event }) => event.sale }), 'placeExternal', 'updateCases'],
    },
    ORDER_ENDED: {
      actions: enqueueActions(({ context, event, enqueue, check }) => {
        enqueue({ type: 'takeEnding', params: event })
        if (!event.mayChange || context.rereadsSince !== undefined) return
        enqueue.assign({ rereadsSince: Date.now() })
        // Leave `waiting`, whose timer may still run for days, so that the rereading begins soon.
        if (check(stateIn({ order: 'waiting' }))) enqueue.assign({ hasNews: true })
      }),
    },
    // The check and the setting of `isErasing` are one step, so no refund is accepted between the check and the
    // erasure.
    ORDER_ERASED: [
      { guard: 'isAtRest', actions: assign({ isErasing: true }) },
      // The actor still has work, and must finish it with the last known `sale`, since the order is gone.
      { actions: assign(({ context, event }) => ({ sale: context.sale ?? event.sale, hasNews: true })) },
    ],
    CLOSE_CASE: {
      guard: isOpenCase,
      actions: enqueueActions(({ context, event: { case: id, by, note }, enqueue }) => {
        const closed = { at: Date.now(), by, note }
        enqueue.assign({ cases: context.cases.map(one => (one.id === id ? { ...one, closed } : one)) })
        enqueue.emit(createEntry(context, 'CASE_CLOSED', `operator:${by}`, { case: id, by, note }))
        // If the case was about a refund that found no charge, the staff has now dealt with that refund. It must not be
        // paid when the charge comes after all.
        const early = context.refunds.find(
          one => id === `unmatched:refund:${one.id}` && one.status === 'waiting',
        )
        if (early)
          enqueue({ type: 'setRefund', params: { ...early, status: 'refused', problem: 'no charge came' } })
      }),
    },
  },
}).on
