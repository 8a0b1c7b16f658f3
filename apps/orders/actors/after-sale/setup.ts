/** The setup of the after-sale machine: types, activities, guards, delays and actions. */
import { asks, ref } from 'perdure'
import { and, assign, enqueueActions, or, setup, stateIn } from 'xstate'
import type { CaseKind } from '../common/cases.js'
import type { OrderFollowUp, ReservationRequest, Sale } from '../common/messages.js'
import { roundToCents } from '../common/money.js'
import { type FraudReport, riskProfileType } from '../fraud/risk-profile.js'
import { profileKeysOf, signalProfileType } from '../fraud/signal-features.js'
import type { Counted } from '../order/events.js'
import { findEnding, findOrder, refundParts, releaseAll } from './activities.js'
import { addIncident, findCaseCauses } from './case-causes.js'
import {
  type AfterSale,
  type AfterSaleCase,
  type AfterSaleEntry,
  type AfterSaleEvent,
  amountPaid,
  type Failure,
  firstRefund,
  hasOpenWork,
  isForFraud,
  openCases,
  openReleases,
  type Refund,
  type Release,
  unreversedChargebacks,
} from './context.js'
import { earlyPayments, incidentsWithNotices } from './gateway-notices.js'
import {
  allocateExternalRefunds,
  buildReservationRequest,
  decideRefund,
  isOrderOutdated,
  removeFailedParts,
  summarizeRefunds,
} from './money.js'
import { mustPollOrder, nextAskMs, nextRereadMs } from './polling.js'

export function createEntry(
  { orderId }: AfterSale,
  type: AfterSaleEntry['type'],
  agent: string,
  payload: object,
) {
  return { type, orderId, agent, payload: { ...payload }, timestamp: Date.now() }
}

/** Refers to another action by name. Inside `setup`, XState's types do not know those names yet. */
const action = (type: string, params?: Counted | Refund) => ({ type, params }) as never

const entryTypeByStatus = { refused: 'REFUND_REFUSED', paid: 'REFUNDED', failed: 'REFUND_FAILED' } as const

