/**
 * The activities of an order, with their retry policies.
 *
 * An activity may run again after a crash, if its result was lost. So each request has a key, and a repeated request with
 * the same key has the same effect and the same answer.
 *
 * Most activities can pass on the `idempotencyKey` that Perdure gives them. An order makes keys of its own, because a compensation
 * must name the request that it undoes, even if that request never got an answer. Perdure's key is known only within its call,
 * whereas the order records its own before the call begins. The compensation does nothing if that request never took effect.
 * Keys: `<order id>:charge:<nth>`, `:book:<seller>`, `:confirm`, `:retract`, `:review`.
 */
import { type ActivityArguments, activity, each } from 'perdure'

/** The charge of one payment instrument of an order. `amount` is in the shop's currency. */
export interface ChargeRequest {
  readonly key: string
  readonly orderId: string
  /** `credit_card`, `voucher`, `boleto`, … */
  readonly instrument: string
  readonly amount: number
}

/** `key` is that of the charge. `amount` is less than the charge when part of the order was delivered. */
export interface RefundRequest {
  readonly key: string
  readonly orderId: string
  readonly amount: number
}

/** The shipment of one seller, to be booked or cancelled. */
export interface BookingRequest {
  readonly key: string
  readonly orderId: string
  readonly seller: string
}

export interface Notice {
  readonly key: string
  readonly orderId: string
  readonly customer: string
  readonly about: 'confirmed' | 'cancelled'
}

/** Asks a person whether a doubtful order may continue. The answer is an event: APPROVE or REFUSE. */
export interface ReviewRequest {
  readonly key: string
  readonly orderId: string
  readonly customer: string
  readonly amount: number
  readonly probability: number
  readonly reasons: readonly { readonly signal: string; readonly weight: number }[]
}

/** The external services of an order. Rejected calls are retried, except for the error codes below. */
export interface OrderServices {
  /** Rejects with code `CardDeclined` when a retry cannot help. */
  charge(request: ChargeRequest, signal: AbortSignal): Promise<{ readonly receiptId: string }>
  refund(request: RefundRequest, signal: AbortSignal): Promise<{ readonly refunded: boolean }>
  notify(notice: Notice, signal: AbortSignal): Promise<{ readonly messageId: string }>
  askReviewer(request: ReviewRequest, signal: AbortSignal): Promise<{ readonly messageId: string }>
  book(request: BookingRequest, signal: AbortSignal): Promise<{ readonly bookingId: string }>
  /** Rejects with code `AlreadyHandedOver` when the carrier already has the shipment. */
  cancelBooking(request: BookingRequest, signal: AbortSignal): Promise<{ readonly cancelled: boolean }>
}

// The runtime gets them as its option `services`, so the definitions stay at module level and need no connections.
declare module 'perdure' {
  interface Services extends OrderServices {}
}

/**
 * Retried for half an hour; then the order is cancelled. The limit is a time and not a number of attempts, since attempts
 * lost in a crash count too.
 */
const policy = {
  retry: { attempts: 1_000, initialMs: 50, factor: 2, maxMs: 2_000, nonRetryable: ['CardDeclined'] },
  attemptMs: 10_000,
  overallMs: 30 * 60_000,
}

/** Refunds are retried for some eight hours before an operator has to act. */
const compensationPolicy = {
  retry: { attempts: 1_000, initialMs: 50, factor: 2, maxMs: 30_000, nonRetryable: ['AlreadyHandedOver'] },
  attemptMs: 10_000,
}

/** The activities that the order machine invokes. */
export const orderActivities = {
  charge: activity(
    ({ input, signal, services }: ActivityArguments<ChargeRequest>) => services.charge(input, signal),
    policy,
  ),
  notify: activity(
    ({ input, signal, services }: ActivityArguments<Notice>) => services.notify(input, signal),
    policy,
  ),
  askReviewer: activity(
    ({ input, signal, services }: ActivityArguments<ReviewRequest>) => services.askReviewer(input, signal),
    policy,
  ),
  bookAll: each(
    activity(
      ({ input, signal, services }: ActivityArguments<BookingRequest>) => services.book(input, signal),
      policy,
    ),
  ),
  refund: activity(
    ({ input, signal, services }: ActivityArguments<RefundRequest>) => services.refund(input, signal),
    compensationPolicy,
  ),
  cancelBooking: activity(
    ({ input, signal, services }: ActivityArguments<BookingRequest>) => services.cancelBooking(input, signal),
    compensationPolicy,
  ),
}
