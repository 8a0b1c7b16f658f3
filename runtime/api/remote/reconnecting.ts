/**
 * The loop that repeats requests, and opens streams and feeds again, while a runtime cannot be reached. Its pauses grow, for up to `remoteAwayMsMax`
 * or without end.
 *
 * Invariants: a wait ends at once when the client is closed; an error from the runtime itself is never retried.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { WarningLogger } from '#actors/options/option-names.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { ListenerList, onAbort } from '#actors/util/listeners.ts'
import { shortLived } from '#actors/util/short-lived.ts'
import { reconnectDelayMs } from '#runtime/core/util/backoff.ts'

const OUTAGE_WARNING_MS = 60_000

/** Called after a failure. Resolves when the request may be repeated, and throws to give it up. */
type Recovery = (error: unknown) => Promise<void>

/** One period without a response, for one request or stream. */
export interface Outage {
  /** Notes a response, so that the next failure begins a new outage. */
  answered(): void
  /**
   * Pauses before the next try.
   * @throws the given error if it does not mean that the runtime is away, or the time is over
   */
  readonly waitOut: Recovery
}

/** Called after each failure, with whether `remoteAwayMsMax` is over. */
type OnAway = (error: PerdureError, isOverdue: boolean) => void

const giveUpIfOverdue: OnAway = (error, isOverdue) => {
  if (isOverdue) throw error
}

export class Reconnecting {
  readonly clock: Clock
  readonly limits: Limits
  readonly #logger: WarningLogger | undefined
  /** The listeners for the closing of the client. Each pause, stream and wait adds one. */
  readonly #ends = new ListenerList<(error: PerdureError) => void>()
  #over: PerdureError | undefined
  #warnedAt = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, limits: Limits, logger?: WarningLogger) {
    this.clock = clock
    this.limits = limits
    this.#logger = logger
  }

  /** The error for all waits and requests once the client is closed. */
  get over(): PerdureError | undefined {
    return this.#over
  }

  /** Ends all waits with the error, also later ones. */
  end(error: PerdureError): void {
    this.#over = error
    for (const listener of this.#ends.all()) listener(error)
  }

  onEnd(listener: (error: PerdureError) => void): () => void {
    return this.#ends.add(listener)
  }

  /** Repeats the request for as long as `recover` allows; by default, for one outage. */
  async retry<Result>(request: () => Promise<Result>, recover = this.outage().waitOut): Promise<Result> {
    for (;;) {
      if (this.#over !== undefined) throw this.#over
      try {
        return await request()
      } catch (error) {
        await recover(error)
      }
    }
  }

  /** Opens the stream again whenever it ends, until the signal aborts. @throws as `waitOut` */
  async *stream<Item>(
    open: (opening: { readonly signal: AbortSignal; onOpen(): void }) => AsyncIterable<Item>,
    signal: AbortSignal | undefined,
    outage: Outage,
  ): AsyncGenerator<Item> {
    const isAborted = () => signal?.aborted === true
    while (!isAborted()) {
      const closing = new AbortController()
      const close = () => closing.abort()
      const removeAbortListener = signal && onAbort(signal, close)
      const stopListening = this.onEnd(close)
      // These streams are endless, so one that ends without an error counts as lost too.
      let lost: unknown = streamEnded()
      try {
        yield* open({ signal: closing.signal, onOpen: outage.answered })
      } catch (error) {
        lost = error
      } finally {
        stopListening()
        removeAbortListener?.()
        close()
      }
      if (!isAborted()) await outage.waitOut(lost)
    }
  }

  /** An outage that is never given up, and is logged once it is overdue. */
  endless(onAway?: OnAway): Outage {
    return this.outage((error, isOverdue) => {
      onAway?.(error, isOverdue)
      const now = this.clock.elapsed()
      if (!isOverdue || now - this.#warnedAt < OUTAGE_WARNING_MS) return
      this.#warnedAt = now
      const message = 'the runtime is unreachable: subscriptions continue when it is back'
      this.#logger?.warn({ error: toErrorValue(error) }, message)
    })
  }

  /** Returns a new `Outage`. It is given up when `onAway` throws, which by default happens after `remoteAwayMsMax`. */
  outage(onAway: OnAway = giveUpIfOverdue): Outage {
    const { remoteAwayMsMax } = this.limits
    let since: number | undefined
    let retries = 0
    return shortLived({
      answered: () => {
        since = undefined
        retries = 0
      },
      waitOut: async error => {
        if (this.#over !== undefined) throw this.#over
        if (!isAway(error)) throw error
        const now = this.clock.elapsed()
        since ??= now
        onAway(error as PerdureError, now - since >= remoteAwayMsMax)
        await this.#sleep(reconnectDelayMs(retries++))
      },
    })
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const finish = (end: () => void) => {
        cancel()
        stopListening()
        end()
      }
      const cancel = this.clock.after(delayMs, () => finish(resolve))
      const stopListening = this.onEnd(error => finish(() => reject(error)))
    })
  }
}

/**
 * Returns the error for a stream that has ended although it should continue, which means that the runtime is stopping.
 */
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
