/**
 * The trial modes, in which the service runs beside the shop's platform and leaves the money to it (`TrialMode`). An
 * order keeps the mode that its purchase recorded, even if the settings change.
 */

import type { TrialMode } from '../common/purchase.ts'
import type { OrderContext } from './context.ts'
import type { Compensation } from './money.ts'

/**
 * Returns the order's trial mode. It is undefined for an ordinary order, so that spreading it adds no field to the
 * order's requests and entries.
 */
export function trialModeOf({
  purchase,
  isShadow,
}: Pick<OrderContext, 'purchase' | 'isShadow'>): TrialMode | undefined {
  // The context's own `isShadow` is for an order that was canceled before its purchase came.
  if (purchase ? purchase.intake?.isShadow : isShadow) return { isPaidElsewhere: true, isShadow: true }
  return purchase?.intake?.isPaidElsewhere ? { isPaidElsewhere: true } : undefined
}

/** Returns the field `isShadow` for a shadow run. An activity that gets it calls neither the mail nor the carrier. */
export function shadowFlagOf(context: OrderContext): Pick<TrialMode, 'isShadow'> | undefined {
  return trialModeOf(context)?.isShadow ? { isShadow: true } : undefined
}

/**
 * A call that reaches no provider needs no compensation. An order that is paid elsewhere skips only the gateway, and a
 * shadow run skips the mail and the carrier too.
 */
export function needsCompensation(context: OrderContext, { by }: Compensation): boolean {
  const mode = trialModeOf(context)
  return !(by === 'refund' ? mode?.isPaidElsewhere : mode?.isShadow)
}

/** The id of a receipt, mail or booking for which no provider was called. */
export const skippedId = 'off'
