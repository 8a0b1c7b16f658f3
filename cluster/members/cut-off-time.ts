/**
 * Decides when a member without its main connection stops renewing its lease.
 *
 * Suppose that NATS refuses only new connections, because an account has reached its limit or a certificate has changed.
 * If the main connection breaks, the member cannot work, but its heartbeats go on over their own connection. No standby
 * would ever take over.
 *
 * Only the time during which heartbeats succeed counts. After an outage of all servers, the main connection thus has
 * the whole time to come back, and a healthy owner keeps its running activities.
 */
import type { Limits } from '#actors/limits/limits.ts'

/**
 * The limit allows time for this many dials, since the main connection may dial two silent addresses before it finds a
 * server.
 */
const DIALS = 2

export class CutOffTime {
  readonly #limitMs: number
  readonly #heartbeatMs: number
  #isCutOff = false
  #countedMs = 0
  /** The time up to which it has counted; undefined while heartbeats fail. */
  #countedUntil: number | undefined

  /** @param heartbeatMs the interval of heartbeats */
  constructor(limits: Pick<Limits, 'memberAwayMsMax' | 'clusterConnectMs'>, heartbeatMs: number) {
    this.#limitMs = Math.max(limits.memberAwayMsMax, DIALS * limits.clusterConnectMs)
    this.#heartbeatMs = heartbeatMs
  }

  get isTooLong(): boolean {
    return this.#countedMs >= this.#limitMs
  }

  noteMainConnection(isUp: boolean, now: number): void {
    this.#isCutOff = !isUp
    this.#countedMs = 0
    if (this.#countedUntil !== undefined) this.#countedUntil = now
  }

  noteHeartbeat(hasSucceeded: boolean, now: number): void {
    // A gap much longer than the interval means that the process was frozen, and could not dial either.
    if (this.#isCutOff && hasSucceeded && this.#countedUntil !== undefined)
      this.#countedMs += Math.min(now - this.#countedUntil, 2 * this.#heartbeatMs)
    this.#countedUntil = hasSucceeded ? now : undefined
  }
}
