/** The events and the context of the after-sale actor, and what follows from that context. */
import type { Case } from '../common/cases.ts'
import type { Hold, OrderFollowUp, ReservationRequest, Sale } from '../common/messages.ts'
import { type Charge, roundToCents } from '../common/money.ts'
import type { CloseCase, OrderEntry } from '../order/events.ts'

/** A refund or a chargeback. The shop chooses `id`, and a second message with the same one is a repeat. */
type Claim = {
  readonly id: string
  readonly amount: number
  readonly currency?: string
  readonly reason: string
}

/** A report of something that has happened at the gateway. `reference` is the gateway's id of the payment concerned. */
type Fact = { readonly id: string; readonly reference?: string }

export type FailureReport = Fact & { readonly amount?: number; readonly reason: string }

/**
 * A chargeback that the shop has lost. `returned` is the part that the gateway has given back all the same, as it does
 * for an amount that was refunded before the dispute.
 */
type Loss = Fact & { readonly returned?: number }

export type AfterSaleMessage =
  | ({ readonly type: 'REFUND' } & Claim)
  /**
   * A refund that was made elsewhere, as in the gateway's dashboard. With `mayReplace`, it may replace a failed refund
   * of the cancellation. The intake always sets that field, but the events that release 1.1 stored lack it.
   */
  | ({ readonly type: 'REFUNDED'; readonly mayReplace?: boolean } & Claim & Fact)
  /**
   * With `asksOrderFirst`, no case opens until the order has answered, since an order of a shadow run must get no case.
   * The intake always sets that field, but older stored events lack it.
   */
  | ({ readonly type: 'REFUND_FAILED'; readonly asksOrderFirst?: boolean } & FailureReport)
  | ({ readonly type: 'CHARGEBACK'; readonly reportedAt?: number } & Claim & Fact)
  | ({ readonly type: 'CHARGEBACK_LOST' } & Loss)
  /** The shop has won. It may come before its chargeback. */
  | { readonly type: 'CHARGEBACK_REVERSED'; readonly id: string }

/** Notices with these causes are sent as GATEWAY_ALERT, which is also their type in stored histories. */
export const alertCauses = [
  'missedPayment',
  'missedCancellation',
  'finalDispute',
  'unnamedDispute',
  'appeal',
] as const

export interface GatewayNotice {
  /**
   * Two causes open no case, and only close other cases. `dispute` carries a chargeback's deadline, and `returned`
   * means that the payment was canceled or refunded in full.
   */
  readonly cause:
    | 'review'
    | 'fraudWarning'
    | 'inquiry'
    | 'unnamedPayment'
    | 'unmarkedPayment'
    | (typeof alertCauses)[number]
    | 'dispute'
    | 'returned'
  /** The gateway's id of the review, warning, dispute or payment. */
  readonly id: string
  readonly reference: string
  /** Notices come twice and in any order. Of those with one cause and id, the highest revision holds. */
  readonly revision: number
  /** What the notice reports has ended, as when a review was closed, so it no longer needs the staff. */
  readonly isOver?: boolean
  readonly amount?: number
  readonly currency?: string
  /** By when the shop must answer the bank. */
  readonly dueAt?: number
  /**
   * True if the service will send a new revision of this notice when the order is charged. The actor then need not poll
   * for the purchase.
   */
  readonly isUpdatedAtCharge?: boolean
  /**
   * For a `missedPayment`: the payment was not yet captured when the daily check of Stripe left it to the staff. If it
   * is captured later, the service therefore knows that the staff has done that.
   */
  readonly isMissedHold?: boolean
}

export interface StoredNotice extends GatewayNotice {
  /** When it arrived. */
  readonly at: number
}

export type AfterSaleEvent =
  | AfterSaleMessage
  | ({ readonly type: 'GATEWAY_NOTICE' | 'GATEWAY_ALERT' } & GatewayNotice)
  | CloseCase
  | { readonly type: 'ORDER_CANCELLED'; readonly sale: Sale }
  /**
   * The service reports what a canceled or rejected order has left to do. `mayChange` means that a late message could
   * add to that, so the actor goes on to read the order's history by itself.
   */
  | ({ readonly type: 'ORDER_ENDED' } & OrderFollowUp)
  /** The order was erased, and this actor is next. `sale` is given if this actor never got an answer from the order. */
  | { readonly type: 'ORDER_ERASED'; readonly sale?: Sale }

export type AfterSaleEntry = OrderEntry<
  | 'REFUNDED'
  | 'REFUND_REFUSED'
  | 'REFUND_FAILED'
  | 'CHARGED_BACK'
  | 'CHARGEBACK_REVERSED'
  | 'CHARGEBACK_LOST'
  | 'RELEASED'
  | 'CASE_OPENED'
  | 'CASE_CLOSED'
