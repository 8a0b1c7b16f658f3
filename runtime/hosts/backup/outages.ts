/** Lets a cluster's backup outlast an outage of NATS of up to `remoteAwayMsMax`, and ends it with the reason after a longer one. */

import { toErrorValue } from '#actors/codec/codec.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { repeat, sleep } from '#actors/ports/timers.ts'
import { type ClusterConnection, isUnanswered, Stalls } from '#cluster/index.ts'

const CHECK_MS = 250

interface OutagesDeps {
  readonly connection: ClusterConnection
  readonly clock: Clock
  readonly limits: Limits
  readonly signal: AbortSignal
}

export class Outages {
  /** Readers of the log retry by themselves, and report their failures here. */
  readonly stalls: Stalls
  /** Aborts with the backup's signal, and also when an outage has lasted too long. */
  readonly signal: AbortSignal
  readonly #deps: OutagesDeps
  readonly #givingUp = new AbortController()
  readonly #stops: readonly (() => void)[]
  #connectionChanges = 0

  constructor(deps: OutagesDeps) {
    const { connection, clock, limits, signal } = deps
    this.#deps = deps
    this.stalls = new Stalls(clock, Math.max(limits.remoteAwayMsMax, 4 * CHECK_MS))
    this.signal = AbortSignal.any([signal, this.#givingUp.signal])
    this.#stops = [
      connection.onChange(() => this.#connectionChanges++),
      repeat(clock, CHECK_MS, async () => this.#check()),
    ]
  }

  /** Repeats work that has failed for an outage. @throws its other errors; the signal's reason */
  async retry<Result>(work: () => Promise<Result>): Promise<Result> {
    const { connection, clock, limits } = this.#deps
    for (let since: number | undefined; ; await sleep(clock, CHECK_MS)) {
      this.signal.throwIfAborted()
      if (!connection.isConnected) continue
      const changes = this.#connectionChanges
      try {
        return await work()
      } catch (error) {
        this.signal.throwIfAborted()
        // An error is put down to an outage if NATS did not answer, or if the connection was lost or regained
        // meanwhile.
        if (!isUnanswered(error) && changes === this.#connectionChanges) throw error
        since ??= clock.elapsed()
        if (clock.elapsed() - since >= limits.remoteAwayMsMax) this.#giveUp(toErrorValue(error).message)
      }
    }
  }

  close(): void {
    for (const stop of this.#stops) stop()
    // A retry that nobody awaits any more would wait for a closed connection.
    this.#givingUp.abort()
  }

  /** Gives up once the connection, or a reader of the log, has kept failing for the time that `stalls` allows. */
  #check(): void {
    const { isConnected, problem: why = 'no server responds' } = this.#deps.connection
    if (isConnected) this.stalls.ended('reconnecting')
    else this.stalls.failed('reconnecting', why)
    const { problem } = this.stalls
    if (problem !== undefined) this.#giveUp(problem)
  }

  #giveUp(why: string): void {
    const waitedMs = this.#deps.limits.remoteAwayMsMax
    this.#givingUp.abort(
      new UnavailableError(`the backup has waited ${waitedMs} ms for NATS (${why}): run 'perdure doctor'`),
    )
  }
}
