/**
 * The setup of the after-sale machine: types, activities, guards, delays and actions. Stored actors depend on the names
 * in `setup`. The actions leave their calculations to the plain functions below, and to money.ts.
 *
 * Suppose an order was charged 100, and the shop sends a REFUND of 30:
 * 1. The refund is stored as `waiting`. `hasNews` makes the actor ask the order, which reserves the 30 as it answers.
 * 2. `judgeNext` accepts the refund, as `paying`. The gateway is called, and `setRefund` publishes REFUNDED.
 * 3. A week later the gateway reports that the refund has failed. `applyFailure` makes the 30 refundable again, and
 *    `updateCases` opens a case for the staff.
 */
import { asks, ref } from 'perdure'
import { and, assign, enqueueActions, or, setup, stateIn } from 'xstate'
import type { CaseKind } from '../common/cases.ts'
import type { OrderFollowUp, ReservationRequest, Sale } from '../common/messages.ts'
import { roundToCents } from '../common/money.ts'
import type { Purchase } from '../common/purchase.ts'
import { type FraudReport, riskProfileType } from '../fraud/risk-profile.ts'
import { profileKeysOf, signalProfileType } from '../fraud/signal-features.ts'
import type { Counted } from '../order/events.ts'
import { findEnding, findOrder, refundParts, releaseAll } from './activities.ts'
import { addIncident, findCaseCauses } from './case-causes.ts'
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
} from './context.ts'
import { earlyPayments, incidentsWithNotices } from './gateway-notices.ts'
import {
  allocateExternalRefunds,
  buildReservationRequest,
  decideRefund,
  findRefundToJudge,
  isOrderOutdated,
  removeFailedParts,
  summarizeRefunds,
} from './money.ts'
import { mustPollOrder, nextPollMs } from './polling.ts'

