/**
 * The activities of an order, with their retry policies.
 *
 * An activity may run again after a crash, if its result was lost. So each request has a key, and a repeated request with
 * the same key has the same effect and the same answer. A compensation has the key of the request that it undoes, and does
 * nothing if that never took effect. Keys: `<order id>:charge:<nth>`, `:book:<seller>`, `:confirm`, `:retract`, `:review`.
 */
import { activity, each } from 'perdure'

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

interface Call<Input> {
  readonly input: Input
  readonly signal: AbortSignal
}

/** The actors that the order machine invokes, using the given services. */
export function orderActivities(services: OrderServices) {
  return {
    charge: activity(({ input, signal }: Call<ChargeRequest>) => services.charge(input, signal), policy),
    notify: activity(({ input, signal }: Call<Notice>) => services.notify(input, signal), policy),
    askReviewer: activity(
      ({ input, signal }: Call<ReviewRequest>) => services.askReviewer(input, signal),
      policy,
    ),
    bookAll: each(
      activity(({ input, signal }: Call<BookingRequest>) => services.book(input, signal), policy),
    ),
    refund: activity(
      ({ input, signal }: Call<RefundRequest>) => services.refund(input, signal),
      compensationPolicy,
    ),
    cancelBooking: activity(
      ({ input, signal }: Call<BookingRequest>) => services.cancelBooking(input, signal),
      compensationPolicy,
    ),
  }
}

/** For definitions that are only used to read: every activity fails with an explanation. */
export const noServices: OrderServices = {
  charge: () => refuse('charge'),
  refund: () => refuse('refund'),
  notify: () => refuse('notify'),
  askReviewer: () => refuse('askReviewer'),
  book: () => refuse('book'),
  cancelBooking: () => refuse('cancelBooking'),
}

function refuse(service: string): Promise<never> {
  return Promise.reject(
    new Error(`order: no service for '${service}': expected .provide({ actors: orderActivities(services) })`),
  )
}
