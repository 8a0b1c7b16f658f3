/**
 * Timeouts for tests. Tests wait for conditions, however busy the machine is: only a condition that never becomes true
 * should exceed `TIMEOUT_MS`. No test asserts that something is fast; the benches measure that.
 */

import { limits } from '#actors/limits/limits.ts'

export const TIMEOUT_MS = 240_000

/** Longer than any test waits. To show that something does not wait for a limit, set the limit to this. */
export const NEVER_MS = 3_600_000

/** The timeout of one request to a server. A killed server never answers, so the request must be retried. */
export const REQUEST_TIMEOUT_MS = 20_000

/** Limits for runtimes, members and clients under test, so that nothing times out because the machine is busy. */
export const testLimits = {
  askTimeoutMs: TIMEOUT_MS,
  remoteAwayMsMax: TIMEOUT_MS,
  clusterConnectMs: REQUEST_TIMEOUT_MS,
}

/** For members, which keep the users' leases (members.ts). */
export const memberLimits = { ...testLimits }

/** Like `testLimits`, for tests that cut servers off. It keeps the default connect timeout, so that the next server is tried soon. */
export const faultTestLimits = { askTimeoutMs: TIMEOUT_MS, remoteAwayMsMax: TIMEOUT_MS }

/** Limits for a connection with which a test inspects the server, where a late answer is not a failure. */
export const inspectionLimits = { ...testLimits, clusterAckMs: REQUEST_TIMEOUT_MS }

/** For tests that wait for a lease to pass. A member that only stalls keeps its shards for as long as a user's does. */
export function shortLease(leaseMs: number): { leaseMs: number; memberAwayMsMax: number } {
  return { leaseMs, memberAwayMsMax: limits.memberAwayMsMax }
}

/** Returns a function that gives the milliseconds since this call, for diagnostics and for pacing a fault. */
export function stopwatch(): () => number {
  const began = performance.now()
  return () => Math.round(performance.now() - began)
}
