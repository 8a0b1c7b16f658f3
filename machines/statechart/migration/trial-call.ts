/** Calls a delay, an `input` or another function of a machine during an upgrade, outside of any transition. */

import { copyKnown } from '#actors/codec/codec.ts'
import { Reference } from '#actors/model/address.ts'
import type { StepContext } from '#actors/model/logic.ts'
import { runDeterministically } from '../../common/deterministic-window.ts'

/** The event that `input` functions, delays and eventless transitions see. */
export const UPGRADE = { type: 'xstate.upgrade' }

/** Returns the value of a delay or an `input`, which may be a function. Call it in a deterministic window. */
export function resolved(given: unknown, context: unknown, { self }: StepContext, params?: unknown): unknown {
  if (typeof given !== 'function') return given
  return given({ context: copyKnown(context), event: UPGRADE, self: new Reference(self) }, params)
}

/**
 * Like `resolved`, but in a window of its own. So two calls get the same random numbers, and their results can be
 * compared. Returns undefined if the function throws, as it may because the event that led to its state is gone.
 */
export function trialCall(given: unknown, context: unknown, step: StepContext, params?: unknown): unknown {
  try {
    return runDeterministically({ at: step.at, seed: step.seed }, () =>
      resolved(given, context, step, params),
    )
  } catch {
    return undefined
  }
}
