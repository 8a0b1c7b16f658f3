/**
 * Waits for the first state of an actor that matches a condition, or that has a workflow's reply to a call. Handles and verbs wait here, on
 * every transport. States are tested in order, none skipped: first the stored ones, then those that are committed meanwhile.
 *
 * Invariant: watching begins before the stored states are read, so no state falls between the two.
 */

import type { Api } from '#actors/contract/contract.ts'
import {
  CallRejectedError,
  RemovedError,
  type StopReasons,
  stopReasonsOf,
  TimeoutError,
} from '#actors/errors/errors.ts'
import { stepFailed } from '#actors/errors/wire-error.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import { ERASED } from '#actors/model/audit.ts'
import type { AppliedCommand } from '#actors/ports/inbox.ts'
import { readableState, readerOf } from '#machines/index.ts'
import {
  type CallOutcome,
  matchesUntil,
  outcomeOfCall,
  unreachableError,
  type Versioned,
} from '../engine/index.ts'
import {
  type CommittedState,
  outlineOf,
  type Recipient,
  type StateListener,
  type StateSource,
  type Watch,
} from './service.ts'
import { type Deadline, nothing, type Reached } from './wait.ts'

/** The state that a command has led to. If the command was repeated, it may be a later one. */
type AppliedState = CommittedState & Pick<AppliedCommand, 'commandId' | 'duplicate'>

const STATE = 'the wait for a state'

/** Matches exactly when the actor has ended, unlike `done`, which may also name a state. */
export const ENDED = Symbol('ended')

/** What a caller waits for, and the form in which it gets the state. */
export class Condition<Found> {
  readonly isForEnd: boolean
  /** Undefined for a state that does not match. */
  readonly match: (committed: CommittedState) => Found | undefined
  readonly #address: Address
  readonly #path: string | undefined
  readonly #of: Versioned | undefined

  /** @param of the actor's definition, if it is known @throws InvalidEventError for a malformed condition */
  constructor(
    address: Address,
    until: string | typeof ENDED | ((found: Found) => boolean),
    convert: (committed: CommittedState) => Found,
    of?: Versioned,
  ) {
    this.#address = address
    this.#path = typeof until === 'string' ? until : undefined
    this.#of = of
    this.isForEnd = until === ENDED
    if (typeof until === 'function') {
      this.match = committed => {
        const found = convert(committed)
        return until(found) ? found : undefined
      }
    } else {
      const matches = until === ENDED ? hasEnded : matchesUntil(address, until)
      this.match = committed => (matches(outlineOf(committed)) ? convert(committed) : undefined)
    }
  }

  /**
   * Returns the state if it matches, as `match` does.
   * @throws PerdureError if no later state can match either
   */
  test(committed: CommittedState, commandId?: string): Found | undefined {
    const found = this.match(committed)
    if (found === undefined) this.assertReachable(committed, commandId)
    return found
  }

  /**
   * Checks that a later state can still match, given one that does not.
   * @throws PerdureError if none can
   */
  assertReachable(committed: CommittedState, commandId: string | undefined): void {
    const { status, value } = outlineOf(committed)
    const { version, seq, failure } = committed
    // Reading the error decodes the state, so it is done only when there is one.
    const error = status === 'error' ? committed.snapshot.error : undefined
    const last = { status, value, version, seq, error, failure }
    const unreachable = unreachableError(this.#address, this.#path, last, this.#of, commandId)
    if (unreachable !== undefined) throw unreachable
  }
}

function hasEnded({ status }: { readonly status: string }): boolean {
  return status !== 'active'
}

/**
 * Tests the states that arrive live. A match or a failure among them is held back until the stored states have been
 * tested, since an earlier state may match.
 */
class Search<Found> implements StateListener {
  readonly isForEnd: boolean
  readonly watch: Watch
  /** Whether the actor is known to exist. Only then does its removal fail the search. */
  exists = true
  /**
   * Only the stored states before this `seq` need a test. It is that of the live state which has ended the search,
   * Infinity while there is none, and 0 once the search is stopped.
   */
  #liveSeq = Number.POSITIVE_INFINITY
  /** Resolves or rejects with the outcome of the live states. It is called once the stored states are tested. */
  #endLive: (() => void) | undefined
  #areStoredTested = false
  readonly #address: Address
  readonly #test: (committed: CommittedState) => Found | undefined
  readonly #resolve: (found: Found) => void
  readonly #reject: (error: unknown) => void

