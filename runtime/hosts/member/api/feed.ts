/**
 * Sends an actor's states to a subscriber in another process, each as soon as it is durable. A feed ends by itself
 * after `changesWaitMs`, or after `readAheadEntriesMax` states, so that nothing is sent for long to a subscriber that
 * is gone. A subscriber that is still there asks the shard's current owner again, and continues after the last state
 * that it had.
 */

import { hasFailedTimer } from '#actors/contract/views.ts'
import { LaterEntryError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { arrayOf, shortLived } from '#actors/util/short-lived.ts'
import { NO_ACTOR_MESSAGE, stateMessage } from '#runtime/api/nats/feeds.ts'
import type { FeedRequest } from '#runtime/api/remote/transport.ts'
import { replacedError } from '#runtime/core/handle/same-actor.ts'
import type { CommittedState, StateSource } from '#runtime/core/handle/service.ts'
import { StateFollower } from '#runtime/core/handle/states.ts'

export interface FeedDeps {
  readonly service: StateSource & {
    readonly journal: Journal
    readSync(address: Address): CommittedState | undefined
    incarnationOf(address: Address): number | undefined
  }
  readonly clock: Clock
  /** `changesWaitMs` and `readAheadEntriesMax` end the feed. */
  readonly limits: Limits
  send(message: Uint8Array): void
}

export class Feed {
  readonly #deps: FeedDeps
  readonly #request: FeedRequest
  /** How many more states this feed may send. */
  #left: number
  /** Whether the subscriber knows that the actor exists. */
  #isKnown: boolean
  /** The newest state, if it was left out. It is sent at the end, so that the next feed need not read the history. */
  #skipped: CommittedState | undefined
  #isOver = false
  readonly #stops: (() => void)[] = arrayOf()
  #resolve: () => void = () => {}
  #reject: (error: unknown) => void = () => {}

  constructor(request: FeedRequest, deps: FeedDeps) {
    this.#request = request
    this.#deps = deps
    this.#isKnown = (request.after ?? 0) > 0
    this.#left = deps.limits.readAheadEntriesMax
  }

  /** Resolves when the feed has ended, by itself or by `end`. @throws PerdureError when the runtime has ended */
  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      try {
        this.#begin()
      } catch (error) {
        this.#over(() => reject(error))
      }
    })
  }

  end(): void {
    if (this.#skipped !== undefined && !this.#isOver) this.#sendState(this.#skipped)
    this.#over(this.#resolve)
  }

  #begin(): void {
    const { service, clock, limits } = this.#deps
    const { address, after } = this.#request
    const follower = new StateFollower(
      address,
      service,
      shortLived({
        next: state => this.#push(state),
        failed: error => this.#over(() => this.#reject(error)),
      }),
    )
    this.#stops.push(
      () => follower.stop(),
      clock.after(limits.changesWaitMs, () => this.end()),
    )
    const now = service.readSync(address)
    const lastSeq = now?.seq ?? 0
    // `after` is the seq of the subscriber's last state, if it has one. The follower sends the states after `afterSeq`.
    let afterSeq = lastSeq
    if (after === undefined) this.#sendState(now)
    else if (after > lastSeq || this.#isReplaced(now)) {
      // The actor that had the entry `after` was removed. A subscription, which asks with `isCompact`, goes on with the
      // next actor at the address. The verb `changes` fails, as it does in an embedded runtime.
      if (this.#request.isCompact !== true)
        throw after > lastSeq ? new LaterEntryError(address, after, lastSeq) : replacedError(address, after)
      this.#sendState(undefined)
      afterSeq = 0
    }
    // If the subscriber lacks only the last entry, the current state is sent without reading the history. That is not
    // possible if the entry may be a heartbeat, which makes no state, or a timer whose step threw.
    else if (now?.seq === after + 1 && now.heartbeats === undefined && !hasFailedTimer(now.waiting?.() ?? {}))
      this.#push(now)
    else afterSeq = after
    follower.start(afterSeq, lastSeq, now?.at)
  }

  /** Whether the subscriber's last state is that of a removed actor, at whose address a new actor has begun. */
  #isReplaced(now: CommittedState | undefined): boolean {
    const { address, after = 0, at } = this.#request
    if (typeof at !== 'number' || after === 0 || now === undefined || now.at <= at) return false
    const [first] = this.#deps.service.journal.entries(address, 0, 1)
    // `after` and `at` are the seq and the time of the subscriber's last state. An entry with a later time, but without
    // a higher seq, belongs to a new actor.
    return first !== undefined && first.seq <= after && first.at > at
  }

  #push(state: CommittedState): undefined {
    // With `isForEnd`, the subscriber only waits for the actor's end. Once it knows that the actor exists, it gets no
    // states until the actor ends or has a failure.
    const maySkip = this.#request.isForEnd === true && this.#isKnown
    if (maySkip && state.snapshot.status === 'active' && state.failure === undefined) {
      this.#skipped = state
      return
    }
    this.#sendState(state)
    if (--this.#left <= 0) this.end()
  }

  #sendState(state: CommittedState | undefined): void {
    const { address, isCompact } = this.#request
    this.#isKnown = state !== undefined
    this.#skipped = undefined
    this.#deps.send(state === undefined ? NO_ACTOR_MESSAGE : stateMessage(address, state, !isCompact))
  }

  #over(how: () => void): void {
    if (this.#isOver) return
    this.#isOver = true
    for (const stop of this.#stops) stop()
    how()
  }
}
