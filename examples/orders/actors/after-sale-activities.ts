/** The calls that refunds and chargebacks need. */
import { type ActivityArguments, activity, each } from 'perdure'
import { neverFinal } from './order-activities.js'

/** Unlike `refund`, it may come several times for one charge, so it has a key of its own: `<chargeKey>:refund:<id>`. */
export interface PartRefundRequest {
  readonly key: string
  readonly orderId: string
  readonly chargeKey: string
  readonly receiptId: string
  readonly amount: number
  readonly currency?: string
}

/** Reads other actors. An ask would create the actor that it is sent to. */
export interface LookUps {
  hasOrder(orderId: string): Promise<boolean>
  isChargedBack(orderId: string): Promise<boolean>
}

declare module 'perdure' {
  interface Services {
    /** Every error is retried. */
    refundPart?(request: PartRefundRequest, signal?: AbortSignal): Promise<{ readonly refundId: string }>
    /** A program that takes refunds or chargebacks needs these: see `lookUpsIn` in definitions.ts. */
    lookUps?: LookUps
  }
}

const soon = { retry: { initialMs: 100, maxMs: '10s' } } as const

export const findOrder = activity(
  ({ input, services }: ActivityArguments<string>) => neverFinal(() => services.lookUps!.hasOrder(input)),
  soon,
)

export const findChargeback = activity(
  ({ input, services }: ActivityArguments<string>) =>
    neverFinal(async () => services.lookUps?.isChargedBack(input) ?? false),
  soon,
)

/** Retried like the order's own refund (order-activities.ts). */
export const refundParts = each(
  activity(
    ({ input, services }: ActivityArguments<PartRefundRequest>) =>
      neverFinal(async () => {
        if (!services.refundPart) throw new Error('the gateway has no refundPart')
        return await services.refundPart(input)
      }),
    { retry: { pauseAfterMs: '23h' } },
  ),
)