/** Refers to another action by name. Inside `setup`, XState's types do not know those names yet. */
const action = (type: string, params?: Counted | Refund) => ({ type, params }) as never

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
    /** Whether the actor may be erased: it has no question to the order in flight, and nothing left to do. */
    isAtRest: and([
      or([stateIn({ order: 'idle' }), stateIn({ order: 'waiting' }), stateIn({ order: 'rereading' })]),
      ({ context }) => !hasOpenWork(context) && earlyPayments(context).length === 0,
    ]),
    /** Whether the order must outlive its retention, because a case or a refund still needs it. */
    keepsOrder: ({ context }) =>
      openCases(context).length > 0 || firstRefund(context, 'paying') !== undefined,
  },
  delays: { nextQuestion: ({ context }) => nextPollMs(context) },
  actions: {
    /** Does nothing here. A program that has metrics provides this action. */
    count: (_, _counted: Counted) => {},

    /** Accepts or refuses the next refund, by the order's answer. */
    judgeNext: enqueueActions(({ context, enqueue }, sale: Sale) => {
      const refund = findRefundToJudge(context)
      if (refund === undefined || !sale.isCharged) return
      const judged = decideRefund(refund, context, sale)
      if (judged === undefined) {
        // The answer was to a question that is out of date, so ask again.
        enqueue.assign({ hasNews: true })
        return
      }
      enqueue(action('setRefund', judged))
      // What follows is for a refund that was refused while the order is open, and so may have reserved its amount.
      if (judged.status !== 'refused' || sale.isClosed) return

      // Withdraw the reservation at once, by a summary that asks for no further amount. Otherwise the order might end
      // before the next ask, and would count the reserved amount as refunded in its SETTLED entry.
      const summary = summarizeRefunds(context)
      const isReserved = (sale.noted?.refunded ?? 0) > summary.refunded
      if (isReserved)
        enqueue.sendTo(ref('order', context.orderId), { type: 'AFTER_SALE', ...summary, wanted: 0 })
    }),

    /** Stores a refund's new status. If that is final, publishes it and lets the next refund begin. */
    setRefund: enqueueActions(({ context, enqueue }, refund: Refund) => {
      const { id, status } = refund
      const refunds = context.refunds.map(stored => (stored.id === id ? refund : stored))
      enqueue.assign({ refunds })
      if (status === 'waiting' || status === 'paying') return

      for (const entry of createRefundEntries(context, refund, status)) enqueue.emit(entry)
      enqueue(action('count', { what: 'refund', outcome: status, by: 'message' }))
      const hasFreedReservation = status !== 'paid'
      const isAnotherWaiting = refunds.some(other => other.status === 'waiting')
      if (hasFreedReservation || isAnotherWaiting) enqueue.assign({ hasNews: true })
    }),

    /**
     * Makes the failed part of a refund refundable again, and publishes the amount that the shop gets back. A failure
     * is applied a second time if its refund becomes known later, and then publishes only the difference.
     */
    applyFailure: enqueueActions(({ context, enqueue }, failure: Failure) => {
      const { refunds, returned } = takeBackFailedAmount(context, failure)
      const otherFailures = (context.failures ?? []).filter(other => other !== failure)
      enqueue.assign({ refunds, failures: [...otherFailures, { ...failure, returned }], hasNews: true })

      const wasAppliedBefore = failure.returned !== undefined
      const newlyReturned = roundToCents(returned - (failure.returned ?? 0))
      if (wasAppliedBefore && newlyReturned === 0) return
      enqueue.emit(
        createEntry(context, 'REFUND_FAILED', 'payment', {
          id: failure.refundId,
          amount: failure.amount ?? returned,
          currency: context.sale?.purchase?.currency,
          reason: failure.reason,
          reference: failure.reference,
          returned: newlyReturned,
        }),
      )
    }),

    /**
     * Allocates the refunds that were made at the gateway to the order's charges. If that changes the summary that an
     * open order has, the refunds keep `isUntold` and the order is asked again. Otherwise they lose that flag.
     */
    placeExternal: enqueueActions(({ context, enqueue }) => {
      const { sale } = context
      if (!sale?.isCharged || !context.refunds.some(refund => refund.isUntold)) return
      const refunds = allocateExternalRefunds(context, sale)
      if (isOrderOutdated({ ...context, refunds }, sale)) enqueue.assign({ refunds, hasNews: true })
      else enqueue.assign({ refunds: refunds.map(({ isUntold: _, ...refund }) => refund) })
    }),

    /** Continues with the order's last answer, after the order was erased or was deleted during a long downtime. */
    goOnWithoutOrder: enqueueActions(({ context, enqueue }) => {
      // If no charge is known, the order may simply not have begun yet, so the actor goes on waiting for it.
      if (!context.sale?.isCharged) return
      const sale = { ...context.sale, hasEnded: true }
      enqueue.assign({ sale })
      enqueue(action('placeExternal'))
      const refund = findRefundToJudge(context)
      if (refund !== undefined) enqueue(action('setRefund', decideRefundWithoutOrder(refund, context, sale)))
    }),

    /** Stores what an ended order has left to do. The history is read several times, so each part may come again. */
    takeEnding: enqueueActions(({ context, enqueue }, followUp: OrderFollowUp) => {
      const { holds, lateShipments, platformRefund } = followUp
      if (platformRefund && !context.platformRefund) enqueue.assign({ platformRefund, hasNews: true })
      if (holds.length > 0 && !context.releases) {
        enqueue.assign({ releases: holds.map((hold): Release => ({ ...hold, status: 'releasing' })) })
      }
      // The holds may name a payment that was waiting for its purchase.
      if (holds.length > 0 && earlyPayments(context).length > 0) enqueue.assign({ hasNews: true })
      if (lateShipments.length > (context.lateShipments?.length ?? 0)) {
        enqueue.assign({ lateShipments, incidents: addIncident(context, 'shippedUnpaid'), hasNews: true })
      }
    }),

    /** Tells the profiles of the customer and of the signals that the order was fraud, or takes that back. */
    reportFraud: enqueueActions(({ context, enqueue }) => {
      const purchase = context.sale?.purchase
      if (purchase === undefined) return
      const report = findDueFraudReport(context, purchase)
      if (report === undefined) return
      // `count` is 1 to report the fraud, and -1 to take the report back.
      enqueue.assign({ fraudAt: report.count > 0 ? report.at : undefined })
      // A guest has no risk profile, but the guest's signals, such as the card, have profiles.
      if (!purchase.intake?.isGuest) enqueue.sendTo(ref(riskProfileType, purchase.customer), report)
      for (const key of profileKeysOf(purchase)) enqueue.sendTo(ref(signalProfileType, key), report)
    }),

    /**
     * Turns on the rule that an `unpaidRefund` case closes when the shop holds no money of the order. Only inputs that
     * release 1.2 never recorded run this action, so that histories of 1.2 replay to their stored cases.
     */
    beginClosingRefundCases: assign({
      closesRefundCasesFrom: ({ context }) => context.closesRefundCasesFrom ?? Date.now(),
    }),

    /** Opens a case for each new cause, and closes those whose cause is gone. */
    updateCases: enqueueActions(({ context, enqueue }) => {
      const now = Date.now()
      // Without notices, `incidents` stays as it is stored, which may be absent.
      const incidents = context.notices && { incidents: incidentsWithNotices(context, now) }
      const causes = findCaseCauses({ ...context, ...incidents }, now)
      const { cases, closed, opened } = matchCasesToCauses(context, causes, now)
      for (const { id } of closed) enqueue.emit(createEntry(context, 'CASE_CLOSED', 'shop', { case: id }))
      for (const { id, kind } of opened) {
        enqueue.emit(createEntry(context, 'CASE_OPENED', 'shop', { case: id, kind }))
      }
      enqueue.assign({ ...incidents, cases })
    }),
  },
})