>

export interface Refund extends Claim, Fact {
  /** When it arrived. */
  readonly at: number
  readonly status: 'waiting' | 'refused' | 'paying' | 'paid' | 'failed'
  /** What it takes from each charge, from `paying` on. A part that fails is removed. */
  readonly parts: readonly Charge[]
  /** Why it was refused, or has failed. */
  readonly problem?: string
  /** What has reached the customer, although the rest has failed. */
  readonly paid?: number
  /** The gateway's ids of the paid parts that have a reference, by the keys of their charges. */
  readonly gatewayIds?: Readonly<Record<string, string>>
  /** The refund was made outside the service, for example in the gateway's dashboard. */
  readonly isExternal?: boolean
  /** An external refund that the order has not been told about yet. */
  readonly isUntold?: boolean
  /** An external refund that replaces a failed refund of the cancellation. */
  readonly isReplacement?: boolean
  /** Why the staff must review this external refund. */
  readonly doubt?: string
}

export interface Failure extends FailureReport {
  /** The id of the refund that has failed. If no known refund matches the report, this is the report's own `id`. */
  readonly refundId: string
  /** The amount that the REFUND_FAILED entries credit back to the shop. Absent while the refund is being paid. */
  readonly returned?: number
}

export interface Release extends Hold {
  /** `unchanged` if the gateway has answered that it released nothing. */
  readonly status: 'releasing' | 'released' | 'unchanged' | 'failed'
}

export interface Chargeback extends Claim, Fact {
  /** When it arrived. */
  readonly at: number
  /** When the shop learned of it, if that was earlier. */
  readonly reportedAt?: number
}

export interface AfterSaleCase extends Case {
  /** `by` is absent if the case was closed because its cause went away. */
  readonly closed?: { readonly at: number; readonly by?: string; readonly note?: string }
}

/** The optional fields are absent until they are needed, so that stored histories replay to their stored states. */
export interface AfterSale {
  readonly orderId: string
  readonly refunds: readonly Refund[]
  readonly chargebacks: readonly Chargeback[]
  /** The ids of the chargebacks that were reversed. */
  readonly reversals: readonly string[]
  /** The chargebacks that the shop has lost. A reversal overrides that. */
  readonly losses?: readonly Loss[]
  readonly failures?: readonly Failure[]
  readonly releases?: readonly Release[]
  /** The sellers whose refunded shipments a carrier has reported after the order's end. */
  readonly lateShipments?: OrderFollowUp['lateShipments']
  /** For an order that is paid at the shop's platform: what that platform is to refund, since the order has ended. */
  readonly platformRefund?: OrderFollowUp['platformRefund']
  /** When the actor began to poll the order's history for late messages. */
  readonly rereadsSince?: number
  readonly cases: readonly AfterSaleCase[]
  /** The ids of the cases whose cause never goes away, and of those that notices have opened. */
  readonly incidents?: readonly string[]
  /** An `unpaidRefund` case that opens from this time on closes by itself when the shop holds no money of the order. */
  readonly closesRefundCasesFrom?: number
  readonly notices?: readonly StoredNotice[]
  /** The order's latest answer; undefined until it has been found. */
  readonly sale: Sale | undefined
  /** Whether the order must be asked again, because something has changed since the last ask. */
  readonly hasNews: boolean
  /** The latest question to the order. */
  readonly asked: ReservationRequest | undefined
  /**
   * The time from which the profiles of its customer and its signals count the order as fraud; absent if they do not.
   */
  readonly fraudAt?: number
  /** The actor is about to be erased, and so accepts no refund. */
  readonly isErasing?: boolean
}

export const unreversedChargebacks = ({ chargebacks, reversals }: AfterSale): Chargeback[] =>
  chargebacks.filter(({ id }) => !reversals.includes(id))

export const isLost = ({ losses = [] }: AfterSale, id: string): boolean => losses.some(one => one.id === id)

/** What the gateway has given back of a lost chargeback. */
export const returnedOf = ({ losses = [] }: AfterSale, id: string): number =>
  losses.find(one => one.id === id)?.returned ?? 0

/**
 * The ids of the chargebacks that block refunds: those without a result, and those whose CHARGEBACK_LOST came first, so
 * that their amount is still unknown.
 */
export function openDisputeIds(context: AfterSale): string[] {
  const { chargebacks, reversals, losses = [] } = context
  const early = losses.filter(({ id }) => !reversals.includes(id) && !chargebacks.some(one => one.id === id))
  return [...unreversedChargebacks(context).filter(({ id }) => !isLost(context, id)), ...early].map(
    ({ id }) => id,
  )
}

