/**
 * Timeouts for tests, and assertions on durations. Tests wait for conditions, however busy the machine is: only a
 * condition that never becomes true should exceed `PATIENCE_MS`.
 */
import assert from 'node:assert/strict'
import { cpus } from 'node:os'

export const PATIENCE_MS = 240_000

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

/** If the idle share of all CPUs was lower than this, the machine counts as busy. */
const REST_MIN = 0.4
const CROWDED_FACTOR = 20

/** A stopwatch whose assertions allow for the load on the machine. */
export class Span {
  readonly #began = performance.now()
  readonly #before = restOf()

  get ms(): number {
    return Math.round(performance.now() - this.#began)
  }

  /** Strict if the machine had idle CPU. Otherwise the bound is relaxed, and only distinguishes blocked from slow. */
  assertWithin(msMax: number, what: string, ms: number = this.ms): void {
    const now = restOf()
    const rest = (now.idle - this.#before.idle) / (now.all - this.#before.all || 1)
    const bound = rest >= REST_MIN ? msMax : msMax * CROWDED_FACTOR
    assert.ok(ms <= bound, `${what}: ${ms} ms, expected at most ${bound} (${Math.round(rest * 100)} % idle)`)
  }
}

function restOf(): { idle: number; all: number } {
  const times = cpus().map(({ times }) => times)
  const idle = times.reduce((sum, one) => sum + one.idle, 0)
  return { idle, all: times.reduce((sum, one) => sum + one.user + one.nice + one.sys + one.irq, idle) }
}