/** Builds an entry for the actor to publish. `agent` is who decided or caused what the entry reports. */
export function createEntry(
  { orderId }: AfterSale,
  type: AfterSaleEntry['type'],
  agent: string,
  payload: object,
) {
  return { type, orderId, agent, payload: { ...payload }, timestamp: Date.now() }
}

/** The entries of a refund that has ended. If 20 of 30 were paid, they are REFUNDED of 20 and REFUND_FAILED of 10. */
function createRefundEntries(context: AfterSale, refund: Refund, status: 'paid' | 'refused' | 'failed') {
  const { id, reason, problem, paid: paidPart = 0 } = refund
  const currency = context.sale?.purchase?.currency
  const entry = (type: AfterSaleEntry['type'], agent: string, amount: number) =>
    createEntry(context, type, agent, { id, amount, currency, reason, problem })

  const ofPaidPart = paidPart > 0 ? [entry('REFUNDED', 'payment', paidPart)] : []
  const rest = roundToCents(refund.amount - paidPart)
  switch (status) {
    case 'paid':
      return [...ofPaidPart, entry('REFUNDED', 'payment', rest)]
    case 'refused':
      return [...ofPaidPart, entry('REFUND_REFUSED', 'shop', rest)]
    case 'failed':
      return [...ofPaidPart, entry('REFUND_FAILED', 'payment', rest)]
  }
}

/** Accepts or refuses a refund by the last answer of an order that is gone. */
function decideRefundWithoutOrder(refund: Refund, context: AfterSale, sale: Sale): Refund {
  const refused: Refund = { ...refund, status: 'refused', problem: 'the order was deleted' }
  // An order that was still open could have refunded more after that answer.
  if (!sale.isClosed) return refused
  // `decideRefund` checks that the latest question was about this refund, so it gets the question that is due now.
  const asIfAsked = {
    ...context,
    refunds: allocateExternalRefunds(context, sale),
    asked: buildReservationRequest(context),
  }
  return decideRefund(refund, asIfAsked, sale) ?? refused
}

/** Removes a failed amount from its refund. Returns all refunds, and the amount that goes back to the shop. */
function takeBackFailedAmount(
  { refunds, sale }: AfterSale,
  failure: Failure,
): { readonly refunds: readonly Refund[]; readonly returned: number } {
  const refund = refunds.find(({ id }) => id === failure.refundId)
  // An unknown refund was made by the order's cancellation, or its REFUNDED message has yet to come.
  if (refund === undefined) return { refunds, returned: failure.amount ?? 0 }
  // Either nothing of the refund was paid, or it failed under release 1.0, which stored no `paid`. A refund of 1.0
  // stays counted, since the staff may have paid it.
  if (amountPaid(refund) <= 0) return { refunds, returned: 0 }
  const failed = removeFailedParts(refund, failure, sale)
  return {
    refunds: refunds.map(stored => (stored === refund ? failed : stored)),
    returned: roundToCents(amountPaid(refund) - amountPaid(failed)),
  }
}

/** The report that the profiles lack, if any. An order counts as fraud once, however many chargebacks it has. */
function findDueFraudReport(context: AfterSale, purchase: Purchase): FraudReport | undefined {
  const chargeback = unreversedChargebacks(context).find(({ reason }) => isForFraud(reason))
  const { fraudAt } = context
  if (chargeback !== undefined && fraudAt === undefined) {
    // The fraud counts from when the shop learned of it. `reportedAt` is the shop's own time and may be wrong, so it is
    // limited to the period from the purchase to the arrival of the message.
    const knownAt = Math.min(chargeback.reportedAt ?? chargeback.at, chargeback.at)
    return { type: 'CHARGEBACK', at: Math.max(purchase.at, knownAt), count: 1 }
  }
  // The shop has won. A count fades with time, so it is taken back at the time at which it was added.
  if (chargeback === undefined && fraudAt !== undefined) return { type: 'CHARGEBACK', at: fraudAt, count: -1 }
  return undefined
}

/** Brings the cases in line with the causes. Returns all cases, and the cases that were just closed or opened. */
function matchCasesToCauses(context: AfterSale, causes: readonly string[], now: number) {
  const closed = openCases(context).filter(({ id }) => !causes.includes(id))
  // A case that has closed by itself begins anew if its cause is back. A case that the staff has closed stays closed.
  const beginsAnew = ({ id, closed }: AfterSaleCase) => causes.includes(id) && closed && !closed.by
  const kept = context.cases
    .filter(stored => !beginsAnew(stored))
    .map(stored => (closed.includes(stored) ? { ...stored, closed: { at: now } } : stored))
  const opened = causes
    .filter(id => !kept.some(stored => stored.id === id))
    // The id of a case begins with its kind, as in `chargeback:cb-1`.
    .map((id): AfterSaleCase => ({ id, kind: id.split(':')[0] as CaseKind, since: now }))
  return { cases: [...kept, ...opened], closed, opened }
}
