/** The calls that refunds, chargebacks and releases need. */
import { type ActivityArguments, activity, each } from 'perdure'
import { alwaysRetry, quickRetries } from '../common/retries.ts'
import type { ChargeRequest } from '../order/activities.ts'

/**
 * Refunds a part of one charge. Unlike the order's `refund`, this call may be made several times for one charge, so
 * each has a key of its own: `<chargeKey>:refund:<id>`.
 */
export interface PartRefundRequest {
  readonly key: string
  readonly orderId: string
  readonly chargeKey: string
  readonly receiptId: string
  readonly amount: number
  readonly currency?: string
  readonly reference?: string
}

export interface PartRefunded {
  readonly refundId: string
  /** What was paid, if that is less than was asked. */
  readonly paidAmount?: number
}

/** Gives back a payment that was never charged. It has the key and the fields that its charge would have. */
export type ReleaseRequest = ChargeRequest

declare module 'perdure' {
  interface Services {
    /** Every error is retried. */
    refundPart?(request: PartRefundRequest, signal?: AbortSignal): Promise<PartRefunded>
    /** Every error is retried. `released` is false if the gateway holds nothing. */
    release?(request: ReleaseRequest, signal?: AbortSignal): Promise<{ readonly released: boolean }>
  }
}

/**
 * The result of `findOrder`: `'found'` if the order exists, and otherwise `false`. Histories that were stored up to
 * release 1.2 have `true` instead of `'found'`.
 */
export type OrderSearch = 'found' | boolean

export const findOrder = activity(
  ({ input, services }: ActivityArguments<string>) =>
    alwaysRetry<OrderSearch>(async () => (await services.lookUps!.hasOrder(input)) && 'found'),
  quickRetries,
)

/** Reads what a canceled or rejected order has left for this actor to do, such as payments to release. */
export const findEnding = activity(
  ({ input, services }: ActivityArguments<string>) => alwaysRetry(() => services.lookUps!.findEnding(input)),
  quickRetries,
)

/** Releases the payments that an ended order has never charged, with one call for each. */
export const releaseAll = each(
  activity(({ input, services }: ActivityArguments<ReleaseRequest>) =>
    alwaysRetry(async () => {
      if (!services.release) throw new Error('the gateway has no release: set GATEWAY_RELEASE=true again')
      return await services.release(input)
    }),
  ),
)

/**
 * Pays the parts of a refund, with one call for each. They are retried like the order's own refund
 * (../order/activities.ts).
 */
export const refundParts = each(
  activity(({ input, services }: ActivityArguments<PartRefundRequest>) =>
    alwaysRetry(async () => {
      if (!services.refundPart) throw new Error('the gateway has no refundPart')
      return await services.refundPart(input)
    }),
  ),
)
