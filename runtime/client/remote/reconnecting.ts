/**
 * Repeats requests while a runtime cannot be reached, with growing pauses: up to `remoteAwayMsMax`, or for subscriptions without end.
 *
 * Invariants: a wait ends at once when the client is closed; an error from the runtime itself is never retried.
 */

import { PerdureError, UnavailableError } from '../../../actors/errors/errors.js'
import { type Limits, RECONNECT_INITIAL_MS, RECONNECT_MS_MAX } from '../../../actors/limits/limits.js'
import type { Clock } from '../../../actors/ports/clock.js'
import { onAbort } from '../../../actors/util/listeners.js'

/** One period without a response, for one request or stream. */
export interface Outage {
  /** There was a response: the next failure begins a new period. */
  answered(): void
  /** Waits before the next attempt. @throws the error itself if it does not mean that the runtime is away, or the time is over. */
  waitOut(error: unknown): Promise<void>
}

export class Reconnecting {
  readonly #clock: Clock
  readonly #limits: Limits
  readonly #sleeping = new Set<(error: PerdureError) => void>()
  #over: PerdureError | undefined

  constructor(clock: Clock, limits: Limits) {
    this.#clock = clock
    this.#limits = limits
  }

  /** The error for all waits and requests once the client is closed. */
  get over(): PerdureError | undefined {
    return this.#over
  }

  /** Ends all waits with the error, also later ones. */
  end(error: PerdureError): void {
    this.#over = error
    for (const settle of [...this.#sleeping]) settle(error)
  }

  /** Repeats the request while the runtime is unreachable. @param onFailed called after each failure. */
  async retry<Result>(request: () => Promise<Result>, onFailed = () => {}, given?: Outage): Promise<Result> {
    let outage = given
    for (;;) {
      if (this.#over !== undefined) throw this.#over
      try {
        return await request()
      } catch (error) {
        onFailed()
        outage ??= this.outage()
        await outage.waitOut(error)
      }
    }
  }

  /** Opens the stream again whenever it ends, until the signal aborts. @throws as `waitOut` */
  async *stream<Item>(
    open: (opening: { readonly signal: AbortSignal; onOpen(): void }) => AsyncIterable<Item>,
    signal: AbortSignal | undefined,
    outage = this.outage(),
  ): AsyncGenerator<Item> {
    const isAborted = () => signal?.aborted === true
    while (!isAborted()) {
      const closing = new AbortController()
      const close = () => closing.abort()
      const removeAbortListener = signal && onAbort(signal, close)
      this.#sleeping.add(close)
      let lost: unknown = streamEnded()
      try {
        yield* open({ signal: closing.signal, onOpen: outage.answered })
      } catch (error) {
        lost = error
      } finally {
        this.#sleeping.delete(close)
        removeAbortListener?.()
        close()
      }
      if (!isAborted()) await outage.waitOut(lost)
    }
  }

  /** @param onAway makes the outage endless: it is called after each failure, and told whether `remoteAwayMsMax` is over */
  outage(onAway?: (error: PerdureError, isOverdue: boolean) => void): Outage {
    const { remoteAwayMsMax } = this.#limits
    let since: number | undefined
    let delayMs = RECONNECT_INITIAL_MS
    return {
      answered: () => {
        since = undefined
        delayMs = RECONNECT_INITIAL_MS
      },
      waitOut: async error => {
        if (this.#over !== undefined) throw this.#over
        if (!isAway(error)) throw error
        const now = this.#clock.elapsed()
        since ??= now
        const isOverdue = now - since >= remoteAwayMsMax
        if (onAway !== undefined) onAway(error as PerdureError, isOverdue)
        else if (isOverdue) throw error
        await this.#sleep(delayMs)
        delayMs = Math.min(2 * delayMs, RECONNECT_MS_MAX)
      },
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const finish = (settle: () => void) => {
        cancel()
        this.#sleeping.delete(fail)
        settle()
      }
      const fail = (error: PerdureError) => finish(() => reject(error))
      const cancel = this.#clock.after(delayMs, () => finish(resolve))
      this.#sleeping.add(fail)
    })
  }
}

/** For a stream that ended although it should continue: the runtime is stopping. */
export function streamEnded(): PerdureError {
  return new UnavailableError('the runtime closed the stream because it is stopping or has stopped')
}

/** Whether the error means that the runtime cannot be reached. An error that names an actor is about that actor. */
export function isAway(error: unknown): boolean {
  return (
    error instanceof PerdureError &&
    error.code === 'Unavailable' &&
    error.retryable &&
    error.actorId === undefined
  )
}
