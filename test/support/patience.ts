/**
 * Timeouts for tests. Tests wait for conditions, however busy the machine is: only a condition that never becomes true
 * should exceed `PATIENCE_MS`. No test asserts that something is fast; the benches measure that.
 */

export const PATIENCE_MS = 240_000

/** Longer than any test waits. To show that something does not wait for a limit, set the limit to this. */
export const NEVER_MS = 3_600_000

/** The timeout of one request to a server. A killed server never answers, so the request must be retried. */
export const ANSWER_MS = 20_000

/** Limits for runtimes, members and clients under test, so that nothing times out because the machine is busy. */
export const patient = {
  askTimeoutMs: PATIENCE_MS,
  remoteAwayMsMax: PATIENCE_MS,
  clusterConnectMs: ANSWER_MS,
}

/** Like `patient`, for tests that cut servers off. It keeps the default connect timeout, so that the next server is tried soon. */
export const patientOfFaults = { askTimeoutMs: PATIENCE_MS, remoteAwayMsMax: PATIENCE_MS }

/** Limits for a connection with which a test inspects the server, where a late answer is not a failure. */
export const looking = { ...patient, clusterAckMs: ANSWER_MS }

/** Returns a function that gives the milliseconds since this call, for diagnostics and for pacing a fault. */
export function stopwatch(): () => number {
  const began = performance.now()
  return () => Math.round(performance.now() - began)
}
