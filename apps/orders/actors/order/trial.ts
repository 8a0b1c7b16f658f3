/** Orders that run beside the shop's platform. Each keeps the mode of its purchase, whatever the settings become. */

import type { TrialMode } from '../common/purchase.js'
import type { OrderContext } from './context.js'
import type { Compensation } from './money.js'

/** Undefined for an ordinary order, so that its requests and entries get no further field. */
export function trialModeOf({
  purchase,
  isShadow,
}: Pick<OrderContext, 'purchase' | 'isShadow'>): TrialMode | undefined {
  if (purchase ? purchase.intake?.isShadow : isShadow) return { isPaidElsewhere: true, isShadow: true }
  return purchase?.intake?.isPaidElsewhere ? { isPaidElsewhere: true } : undefined
}

/** The field that keeps a request from the mail and the carrier. */
export function shadowFlagOf(context: OrderContext): Pick<TrialMode, 'isShadow'> | undefined {
  return trialModeOf(context)?.isShadow ? { isShadow: true } : undefined
}

/** A call that reaches no provider needs no compensation. */
export function needsCompensation(context: OrderContext, { by }: Compensation): boolean {
  const mode = trialModeOf(context)
  return !(by === 'refund' ? mode?.isPaidElsewhere : mode?.isShadow)
}

/** The id of a receipt, mail or booking for which no provider was called. */
export const skippedId = 'off'
