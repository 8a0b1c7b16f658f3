/**
 * The activities of an order, with their retry policies.
 *
 * An activity may run again after a crash, if its result was lost. So each request has a key, and a repeated request
 * with the same key has the same effect and the same answer.
 *
 * In most programs, an activity can pass on the `idempotencyKey` that Perdure gives it. An order makes keys of its own,
 * because a compensation must name the request that it undoes, even if that request never got an answer. Perdure's key
 * is known only within its call, whereas the order records its own before the call begins. The compensation does
 * nothing if that request never took effect.
 *
 * The keys are the order's id followed by `:charge:<nth>`, `:book:<seller>`, `:confirm`, `:retract` or `:review`.
 */
import {
  type ActivityArguments,
  type ActivityOptions,
  activity,
  each,
  type RetryOptions,
  type Services,
} from 'perdure'
import type { TrialMode } from '../common/purchase.ts'
import { alwaysRetry, quickRetries } from '../common/retries.ts'
import { skippedId } from './trial.ts'

/** The charge of one payment instrument of an order. Without `currency`, `amount` is in the shop's. */
export interface ChargeRequest {
  readonly key: string
  readonly orderId: string
  /** `credit_card`, `voucher`, `boleto`, … */
  readonly instrument: string
  readonly amount: number
  readonly currency?: string
  /** The gateway's id of the payment, if the shop has sent one. */
  readonly reference?: string
}

/** `key` is that of the charge. `amount` is less than the charge when part of the order was delivered. */
export interface RefundRequest {
  readonly key: string
  readonly orderId: string
  readonly amount: number
  readonly currency?: string
  /** The receipt of the charge, if the order got one. */
  readonly receiptId?: string
  readonly reference?: string
}

export interface Refunded {
  readonly refunded: boolean
  /** What was paid, if that is less than was asked. */
  readonly paidAmount?: number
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

/**
 * The external services of an order. Rejected calls are retried, except for a `NonRetryableError` and the codes below.
 */
export interface OrderServices {
  /** Rejects with code `CardDeclined` when a retry cannot help. */
  charge(request: ChargeRequest, signal?: AbortSignal): Promise<{ readonly receiptId: string }>
  /** Every error is retried, and so is `refunded: false` for a charge with a receipt. */
  refund(request: RefundRequest, signal?: AbortSignal): Promise<Refunded>
  notify(notice: Notice, signal?: AbortSignal): Promise<{ readonly messageId: string }>
  askReviewer(request: ReviewRequest, signal?: AbortSignal): Promise<{ readonly messageId: string }>
  book(request: BookingRequest, signal?: AbortSignal): Promise<{ readonly bookingId: string }>
  /** Rejects with code `AlreadyHandedOver` when the carrier already has the shipment. */
  cancelBooking(request: BookingRequest, signal?: AbortSignal): Promise<{ readonly cancelled: boolean }>
}

// The runtime gets them as its option `services`, so the definitions stay at module level and need no connections.
declare module 'perdure' {
  interface Services extends OrderServices {}
}

type Delays = Pick<RetryOptions, 'initialMs' | 'maxMs'>

/**
 * Creates the activity that charges one payment instrument. Its retries pause after 23 hours, before the gateway
 * forgets the key.
 * @param needsNoKey returns true if the gateway can tell without a key that it has made this charge. The retries of
 * such a charge never pause.
 */
export function chargeActivity(delays: Delays, needsNoKey?: (request: ChargeRequest) => boolean) {
  return activity(
    ({ input, services }: ActivityArguments<ChargeRequest & TrialMode>) =>
      // In a trial mode, the shop's platform takes the payment, so the order goes on with a placeholder receipt.
      input.isPaidElsewhere ? Promise.resolve({ receiptId: skippedId }) : services.charge(input),
    {
      retry: {
        ...delays,
        ...(needsNoKey && {
          pauseAfterMs: (request: ChargeRequest) => (needsNoKey(request) ? Infinity : '23h'),
        }),
        nonRetryable: ['CardDeclined'],
      },
      // An order that is canceled during a charge refunds it by its key, whether or not it has taken effect.
      inDoubt: 'ignore',
    },
  )
}

/**
 * The activities that the order machine invokes. Only the demo passes other delays between retries.
 *
 * A call that moves money or goods is retried until it has an answer, since a failed attempt may have taken effect.
 * Providers forget keys after a day, so the retries pause before that and wait for an operator. Such a call gets no
 * `signal`, because an abort would not take the request back, and would lose its answer.
 */
export function orderActivities(delays: Delays = {}, undoDelays: Delays = delays) {
  // A mail is given up after a minute, since the order can go on without it.
  const mail: ActivityOptions = { retry: delays, overallMs: '1m', inDoubt: 'ignore' }
  return {
    charge: chargeActivity(delays),
    notify: activity(({ input, signal, services }: ActivityArguments<Notice & TrialMode>) => {
      // A shadow run only scores its orders, and so calls neither the mail nor the carrier.
      if (input.isShadow) return Promise.resolve({ messageId: skippedId })
      const sent = services.notify(input, signal)
      return input.about === 'confirmed' ? sent : addOtherRefunds(sent, input.orderId, services)
    }, mail),
    askReviewer: activity(
      ({ input, signal, services }: ActivityArguments<ReviewRequest>) => services.askReviewer(input, signal),
      mail,
    ),
    bookAll: each(
      activity(
        ({ input, services }: ActivityArguments<BookingRequest & TrialMode>) =>
          input.isShadow ? Promise.resolve({ bookingId: skippedId }) : services.book(input),
        // A canceled order cancels each booking that it has asked for.
        { retry: delays, inDoubt: 'ignore' },
      ),
    ),
    refund: activity(
      async ({ input, services }: ActivityArguments<RefundRequest>) => {
        const answer = await alwaysRetry(() => services.refund(input))
        if (!answer.refunded && input.receiptId !== undefined)
          throw new Error('the gateway has not refunded a charge for which it gave a receipt')
        return await addOtherRefunds(answer, input.orderId, services)
      },
      { retry: undoDelays },
    ),
    cancelBooking: activity(
      ({ input, services }: ActivityArguments<BookingRequest>) => services.cancelBooking(input),
      { retry: { ...undoDelays, nonRetryable: ['AlreadyHandedOver'] } },
    ),
  }
}

/**
 * Adds the total of the after-sale actor's refunds to the result of a call that may be a cancellation's last. Only
 * SETTLED needs that total, so a failed look-up does not fail the call.
 */
async function addOtherRefunds<Answer>(
  call: Answer | Promise<Answer>,
  orderId: string,
  { lookUps }: Services,
): Promise<Answer> {
  const answer = await call
  const lookup = await lookUps?.findClaims(orderId).catch(() => undefined)
  // A boolean only tells whether a chargeback stands, and means that the order's own total is still right.
  return typeof lookup === 'object' ? { ...answer, otherRefunds: lookup.otherRefunds } : answer
}

/**
 * Asks, before a cancellation's refund, whether a chargeback or another refund has taken the money (`RefundLookup`).
 */
export const findChargeback = activity(
  ({ input, services }: ActivityArguments<string>) =>
    alwaysRetry(async () => services.lookUps?.findClaims(input) ?? false),
  quickRetries,
)
