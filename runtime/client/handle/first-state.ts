/**
 * Waits that always end: for the reply to a command, or for the first state that matches a condition. States are tested in order, none skipped: first those in the history, then
 * those that are committed meanwhile.
 *
 * Invariant: following begins before the history is read, so no state falls between the two. A state that arrives live and matches has to wait
 * until the history is tested, since an earlier one may match.
 */

import {
  OutcomeUnknownError,
  PerdureError,
  RemovedError,
  TimeoutError,
} from '../../../actors/errors/errors.js'
import { type Address, rootOf } from '../../../actors/model/address.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import { onAbort } from '../../../actors/util/on-abort.js'
import { unreachableError, type Versioned } from '../../engine/step/until.js'
import type { ActorService, CommittedState } from './service.js'

/** A condition, and the form in which the caller gets the state. */
export interface StateCondition<Found> {
  toSnapshot(committed: CommittedState): Found
  matches(found: Found): boolean
  /** Whether it matches exactly when the actor has ended. */
  readonly isEnd?: boolean
  /** Called for a state that does not match: the error if no later state can match; undefined if one may. */
  never(committed: CommittedState, commandId: string | undefined): PerdureError | undefined
}

/** `StateCondition.never` for a string; `until` is undefined for a predicate. @param of the actor's definition, if it is known */
export function neverFor(
  address: Address,
  until: string | undefined,
  of: Versioned | undefined,
): StateCondition<unknown>['never'] {
  return (committed, commandId) => {
    const { status, value } = committed.outline ?? committed.snapshot
    const { version, seq, failure } = committed
    // Reading the error decodes the state, so it is done only when there is one.
    const error = status === 'error' ? committed.snapshot.error : undefined
    return unreachableError(address, until, { status, value, version, seq, error, failure }, of, commandId)
  }
}

/**
 * The first state that matches, beginning with the current one. The actor may be started during the wait.
 * @param isRetained whether its type has `retainMs`: then an actor that stays missing is taken for deleted
 */
export function firstFromNow<Found>(
  address: Address,
  service: ActorService,
  condition: StateCondition<Found>,
  waiting: WaitOptions,
  isRetained = false,
): Promise<Found> {
  const { askTimeoutMs } = service.limits
  let presence: 'unknown' | 'missing' | 'present' = 'unknown'
  /** A child may begin long after its root. */
  const isDeleted = async () =>
    isRetained && (await service.getState(rootOf(address))) === undefined && presence === 'missing'
  const deleted = () =>
    new RemovedError(
      address,
      `does not exist after ${askTimeoutMs} ms: retention has deleted it, or it was never started`,
    )
  const first = firstOf(condition, waiting, (listener, isEnough, _, fail) => {
    let cancelAlarm = () => {}
    let isOver = false
    const stillMissing = async () => {
      if (await isDeleted()) fail(deleted())
      else if (presence === 'missing' && !isOver)
        service.logger?.warn(
          { actor: address, waitedMs: askTimeoutMs },
          'the awaited actor does not exist: waiting until it is started',
        )
    }
    const next = (committed: CommittedState) => {
      presence = 'present'
      cancelAlarm()
      listener(committed)
    }
    const watch = (condition.isEnd === true && service.watchForEnd) || service.watch
    const { now, stop } = watch.call(service, address, next, error => {
      if (error !== undefined) fail(error)
      else if (presence === 'present') fail(new RemovedError(address))
    })
    const tested = now.then(committed => {
      if (committed !== undefined) {
        presence = 'present'
        isEnough(committed)
      } else if (presence === 'unknown') {
        presence = 'missing'
        if (!isOver && waiting.leftMs > askTimeoutMs)
          cancelAlarm = service.clock.after(askTimeoutMs, () => void stillMissing().catch(fail))
      }
    })
    const end = () => {
      isOver = true
      cancelAlarm()
      stop()
    }
    return { stop: end, tested }
  })
  if (!isRetained || waiting.leftMs < askTimeoutMs) return first
  // The default timeout ends the wait at the same moment.
  return first.catch(async (error: unknown) => {
    throw error instanceof TimeoutError && presence === 'missing' && (await isDeleted()) ? deleted() : error
  })
}

/** The first state that matches after the one a command led to, which does not match. */
export function firstSince<Found>(
  address: Address,
  service: ActorService,
  condition: StateCondition<Found>,
  waiting: WaitOptions,
  applied: AppliedCommand & Pick<CommittedState, 'outline'>,
): Promise<Found> {
  return firstOf(condition, waiting, (listener, isEnough, nothingAfter, fail) => {
    const stop = service.follow(address, listener, error => fail(error ?? new RemovedError(address)))
    const test = async () => {
      let isLast = true
      for await (const committed of service.states(address, applied.seq)) {
        if (isEnough(committed)) return
        isLast = false
      }
      // The reply to a repeated command may show a later state than its own. So it is tested only when none follows.
      if (isLast) nothingAfter(applied)
    }
    return { stop, tested: test() }
  })
}

/**
 * Starts to follow an actor, and tests the states of its history, oldest first, until `isEnough` returns true.
 * @param nothingAfter to be called with a state that does not match if the history has none after it
 */
type Begin = (
  listener: (committed: CommittedState) => void,
  isEnough: (committed: CommittedState) => boolean,
  nothingAfter: (committed: CommittedState) => void,
  fail: (error: unknown) => void,
) => { stop(): void; readonly tested: Promise<void> }

function firstOf<Found>(
  { toSnapshot, matches, never, isEnd }: StateCondition<Found>,
  waiting: WaitOptions,
  begin: Begin,
): Promise<Found> {
  return wait<Found>(waiting, (resolve, reject) => {
    const endOf = (committed: CommittedState): (() => void) | undefined => {
      if (isEnd !== true || (committed.outline ?? committed.snapshot).status !== 'active') {
        const found = toSnapshot(committed)
        if (matches(found)) return () => resolve(found)
      }
      const error = never(committed, waiting.commandId)
      return error && (() => reject(error))
    }
    /** The first live state that ends the wait. */
    let held: { readonly seq: number; readonly end: () => void } | undefined
    let isHistoryTested = false
    let isOver = false
    const listener = (committed: CommittedState) => {
      if (held !== undefined) return
      try {
        const end = endOf(committed)
        if (end === undefined) return
        held = { seq: committed.seq, end }
        if (isHistoryTested) end()
      } catch (error) {
        reject(error)
      }
    }
    const isEnough = (committed: CommittedState): boolean => {
      if (isOver || (held !== undefined && committed.seq >= held.seq)) return true
      const end = endOf(committed)
      end?.()
      return end !== undefined
    }
    const nothingAfter = (committed: CommittedState) => {
      const error = never(committed, waiting.commandId)
      if (error !== undefined) reject(error)
    }
    const { stop, tested } = begin(listener, isEnough, nothingAfter, error => {
      if (held === undefined) reject(error)
    })
    tested.then(() => {
      isHistoryTested = true
      held?.end()
    }, reject)
    return () => {
      isOver = true
      stop()
    }
  })
}

export interface WaitOptions {
  /** When it ends, the result cannot come any more. */
  readonly service: Pick<ActorService, 'clock' | 'onEnd'>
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
function outlastingOverload<Result>(
  begin: BeginWait<Result>,
  clock: ActorService['clock'],
): BeginWait<Result> {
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
    return new TimeoutError(address, what, timeoutMs, commandId, reason)
  }
}

const nothing = () => {}