export const afterSaleSetup = setup({
  types: {
    input: {} as { readonly orderId: string },
    context: {} as AfterSale,
    events: {} as AfterSaleEvent,
    emitted: {} as AfterSaleEntry,
  },
  actors: {
    findOrder,
    askOrder: asks<ReservationRequest, Sale>('order', 'sale'),
    refundParts,
    releaseAll,
    findEnding,
  },
  guards: {
    hasNews: ({ context }) => context.hasNews,
    hasRefundToPay: ({ context }) => firstRefund(context, 'paying') !== undefined,
    hasHoldToRelease: ({ context }) => openReleases(context).length > 0,
    isRereading: ({ context }) => context.rereadsSince !== undefined,
    isWatching: ({ context }) => mustPollOrder(context),
    isAtRest: and([
      or([stateIn({ order: 'idle' }), stateIn({ order: 'waiting' }), stateIn({ order: 'rereading' })]),
      ({ context }) => !hasOpenWork(context) && earlyPayments(context).length === 0,
    ]),
    keepsOrder: ({ context }) =>
      openCases(context).length > 0 || firstRefund(context, 'paying') !== undefined,
  },
  delays: { nextQuestion: ({ context }) => Math.min(nextAskMs(context), nextRereadMs(context)) },
  actions: {
    count: (_, _counted: Counted) => {},
    /** Stores a refund's new status. If that is final, publishes it and lets the next refund begin. */
    setRefund: enqueueActions(({ context, enqueue }, refund: Refund) => {
      const { id, amount, reason, status, problem, paid = 0 } = refund
      const refunds = context.refunds.map(one => (one.id === id ? refund : one))
      enqueue.assign({ refunds })
      if (status === 'waiting' || status === 'paying') return
      const payload = { id, amount, currency: context.sale?.purchase?.currency, reason, problem }
      if (paid > 0) enqueue.emit(createEntry(context, 'REFUNDED', 'payment', { ...payload, amount: paid }))
      const agent = status === 'refused' ? 'shop' : 'payment'
      enqueue.emit(
        createEntry(context, entryTypeByStatus[status], agent, {
          ...payload,
          amount: roundToCents(amount - paid),
        }),
      )
      enqueue(action('count', { what: 'refund', outcome: status, by: 'message' }))
      // The order may have reserved money that is free again.
      if (status !== 'paid' || refunds.some(one => one.status === 'waiting'))
        enqueue.assign({ hasNews: true })
    }),
    /** Makes the failed part of a refund refundable again, and publishes the amount that the shop gets back. */
    applyFailure: enqueueActions(({ context, enqueue }, failure: Failure) => {
      const { refunds, failures = [], sale } = context
      const { refundId: id, reference, reason, amount } = failure
      const refund = refunds.find(one => one.id === id)
      // A failure that 1.0 stored has no `paid`, and stays counted: the staff may have paid it.
      const failed = refund && amountPaid(refund) > 0 ? removeFailedParts(refund, failure, sale) : refund
      // An unknown refund is a cancellation's, or its REFUNDED has yet to come.
      const returned =
        refund && failed ? roundToCents(amountPaid(refund) - amountPaid(failed)) : (amount ?? 0)
      enqueue.assign({
        refunds: refunds.map(one => (one === refund ? failed! : one)),
        failures: [...failures.filter(one => one !== failure), { ...failure, returned }],
        hasNews: true,
      })
      const added = roundToCents(returned - (failure.returned ?? 0))
      if (failure.returned !== undefined && added === 0) return
      const payload = {
        id,
        amount: amount ?? returned,
        currency: sale?.purchase?.currency,
        reason,
        reference,
      }
      enqueue.emit(createEntry(context, 'REFUND_FAILED', 'payment', { ...payload, returned: added }))
    }),
    /** Allocates external refunds to charges. They keep `isUntold` until the order has recorded them or is closed. */
    placeExternal: enqueueActions(({ context, enqueue }) => {
      const { sale } = context
      if (!sale?.isCharged || !context.refunds.some(one => one.isUntold)) return
      const refunds = allocateExternalRefunds(context, sale)
      if (isOrderOutdated({ ...context, refunds }, sale)) enqueue.assign({ refunds, hasNews: true })
      else enqueue.assign({ refunds: refunds.map(({ isUntold: _, ...refund }) => refund) })
    }),
    /** Accepts or refuses the next refund, by the order's answer. */
    judgeNext: enqueueActions(({ context, enqueue }, sale: Sale) => {
      const next = firstRefund(context, 'waiting')
      if (!next || !sale.isCharged || firstRefund(context, 'paying')) return
      const decided = decideRefund(next, context, sale)
      if (!decided) return enqueue.assign({ hasNews: true })
      enqueue(action('setRefund', decided))
      // Withdraw the reservation at once: the order may end before the next ask, and would count it in SETTLED.
      const summary = summarizeRefunds(context)
      if (decided.status === 'refused' && !sale.isClosed && (sale.noted?.refunded ?? 0) > summary.refunded)
        enqueue.sendTo(ref('order', context.orderId), { type: 'AFTER_SALE', ...summary, wanted: 0 })
    }),
    /** Adds the parts of the order's follow-up that are new. */
    takeEnding: enqueueActions(
      ({ context, enqueue }, { holds, lateShipments, platformRefund }: OrderFollowUp) => {
        if (platformRefund && !context.platformRefund) enqueue.assign({ platformRefund, hasNews: true })
        if (holds.length > 0 && !context.releases)
          enqueue.assign({ releases: holds.map((hold): Release => ({ ...hold, status: 'releasing' })) })
        if (holds.length > 0 && earlyPayments(context).length > 0) enqueue.assign({ hasNews: true })
        if (lateShipments.length > (context.lateShipments?.length ?? 0))
          enqueue.assign({ lateShipments, incidents: addIncident(context, 'shippedUnpaid'), hasNews: true })
      },
    ),
    /**
     * Tells the profiles that the order was fraud, or takes that back. It counts once, however many chargebacks it has.
     */
    reportFraud: enqueueActions(({ context, enqueue }) => {
      const [purchase, fraud] = [
        context.sale?.purchase,
        unreversedChargebacks(context).find(({ reason }) => isForFraud(reason)),
      ]
      if (!purchase || (fraud === undefined) === (context.fraudAt === undefined)) return
      const fraudAt = fraud && Math.max(purchase.at, Math.min(fraud.reportedAt ?? fraud.at, fraud.at))
      const report: FraudReport = {
        type: 'CHARGEBACK',
        at: fraudAt ?? context.fraudAt!,
        count: fraud ? 1 : -1,
      }
      enqueue.assign({ fraudAt })
      if (!purchase.intake?.isGuest) enqueue.sendTo(ref(riskProfileType, purchase.customer), report)
      for (const key of profileKeysOf(purchase)) enqueue.sendTo(ref(signalProfileType, key), report)
    }),
    /**
     * Continues with the order's last answer, after the order was erased or was deleted during a long downtime. Refunds
     * are accepted only if the order was closed by then, since it could otherwise have refunded more.
     */
    goOnWithoutOrder: enqueueActions(({ context, enqueue }) => {
      if (!context.sale?.isCharged) return
      const sale = { ...context.sale, hasEnded: true }
      enqueue.assign({ sale })
      enqueue(action('placeExternal'))
      const next = firstRefund(context, 'waiting')
      if (!next || firstRefund(context, 'paying')) return
      const placed = {
        ...context,
        refunds: allocateExternalRefunds(context, sale),
        asked: buildReservationRequest(context),
      }
      const decided = sale.isClosed ? decideRefund(next, placed, sale) : undefined
      enqueue(
        action('setRefund', decided ?? { ...next, status: 'refused', problem: 'the order was deleted' }),
      )
    }),
    /** Only for inputs that 1.2 never recorded, so that its histories replay to their stored cases. */
    beginClosingRefundCases: assign({
      closesRefundCasesFrom: ({ context }) => context.closesRefundCasesFrom ?? Date.now(),
    }),
    /** Opens a case for each new cause, and closes those whose cause is gone. */
    updateCases: enqueueActions(({ context, enqueue }) => {
      const now = Date.now()
      const noticed = context.notices && { incidents: incidentsWithNotices(context, now) }
      const causes = findCaseCauses({ ...context, ...noticed }, now)
      const gone = openCases(context).filter(({ id }) => !causes.includes(id))
      // A case that the staff has closed stays closed.
      const kept = context.cases.filter(({ id, closed }) => !causes.includes(id) || !closed || closed.by)
      const opened = causes
        .filter(id => !kept.some(one => one.id === id))
        .map((id): AfterSaleCase => ({ id, kind: id.split(':')[0] as CaseKind, since: now }))
      for (const { id } of gone) enqueue.emit(createEntry(context, 'CASE_CLOSED', 'shop', { case: id }))
      for (const { id, kind } of opened)
        enqueue.emit(createEntry(context, 'CASE_OPENED', 'shop', { case: id, kind }))
      enqueue.assign({
        ...noticed,
        cases: [...kept.map(one => (gone.includes(one) ? { ...one, closed: { at: now } } : one)), ...opened],
      })
    }),
  },
})
