/**
 * Waits for the first state that matches a condition. States are tested in order, none skipped: first those in the history, then
 * those that are committed meanwhile.
 *
 * Invariant: following begins before the history is read, so no state falls between the two. A state that arrives live and matches has to wait
 * until the history is tested, since an earlier one may match.
 */

import { type PerdureError, RemovedError, TimeoutError } from '../../../actors/errors/errors.js'
import { type Address, rootOf } from '../../../actors/model/address.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import { unreachableError, type Versioned } from '../../engine/step/until.js'
import type { ActorService, CommittedState } from './service.js'
import { type WaitOptions, wait } from './wait.js'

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
  const presence = new Presence(address, service, isRetained)
  const first = wait<Found>(waiting, (resolve, reject) => {
    const search = new StateSearch(condition, waiting.commandId, resolve, reject)
    const next = (committed: CommittedState) => {
      presence.found()
      search.testLive(committed)
    }
    const watch = (condition.isEnd === true && service.watchForEnd) || service.watch
    const { now, stop } = watch.call(service, address, next, error => {
      if (error !== undefined) search.fail(error)
      else if (presence.isPresent) search.fail(new RemovedError(address))
    })
    const testCurrent = (committed: CommittedState | undefined) => {
      if (committed === undefined) presence.notFound(search, waiting.leftMs)
      else {
        presence.found()
        search.testStored(committed)
      }
      search.endStored()
    }
    now.then(testCurrent).catch(reject)
    return () => {
      search.stop()
      presence.cancelAlarm?.()
      stop()
    }
  })
  if (!isRetained || waiting.leftMs < service.limits.askTimeoutMs) return first
  // The default timeout ends the wait at the same moment.
  return first.catch(async (error: unknown) => {
    throw (error instanceof TimeoutError && (await presence.deletion())) || error
  })
}

/** Whether an awaited actor exists. One that stays missing fails the wait if retention may have deleted it, and is logged otherwise. */
class Presence {
  readonly #address: Address
  readonly #service: ActorService
  readonly #isRetained: boolean
  #state: 'unknown' | 'missing' | 'present' = 'unknown'
  cancelAlarm: (() => void) | undefined

  constructor(address: Address, service: ActorService, isRetained: boolean) {
    this.#address = address
    this.#service = service
    this.#isRetained = isRetained
  }

  get isPresent(): boolean {
    return this.#state === 'present'
  }

  get #isMissing(): boolean {
    return this.#state === 'missing'
  }

  found(): void {
    this.#state = 'present'
    this.cancelAlarm?.()
  }

  notFound(search: Pick<StateSearch<unknown>, 'isOver' | 'fail'>, leftMs: number): void {
    if (this.#state !== 'unknown') return
    this.#state = 'missing'
    const { clock, limits, logger } = this.#service
    if (search.isOver || leftMs <= limits.askTimeoutMs) return
    const stillMissing = async () => {
      const deletion = await this.deletion()
      if (deletion !== undefined) search.fail(deletion)
      else if (this.#isMissing && !search.isOver)
        logger?.warn(
          { actor: this.#address, waitedMs: limits.askTimeoutMs },
          'the awaited actor does not exist: waiting until it is started',
        )
    }
    this.cancelAlarm = clock.after(
      limits.askTimeoutMs,
      () => void stillMissing().catch(error => search.fail(error)),
    )
  }

  /** The error for an actor that is taken for deleted. A child may begin long after its root, so the root must be missing too. */
  async deletion(): Promise<RemovedError | undefined> {
    if (!this.#isRetained || !this.#isMissing) return undefined
    const root = await this.#service.getState(rootOf(this.#address))
    if (root !== undefined || !this.#isMissing) return undefined
    return new RemovedError(
      this.#address,
      `does not exist after ${this.#service.limits.askTimeoutMs} ms: retention has deleted it, or it was never started`,
    )
  }
}

/** The first state that matches after the one a command led to, which does not match. */
export function firstSince<Found>(
  address: Address,
  service: ActorService,
  condition: StateCondition<Found>,
  waiting: WaitOptions,
  applied: AppliedCommand & Pick<CommittedState, 'outline'>,
): Promise<Found> {
  return wait<Found>(waiting, (resolve, reject) => {
    const search = new StateSearch(condition, waiting.commandId, resolve, reject)
    const stop = service.follow(
      address,
      committed => search.testLive(committed),
      error => search.fail(error ?? new RemovedError(address)),
    )
    const testHistory = async () => {
      let isLast = true
      for await (const committed of service.states(address, applied.seq)) {
        if (search.testStored(committed)) return
        isLast = false
      }
      // The reply to a repeated command may show a later state than its own. So it is tested only when none follows.
      const error = isLast ? condition.never(applied, waiting.commandId) : undefined
      if (error !== undefined) throw error
    }
    testHistory().then(() => search.endStored(), reject)
    return () => {
      search.stop()
      stop()
    }
  })
}

/** Tests the stored states, oldest first, and the live ones that arrive meanwhile and later. */
class StateSearch<Found> {
  readonly #condition: StateCondition<Found>
  readonly #commandId: string | undefined
  readonly #resolve: (found: Found) => void
  readonly #reject: (error: unknown) => void
  /** Ends the wait with the first live state that does so. */
  #endLive: (() => void) | undefined
  #liveSeq = Number.POSITIVE_INFINITY
  #areStoredTested = false
  isOver = false

  constructor(
    condition: StateCondition<Found>,
    commandId: string | undefined,
    resolve: (found: Found) => void,
    reject: (error: unknown) => void,
  ) {
    this.#condition = condition
    this.#commandId = commandId
    this.#resolve = resolve
    this.#reject = reject
  }

  testLive(committed: CommittedState): void {
    if (this.#endLive !== undefined) return
    try {
      this.#endLive = this.#endOf(committed)
      if (this.#endLive === undefined) return
      this.#liveSeq = committed.seq
      if (this.#areStoredTested) this.#endLive()
    } catch (error) {
      this.#reject(error)
    }
  }

  /** Returns whether no further stored state needs a test. */
  testStored(committed: CommittedState): boolean {
    if (this.isOver || committed.seq >= this.#liveSeq) return true
    const end = this.#endOf(committed)
    end?.()
    return end !== undefined
  }

  endStored(): void {
    this.#areStoredTested = true
    this.#endLive?.()
  }

  /** For an error of the live states, which no longer matters once one of them ends the wait. */
  fail(error: unknown): void {
    if (this.#endLive === undefined) this.#reject(error)
  }

  stop(): void {
    this.isOver = true
  }

  #endOf(committed: CommittedState): (() => void) | undefined {
    const { toSnapshot, matches, never, isEnd } = this.#condition
    if (isEnd !== true || (committed.outline ?? committed.snapshot).status !== 'active') {
      const found = toSnapshot(committed)
      if (matches(found)) return () => this.#resolve(found)
    }
    const error = never(committed, this.#commandId)
    return error && (() => this.#reject(error))
  }
}
