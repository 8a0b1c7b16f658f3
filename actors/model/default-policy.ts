/** The defaults of an activity's policy, and the values of a policy that depend on a call. */

import type { ActivityPolicy, PolicyValues } from './logic.js'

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

/** The policy's own `pauseAfterMs` for the call with this input. */
export function pauseMsFor({ pauseAfterMs }: ActivityPolicy, input: unknown): number | undefined {
  return typeof pauseAfterMs === 'function' ? pauseAfterMs(input) : pauseAfterMs
}
