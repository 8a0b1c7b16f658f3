/**
 * Stores the details of an attempt's latest heartbeat: the first at once, the others at intervals that grow with their
 * size. The next attempt gets the last stored details, even after the process has ended.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../../actors/clock.js'
import type { Limits } from '../../../actors/limits.js'

export interface HeartbeatStoreDeps {
  readonly clock: Clock
  readonly limits: Pick<Limits, 'heartbeatStoreMs' | 'heartbeatStoreBytes'>
  store(details: unknown): void
}

export class HeartbeatStore {
  readonly #deps: HeartbeatStoreDeps
  #latest: unknown
  #bytes = 0
  #stored: unknown
  /** In the time of `clock.elapsed()`. */
  #nextMs = Number.NEGATIVE_INFINITY
  #cancelAlarm: (() => void) | undefined

  /** @param stored details left by an earlier attempt. */
  constructor(deps: HeartbeatStoreDeps, stored: unknown) {
    this.#deps = deps
    this.#stored = stored
  }

  get latest(): unknown {
    return this.#latest
  }

  /** @param bytes size of the encoded details. */
  record(details: unknown, bytes: number): void {
    this.#latest = details
    this.#bytes = bytes
    if (this.#cancelAlarm !== undefined) return
    const leftMs = this.#nextMs - this.#deps.clock.elapsed()
    if (leftMs <= 0) this.flush()
    else this.#cancelAlarm = this.#deps.clock.after(leftMs, () => this.flush())
  }

  /** Stores the latest details now, if they are not stored yet. */
  flush(): void {
    this.end()
    if (this.#latest === undefined || isDeepStrictEqual(this.#latest, this.#stored)) return
    const { clock, limits, store } = this.#deps
    const shares = Math.max(1, this.#bytes / limits.heartbeatStoreBytes)
    this.#nextMs = clock.elapsed() + shares * limits.heartbeatStoreMs
    this.#stored = this.#latest
    store(this.#latest)
  }

  /** Stores nothing more, except by `flush`. */
  end(): void {
    this.#cancelAlarm?.()
    this.#cancelAlarm = undefined
  }
}
