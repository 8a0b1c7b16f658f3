/** The defaults of an activity's policy, and the values of a policy that depend on a call. */

import type { Limits } from '../limits/limits.ts'
import type { ActivityPolicy, PolicyValues } from './logic.ts'

/** Entries store only the values that differ from these defaults, so the defaults must never change. */
export const DEFAULT_POLICY = {
  attempts: Number.POSITIVE_INFINITY,
  initialMs: 100,
  factor: 2,
  maxMs: 300_000,
  nonRetryable: [],
  attemptMs: 60_000,
  overallMs: Number.POSITIVE_INFINITY,
  heartbeatMs: 0,
} satisfies PolicyValues

/**
 * Returns the age of its idempotency key at which the call with this input is paused, or Infinity.
 * @param isResumed whether an operator's retry has begun the call again under its old key. The call's own plan then no
 * longer bounds the age of that key.
 */
export function pauseMsFor(
  policy: ActivityPolicy,
  input: unknown,
  limits: Pick<Limits, 'pauseAfterMs' | 'plannedPauseAfterMs'>,
  isResumed: boolean,
): number {
  const { pauseAfterMs, plannedMs = 0, isErrorFinal, attempts, overallMs } = policy
  if (pauseAfterMs !== undefined)
    return typeof pauseAfterMs === 'function' ? pauseAfterMs(input) : pauseAfterMs
  // A plain promise has no key, and runs again after a crash as it does in XState.
  if (isErrorFinal) return Number.POSITIVE_INFINITY
  if (plannedMs <= limits.pauseAfterMs) return limits.pauseAfterMs
  if (isResumed) return Math.min(plannedMs, limits.plannedPauseAfterMs)
  const hasEnd = Number.isFinite(Math.min(attempts, overallMs))
  return hasEnd ? Number.POSITIVE_INFINITY : limits.plannedPauseAfterMs
}