/**
 * Whether a chargeback stands, which means that it is open or that the shop has lost it. The second test finds a
 * chargeback of which only CHARGEBACK_LOST has come so far.
 */
export const isChargedBack = (context: AfterSale): boolean =>
  unreversedChargebacks(context).length > 0 || openDisputeIds(context).length > 0

/**
 * Whether a chargeback's reason means fraud, as `fraud` and `Fraudulent` do. Other chargebacks, as for goods that never
 * came, teach the fraud model nothing.
 */
export const isForFraud = (reason: string): boolean => /^\s*fraud/i.test(reason)

export const openCases = ({ cases }: AfterSale): AfterSaleCase[] => cases.filter(({ closed }) => !closed)

export const firstRefund = ({ refunds }: AfterSale, status: Refund['status']): Refund | undefined =>
  refunds.find(refund => refund.status === status)

/** Returns how much of a refund has reached the customer. */
export const amountPaid = ({ status, amount, paid = 0 }: Refund): number =>
  status === 'paid' ? amount : paid

/**
 * Returns how much of the refunds that the order's cancellation made has failed. Those refunds are not in `refunds`, so
 * every failure that matches no refund in that list counts as one of the cancellation's.
 */
export function failedCancellationAmount({ refunds, failures = [] }: AfterSale): number {
  const unknown = failures.filter(({ refundId }) => !refunds.some(({ id }) => id === refundId))
  return roundToCents(unknown.reduce((sum, { returned = 0 }) => sum + returned, 0))
}

/** The total that the customer has got back, from the cancellation and from all other refunds. */
export function totalRefunded(byCancellation: number, context: AfterSale | undefined): number {
  if (context === undefined) return byCancellation
  const arrived = Math.max(0, byCancellation - failedCancellationAmount(context))
  return roundToCents(context.refunds.reduce((sum, refund) => sum + amountPaid(refund), arrived))
}

/** Whether the gateway has canceled this payment, or refunded it in full. */
export const isReturned = ({ notices = [] }: AfterSale, reference: string | undefined): boolean =>
  notices.some(one => one.cause === 'returned' && one.reference === reference && !one.isOver)

/** Whether the refund has given back a payment that the order has never charged. */
const isRelease = ({ reference }: Refund, context: AfterSale): boolean =>
  isReturned(context, reference) && !context.sale?.kept.some(one => one.reference === reference)

/** The refund for which the gateway has answered with this id. */
export const findByGatewayId = ({ refunds }: AfterSale, id: string): Refund | undefined =>
  refunds.find(({ gatewayIds = {} }) => Object.values(gatewayIds).includes(id))

/**
 * Why the staff must review a refund, if at all. One of the service's own refunds is mistaken for an external one if
 * the gateway reports it before it answers the call.
 */
export function reviewReasonOf(refund: Refund, context: AfterSale): string | undefined {
  // A payment that was never charged has gone back to the customer, so no charge of the order is affected.
  if (isRelease(refund, context)) return undefined
  const { id, isExternal, doubt } = refund
  const own = isExternal && findByGatewayId(context, id)
  return own ? `it is the refund ${own.id}, which was paid once but counts twice` : doubt
}

export const openReleases = ({ releases = [] }: AfterSale): Release[] =>
  releases.filter(({ status }) => status === 'releasing')

/** The refunds and chargebacks that wait for the order's charge, and that the staff has not given up. */
export function unmatchedClaims(context: AfterSale): { readonly id: string; readonly at: number }[] {
  if (context.sale?.isCharged) return []
  // A REFUND waits to be accepted, and an external refund waits to be allocated to a charge. The refund of a payment
  // that was never charged has no charge to wait for.
  const waiting = context.refunds.filter(
    one => one.status === 'waiting' || (one.isUntold && !isRelease(one, context)),
  )
  return [
    ...waiting.map(({ id, at }) => ({ id: `unmatched:refund:${id}`, at })),
    ...unreversedChargebacks(context).map(({ id, at }) => ({ id: `unmatched:chargeback:${id}`, at })),
  ].filter(({ id }) => !context.cases.some(one => one.id === id && one.closed))
}

/** Whether the actor has an open refund, release or case, or a message that waits for the order's charge. */
export function hasOpenWork(context: AfterSale): boolean {
  const refund = firstRefund(context, 'waiting') ?? firstRefund(context, 'paying')
  return (
    refund !== undefined || [unmatchedClaims, openCases, openReleases].some(list => list(context).length > 0)
  )
}