  /** @param test undefined for a state that does not end the search; throws to fail it */
  constructor(
    { address, service }: Reached<StateSource>,
    test: (committed: CommittedState) => Found | undefined,
    resolve: (found: Found) => void,
    reject: (error: unknown) => void,
    isForEnd = false,
  ) {
    this.#address = address
    this.#test = test
    this.#resolve = resolve
    this.#reject = reject
    this.isForEnd = isForEnd
    this.watch = service.watch(address, this)
  }

  next(committed: CommittedState): void {
    if (this.#endLive !== undefined) return
    try {
      const found = this.#test(committed)
      if (found !== undefined) this.#end(() => this.#resolve(found), committed.seq)
    } catch (error) {
      this.#end(() => this.#reject(error), committed.seq)
    }
  }

  lost(error?: unknown): void {
    // Without an error, the actor was removed or never existed. An actor that was not seen yet may still be started.
    if (error === undefined && !this.exists) return
    if (this.#endLive === undefined) this.#end(() => this.#reject(error ?? new RemovedError(this.#address)))
  }

  /**
   * Returns true if a stored state must still be tested: the search goes on, and no earlier live state has ended it.
   */
  needs({ seq }: CommittedState): boolean {
    return seq < this.#liveSeq
  }

  /** Takes the result of testing the stored states. Returns a function that stops the search. */
  afterStored(stored: Promise<Found | undefined>): () => void {
    stored.then(found => {
      this.#areStoredTested = true
      if (found === undefined) this.#endLive?.()
      else this.#resolve(found)
    }, this.#reject)
    return () => {
      this.#liveSeq = 0
      this.watch.stop()
    }
  }

  #end(end: () => void, seq = this.#liveSeq): void {
    this.#endLive = end
    this.#liveSeq = seq
    if (this.#areStoredTested) end()
  }
}

/** Waits for the first matching state after `applied`. That is the state after a command, and must itself not match. */
export function firstSince<Found>(
  to: Reached<StateSource>,
  applied: AppliedState,
  condition: Condition<Found>,
  deadline: Deadline,
  what = STATE,
): Promise<Found> {
  const { commandId } = applied
  const test = (committed: CommittedState) => condition.test(committed, commandId)
  const testHistory = async (search: Search<Found>) => {
    let isLast = true
    for await (const committed of to.service.states(to.address, applied.seq)) {
      if (!search.needs(committed)) return undefined
      const found = test(committed)
      if (found !== undefined) return found
      isLast = false
    }
    // The reply to a repeated command may show a later state than its own. So it is tested only when none follows.
    if (isLast) condition.assertReachable(applied, commandId)
    return undefined
  }
  return deadline.wait({ what, commandId }, (resolve, reject) => {
    const search = new Search(to, test, resolve, reject)
    return search.afterStored(testHistory(search))
  })
}

/**
 * The first state that matches, beginning with the current one. The actor may be started during the wait. If it is still missing after
 * `askTimeoutMs`, the wait fails where retention may have deleted it, and is logged otherwise.
 */
export function firstFromNow<Found>(
  to: Recipient,
  condition: Condition<Found>,
  deadline: Deadline,
): Promise<Found> {
  const { address, service, behavior } = to
  const { askTimeoutMs } = service.limits
  const isRetained = Number.isFinite(behavior.retainMs)
  let isMissing = false
  let isOver = false
  /**
   * Returns an error if retention may have deleted the actor. A child may begin late, so its root must be missing too.
   */
  const deletion = async () => {
    if (!isRetained || !isMissing || (await service.getState(rootOf(address))) !== undefined) return undefined
    const why = `does not exist after ${askTimeoutMs} ms: retention has deleted it, or it was never started`
    // The actor may have been started while its root was read, so `isMissing` is tested again.
    return isMissing ? new RemovedError(address, why) : undefined
  }
  const checkMissing = async () => {
    const deleted = await deletion()
    if (deleted !== undefined) throw deleted
    const message = 'the awaited actor does not exist: waiting until it is started'
    if (isMissing && !isOver) service.logger?.warn({ actor: address, waitedMs: askTimeoutMs }, message)
  }
  const first = deadline.wait<Found>({ what: STATE }, (resolve, reject) => {
    let cancelAlarm = nothing
    const test = (committed: CommittedState) => {
      search.exists = true
      isMissing = false
      cancelAlarm()
      return condition.test(committed)
    }
    const testCurrent = (now: CommittedState | undefined) => {
      if (now !== undefined) return search.needs(now) ? test(now) : undefined
      // No actor was found, but a live state may have arrived during that read.
      isMissing = !search.exists
      if (isMissing && !isOver && deadline.timeoutMs > askTimeoutMs)
        cancelAlarm = service.clock.after(askTimeoutMs, () => void checkMissing().catch(reject))
      return undefined
    }
    const search: Search<Found> = new Search(to, test, resolve, reject, condition.isForEnd)
    search.exists = false
    const stop = search.afterStored(search.watch.now().then(testCurrent))
    return () => {
      isOver = true
      cancelAlarm()
      stop()
    }
  })
  if (!isRetained || deadline.timeoutMs < askTimeoutMs) return first
  // The default timeout ends the wait at the same moment as the alarm.
  return first.catch(async (error: unknown) => {
    throw (error instanceof TimeoutError && (await deletion())) || error
  })
}

/**
 * Tells for a stopped actor whether it is being erased: its root is gone, or was terminated for an erasure. Returns
 * false if that cannot be read.
 */
export async function isErased(actor: Address, api: Pick<Api, 'get' | 'history'>): Promise<boolean> {
  const address = rootOf(actor)
  try {
    const root = await api.get({ address })
    if (root?.status !== 'stopped') return root === undefined
    const command = (await api.history({ address, after: root.seq - 1, limit: 1 }))[0]?.command
    if (command === undefined) return true
    return (
      command.kind === 'operator' && command.order.type === 'terminate' && command.order.reason === ERASED
    )
  } catch {
    return false
  }
}

/** Returns true if the workflow's code gave the outcome, by `reply` or `reject`. No other state can say more then. */
function isFromCode(outcome: CallOutcome): boolean {
  return 'reply' in outcome || outcome.error instanceof CallRejectedError
}

/**
 * The reply to a call that was applied. It is part of the workflow's state (machines/workflow/calls.ts), so it is read without the
 * workflow's code. The history is read only if the present state no longer has the reply, so that many waiting callers cost little.
 * @throws CallRejectedError, NoReplyError, TimeoutError, RemovedError, StepFailedError
 */
export async function replyToCall(
  to: Reached<StateSource>,
  api: Pick<Api, 'get'>,
  applied: AppliedState,
  deadline: Deadline,
): Promise<unknown> {
  const { address, service } = to
  const { commandId } = applied
  const outcomeIn = (committed: CommittedState) =>
    committed.seq < applied.seq ? undefined : callOutcome(address, commandId, committed)
  // The present state may only say that no reply will come, as when the reply is no longer kept. The history may still
  // have the reply then. A failed step in an earlier state (`failure`) does not count as the outcome, since the
  // workflow may have replied afterwards.
  const outcomeUntil = async (now: CommittedState | undefined) => {
    if (now === undefined) throw new RemovedError(address)
    const present = outcomeIn(now)
    if (present === undefined || isFromCode(present)) return present
    for await (const committed of service.states(address, applied.seq)) {
      const earlier = outcomeIn(committed)
      if (earlier !== undefined && (isFromCode(earlier) || committed.failure === undefined)) return earlier
    }
    return present
  }
  let outcome = outcomeIn(applied)
  // The result of a repeated command has the present state if its own could not be rebuilt at once. That state may no
  // longer keep a reply that the history has.
  if (outcome === undefined || (!isFromCode(outcome) && applied.duplicate))
    outcome = await deadline.wait<CallOutcome>(
      { what: 'the wait for a reply', commandId },
      (resolve, reject) => {
        const search = new Search(to, outcomeIn, resolve, reject)
        return search.afterStored(search.watch.now().then(outcomeUntil))
      },
    )
  if ('reply' in outcome) return outcome.reply
  if (outcome.error.details?.status !== 'stopped') throw outcome.error
  // The workflow was stopped before it replied. The error is made again, now with the reason for the stop.
  const reasons = await stopReasonsAt(address, api)
  const explained = outcomeOfCall(commandId, undefined, { address, status: 'stopped', reasons })
  throw explained !== undefined && 'error' in explained ? explained.error : outcome.error
}

/** What a state at or after a call says about it; undefined while the reply may still come. */
function callOutcome(address: Address, id: string, committed: CommittedState): CallOutcome | undefined {
  const { state, seq, failure } = committed
  const { status } = outlineOf(committed)
  const error = status === 'error' ? readableState(state).error : undefined
  const outcome = outcomeOfCall(id, readerOf(state)?.calls(state).get(id), { address, status, error })
  return outcome ?? (failure && { error: stepFailed(address, seq, failure) })
}

/** Why an actor was stopped, as of that entry. The states that are pushed do not say it. Empty if it can no longer be read. */
export async function stopReasonsAt(
  address: Address,
  api: Pick<Api, 'get'>,
  atSeq?: number,
): Promise<StopReasons> {
  return stopReasonsOf((await api.get({ address, atSeq }).catch(() => undefined)) ?? {})
}
