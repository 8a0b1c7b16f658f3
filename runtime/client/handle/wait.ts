/** A wait that always ends: with its result, at its timeout, when its signal aborts, or when the runtime ends. */

import { OutcomeUnknownError, PerdureError, TimeoutError } from '../../../actors/errors/errors.js'
import type { Address } from '../../../actors/model/address.js'
import { originOf } from '../../../actors/model/command-id.js'
import type { Clock } from '../../../actors/ports/clock.js'
import { onAbort } from '../../../actors/util/listeners.js'

export interface WaitOptions {
  /** When it ends, the result cannot come any more. */
  readonly service: { readonly clock: Clock; onEnd(listener: (error: PerdureError) => void): () => void }
  /** Time left for this wait. */
  readonly leftMs: number
  readonly signal: AbortSignal | undefined
  /** For the timeout error: the actor, what was awaited, the original timeout, and the id to ask again with. */
  readonly address: Address
  readonly what: string
  readonly timeoutMs: number
  readonly commandId: string | undefined
  /** Whether the wait is for the reply to that command. If the runtime ends first, the command may have been applied. */
  readonly isReply?: boolean
  /** Whether the caller has given no timeout. */
  readonly isDefault?: boolean
}

/** Gets functions that end the wait, and returns one that stops whatever it started. */
type BeginWait<Result> = (resolve: (result: Result) => void, reject: (error: unknown) => void) => () => void

const OVERLOADED_RETRY_MS = 100

export function wait<Result>(options: WaitOptions, given: BeginWait<Result>): Promise<Result> {
  const isAfterCommand = options.commandId !== undefined && options.isReply !== true
  const begin = isAfterCommand ? outlastingOverload(given, options.service.clock) : given
  return new Promise((resolve, reject) => {
    if (options.signal?.aborted === true) reject(options.signal.reason)
    else new Wait(options, resolve, reject).begin(begin)
  })
}

/** `Overloaded` says that nothing was accepted, and invites a repetition. So a wait after an applied command begins again instead. */
function outlastingOverload<Result>(begin: BeginWait<Result>, clock: Clock): BeginWait<Result> {
  return (resolve, reject) => {
    let stop = nothing
    let cancelRetry = nothing
    let isOver = false
    const attempt = () => {
      let hasFailed = false
      const fail = (error: unknown) => {
        if (hasFailed || isOver) return
        hasFailed = true
        if (error instanceof PerdureError && error.code === 'Overloaded')
          cancelRetry = clock.after(OVERLOADED_RETRY_MS, attempt)
        else reject(error)
      }
      stop()
      stop = nothing
      try {
        stop = begin(result => hasFailed || resolve(result), fail)
      } catch (error) {
        fail(error)
      }
      if (isOver) stop()
    }
    attempt()
    return () => {
      isOver = true
      cancelRetry()
      stop()
    }
  }
}

/** There is one for every command in progress, so it uses few closures and objects. */
class Wait<Result> {
  readonly #options: WaitOptions
  readonly #resolve: (result: Result) => void
  readonly #reject: (error: unknown) => void
  #cancelAlarm = nothing
  #stopListening = nothing
  #removeAbortListener = nothing
  #stop = nothing
  #isOver = false

  constructor(options: WaitOptions, resolve: (result: Result) => void, reject: (error: unknown) => void) {
    this.#options = options
    this.#resolve = resolve
    this.#reject = reject
  }

  begin(begin: BeginWait<Result>): void {
    const { service, leftMs, signal, isReply, isDefault } = this.#options
    const fail = (error: unknown) => {
      if (this.#end()) this.#reject(error)
    }
    if (signal !== undefined) this.#removeAbortListener = onAbort(signal, () => fail(signal.reason))
    const { clock } = service
    const timedOut = (reason?: string) => fail(this.#timedOut(reason))
    this.#cancelAlarm =
      clock.timeout === undefined || isReply === true
        ? clock.after(leftMs, timedOut)
        : clock.timeout(leftMs, timedOut, isDefault === true)
    this.#stopListening = service.onEnd(error => this.#ended(error, fail))
    try {
      this.#stop = begin(result => {
        if (this.#end()) this.#resolve(result)
      }, fail)
    } catch (error) {
      fail(error)
    }
    // The wait may have ended during `begin`, before its function was known.
    if (this.#isOver) this.#stop()
  }

  /** Returns whether this call ended the wait. */
  #end(): boolean {
    if (this.#isOver) return false
    this.#isOver = true
    this.#cancelAlarm()
    this.#stopListening()
    this.#removeAbortListener()
    this.#stop()
    return true
  }

  /** The reply may have been given already and arrive in this turn, so the error waits for the end of it. */
  #ended(error: PerdureError, fail: (error: unknown) => void): void {
    const { service, address, commandId, isReply } = this.#options
    if (isReply !== true || commandId === undefined) return fail(error)
    service.clock.soon(() => fail(new OutcomeUnknownError(address, error.message, commandId)))
  }

  #timedOut(reason: string | undefined): TimeoutError {
    const { address, what, timeoutMs, commandId } = this.#options
    const isShortLivedId = commandId !== undefined && originOf(commandId) === 'local'
    return new TimeoutError(address, what, timeoutMs, commandId, reason, isShortLivedId)
  }
}

const nothing = () => {}
