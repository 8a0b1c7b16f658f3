/**
 * Follows actors through a transport, across restarts of their runtime. Listeners of the same actor's states share one feed, which is opened
 * again after the last state whenever it ends or is lost.
 *
 * Invariants: each listener gets every state after the one that was current when it was added, in order, once. A subscription that is begun
 * before a read or a command shows everything that these do not show yet.
 */

import { types } from 'node:util'
import { toErrorValue } from '#actors/codec/codec.ts'
import { hasFailedTimer } from '#actors/contract/views.ts'
import { PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { shortLived } from '#actors/util/short-lived.ts'
import type { StateView } from '#runtime/core/handle/encoded-state.ts'
import { assertSameActor } from '#runtime/core/handle/same-actor.ts'
import type { CommittedState, StateListener, StateSource, Watch } from '#runtime/core/handle/service.ts'
import { nothing } from '#runtime/core/handle/wait.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import { Barrier } from './barrier.ts'
import { type Outage, type Reconnecting, streamEnded } from './reconnecting.ts'
import type { FeedRequest, Transport } from './transport.ts'

interface SubscriptionDeps {
  readonly transport: Transport
  readonly reconnecting: Reconnecting
  readonly logger?: HostLogger
  /** Whether waits outlast any outage, as listeners do. Otherwise they fail after `remoteAwayMsMax`. */
  readonly waitsOutlastOutages: boolean
  /** Whether `stateIn` needs more of a view than a `StateView`. */
  readonly needsWholeViews: boolean
  stateIn(view: StateView): CommittedState
}

export class Subscriptions implements StateSource {
  readonly clock: Clock
  readonly limits: Limits
  /** Closed for an actor until its subscriptions are established. */
  readonly barrier: Barrier
  readonly #deps: SubscriptionDeps
  readonly #feeds = new Map<Address, SharedFeed>()
  /** The feeds that may skip the states before the actor's end. */
  readonly #feedsForEnd = new Map<Address, SharedFeed>()
  readonly #eventStreams = new Set<AbortController>()

  constructor(deps: SubscriptionDeps) {
    this.#deps = deps
    this.clock = deps.reconnecting.clock
    this.limits = deps.reconnecting.limits
    this.barrier = new Barrier(this.clock)
    this.onEnd(() => {
      for (const feed of [...this.#feeds.values(), ...this.#feedsForEnd.values()]) feed.close()
    })
  }

  get size(): number {
    return this.#feeds.size + this.#feedsForEnd.size + this.#eventStreams.size
  }

  onEnd(listener: (error: PerdureError) => void): () => void {
    return this.#deps.reconnecting.onEnd(listener)
  }

  /** @param admit called before a further feed is opened */
  watch(address: Address, listener: StateListener, admit = nothing): Watch {
    // In a cluster, a listener that only waits for the actor's end gets a feed that may skip states. If a full feed is
    // open anyway, the listener shares that one.
    const isForEnd =
      listener.isForEnd === true && this.#deps.transport.isCluster === true && !this.#feeds.has(address)
    const feeds = isForEnd ? this.#feedsForEnd : this.#feeds
    let feed = feeds.get(address)
    if (feed === undefined) {
      admit()
      const request = { address, isForEnd, isCompact: !this.#deps.needsWholeViews }
      feed = new SharedFeed(
        request,
        this.#deps,
        () => this.#endless(address),
        () => feeds.delete(address),
      )
      feeds.set(address, feed)
    }
    const watch = feed.add(listener)
    this.barrier.closeUntil(address, watch.now())
    return watch
  }

  /** Yields the states after the entry `after`, up to the one that is current at the beginning. */
  async *states(address: Address, after: number): AsyncGenerator<CommittedState> {
    const { transport, reconnecting, stateIn, waitsOutlastOutages } = this.#deps
    await (waitsOutlastOutages ? this.barrier.established(address) : this.barrier.passed(address))
    const outage = () => (waitsOutlastOutages ? reconnecting.endless() : reconnecting.outage())
    const now = await reconnecting.retry(() => transport.get({ address }), outage().waitOut)
    if (now === undefined || now.seq <= after) return
    // If only the current state is missing, no stream is needed. The exception is an actor with a failed timer, since
    // only the history has the error of that step.
    if (now.seq === after + 1 && !hasFailedTimer(now)) return yield stateIn(now)
    let cursor = after
    const open = (opening: object) => transport.changes({ address, after: cursor, ...opening })
    for await (const view of reconnecting.stream(open, undefined, outage())) {
      cursor = view.seq
      yield stateIn(view)
      if (cursor >= now.seq) return
    }
  }

  /**
   * Calls the listener for each event of an actor. Events that are emitted while the stream is being opened again are
   * missed, with a warning. That does not happen to the events of this client's own commands, which wait for the
   * stream.
   */
  followEvents(address: Address, listener: (event: ActorEvent) => void): () => void {
    const { transport, reconnecting, logger } = this.#deps
    const ending = new AbortController()
    // While the stream is not open, the barrier holds back this client's commands to the actor. `opening` closes the
    // barrier, and `opened` lets the waiting commands pass by calling `release`.
    let release: (() => void) | undefined
    const opening = () => {
      if (release === undefined)
        this.barrier.closeUntil(address, new Promise<void>(resolve => (release = resolve)))
    }
    const opened = () => {
      release?.()
      release = undefined
    }
    const { answered, waitOut } = this.#endless(address)
    let isOpen = false
    // The error that has ended an open stream. It is logged once the stream is open again.
    let interruption: unknown
    const outage: Outage = {
      answered: () => {
        if (interruption !== undefined)
          logger?.warn(
            { actor: address, error: toErrorValue(interruption) },
            'a listener may have missed events of an actor: its subscription was interrupted',
          )
        interruption = undefined
        isOpen = true
        answered()
        opened()
      },
      waitOut: error => {
        // `Overloaded` means that the listener has read too slowly, or that the runtime has no room for another stream.
        const isOverloaded = error instanceof PerdureError && error.code === 'Overloaded'
        // Such a runtime still takes commands, so those that wait may pass. Later ones wait for the next try.
        if (isOverloaded) opened()
        opening()
        // An open stream fails with `NotFound` if entries that it needs are gone. The listener should go on. So this
        // error, like `Overloaded`, is replaced by `streamEnded()`, after which the stream is opened again.
        const lacksEntries =
          isOpen && error instanceof PerdureError && error.code === 'NotFound' && error.actorId === address
        if (isOpen && !isOverloaded) interruption = error
        isOpen = false
        if (!isOverloaded) return waitOut(lacksEntries ? streamEnded() : error)
        const message = 'events of an actor were dropped: they arrived faster than the listener read them'
        logger?.warn({ error: toErrorValue(error) }, message)
        return waitOut(streamEnded())
      },
    }
    const read = async () => {
      const events = reconnecting.stream(how => transport.events({ address, ...how }), ending.signal, outage)
      for await (const event of events) notify(listener, event, logger)
    }
    opening()
    this.#eventStreams.add(ending)
    read().catch(error => {
      opened()
      if (!ending.signal.aborted && reconnecting.over === undefined) logFailed(address, error, logger)
    })
    return () => {
      ending.abort()
      opened()
      this.#eventStreams.delete(ending)
    }
  }

  /**
   * Returns the outage of a subscription. The subscription is never given up, but the calls that wait for it time out.
   */
  #endless(address: Address): Outage {
    return this.#deps.reconnecting.endless((error, isOverdue) => {
      this.barrier.failOverdue(address, this.limits.remoteAwayMsMax, error)
      if (isOverdue && !this.#deps.waitsOutlastOutages) this.#feeds.get(address)?.failWaits(error)
    })
  }
}

interface Subscriber {
  readonly listener: StateListener
  /** Rejects its wait for the current state. */
  reject(error: unknown): void
  /** It gets the states after this entry; undefined while that is not known. */
  after: number | undefined
  /** The states that have arrived until then, in order. */
  readonly buffered: CommittedState[]
}

/** Marks the normal end of a feed. It is no outage, so the next feed is opened at once. */
const FEED_ENDED = Symbol('ended')

/** The states of one actor, for all listeners in this client. */
class SharedFeed {
  readonly #request: FeedRequest
  readonly #deps: SubscriptionDeps
  readonly #newOutage: () => Outage
  readonly #onClose: () => void
  readonly #subscribers = new Set<Subscriber>()
  /** `seq` of the last state that has arrived, 0 if the actor does not exist; undefined before the first message. */
  #after: number | undefined
  /** `at` of that state. */
  #at = 0
  /** The first message: the state with which the feed has begun. */
  #first: Promise<CommittedState | undefined> | undefined
  #resolveFirst: (committed?: CommittedState) => void = nothing
  #closeFeed = nothing
  #isClosed = false

  constructor(request: FeedRequest, deps: SubscriptionDeps, newOutage: () => Outage, onClose: () => void) {
    this.#request = request
    this.#deps = deps
    this.#newOutage = newOutage
    this.#onClose = onClose
  }

  add(listener: StateListener): Watch {
    const subscriber: Subscriber = shortLived({ listener, reject: nothing, after: undefined, buffered: [] })
    this.#subscribers.add(subscriber)
    const now = new Promise<CommittedState | undefined>((resolve, reject) => {
      subscriber.reject = reject
      const known = this.#first === undefined ? this.#begin(subscriber) : this.#join(subscriber)
      known.then(resolve, error => this.#fail(error))
    })
    const stop = () => {
      if (this.#subscribers.delete(subscriber) && this.#subscribers.size === 0) this.close()
    }
    return shortLived({ now: () => now, stop })
  }

  /** Fails the listeners that wait for something, which are those with the method `lost`. The others go on. */
  failWaits(error: PerdureError): void {
    for (const { listener, reject } of [...this.#subscribers]) {
      if (listener.lost === undefined) continue
      reject(error)
      listener.lost(error)
    }
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#closeFeed()
    this.#resolveFirst()
    // A remaining reference to this object must not keep the transport's feed alive.
    this.#closeFeed = nothing
    this.#onClose()
  }

  /** Opens the feed for its first subscriber, which gets every state that follows the feed's first message. */
  #begin(subscriber: Subscriber): Promise<CommittedState | undefined> {
    subscriber.after = 0
    this.#first = new Promise(resolve => (this.#resolveFirst = resolve))
    const outage = this.#newOutage()
    let wasLost = false
    const recover = async (error: unknown) => {
      wasLost = error !== FEED_ENDED
      if (error === FEED_ENDED || this.#isClosed) return
      // A removed actor is reported to the listeners as missing, and the next feed begins at 0 without a pause.
      return isRemoved(error, this.#after) ? this.#receive(undefined) : outage.waitOut(error)
    }
    const follow = async () => {
      const { address } = this.#request
      // During an outage, another actor may have got the address. If `#after` is 0, there was no actor to compare.
      if (wasLost && this.#after && !this.#isClosed)
        await assertSameActor(address, { seq: this.#after, at: this.#at }, atSeq =>
          this.#deps.transport.get({ address, atSeq }),
        )
      return this.#follow(outage)
    }
    this.#deps.reconnecting.retry(follow, recover).catch(why => this.#fail(why))
    return this.#first
  }

  /** Opens a feed after the last state. Rejects when that ends or is lost. */
  #follow({ answered }: Outage): Promise<void> {
    return new Promise((resolve, lost) => {
      if (this.#isClosed) return resolve()
      const { address, isForEnd, isCompact } = this.#request
      this.#closeFeed = this.#deps.transport.watch(
        { address, after: this.#after, at: this.#at, isForEnd, isCompact },
        shortLived({ answered, next: view => this.#receive(view), ended: () => lost(FEED_ENDED), lost }),
      )
    })
  }

  /** A further subscriber reads the current state, which must not be older than the one with which the feed has begun. */
  async #join(subscriber: Subscriber): Promise<CommittedState | undefined> {
    const { transport, reconnecting, stateIn } = this.#deps
    const { address } = this.#request
    await this.#first
    const get = async () => (this.#subscribers.has(subscriber) ? transport.get({ address }) : undefined)
    const view = await reconnecting.retry(get, this.#newOutage().waitOut)
    subscriber.after = view?.seq ?? 0
    for (const committed of subscriber.buffered.splice(0)) this.#deliver(subscriber, committed)
    return view && stateIn(view)
  }

  /**
   * Takes a message of the feed.
   * @param view undefined if the actor does not exist, or was removed
   */
  #receive(view: StateView | undefined): void {
    if (this.#isClosed) return
    const isFirst = this.#after === undefined
    this.#after = view?.seq ?? 0
    this.#at = view?.at ?? 0
    const committed = view && this.#deps.stateIn(view)
    if (isFirst) this.#resolveFirst(committed)
    // The first state is the result of `now()`, so the listeners do not get it. But they are told of a missing actor
    // even then, since a listener may know of an actor that was removed before the feed began.
    if (!isFirst || committed === undefined)
      for (const subscriber of [...this.#subscribers]) {
        if (committed !== undefined) this.#deliver(subscriber, committed)
        else {
          // Another actor may get the address, and counts its entries from the beginning. A subscriber that is still
          // joining keeps its undefined `after`.
          subscriber.after &&= 0
          subscriber.listener.lost?.()
        }
      }
  }

  #deliver(subscriber: Subscriber, committed: CommittedState): void {
    const { after, buffered, listener } = subscriber
    if (after === undefined) buffered.push(committed)
    else if (committed.seq > after && !this.#isClosed && this.#subscribers.has(subscriber))
      notify(next => listener.next(next), committed, this.#deps.logger)
  }

  #fail(error: unknown): void {
    const subscribers = [...this.#subscribers]
    for (const { reject } of subscribers) reject(error)
    if (this.#isClosed) return
    this.close()
    if (subscribers.some(({ listener }) => listener.lost === undefined))
      logFailed(this.#request.address, error, this.#deps.logger)
    this.failWaits(error instanceof PerdureError ? error : new UnavailableError(String(error)))
  }
}

/** Whether the error says that the address no longer has an entry that it had. */
function isRemoved(error: unknown, after = 0): boolean {
  return (
    error instanceof PerdureError && error.code === 'NotFound' && after > 0 && error.details?.atSeq === after
  )
}

function notify<Item>(listener: (item: Item) => unknown, item: Item, logger: HostLogger | undefined): void {
  const failed = (error: unknown) => logger?.warn({ error: toErrorValue(error) }, 'a listener threw')
  try {
    const returned = listener(item)
    if (types.isPromise(returned)) returned.catch(failed)
  } catch (error) {
    failed(error)
  }
}

function logFailed(actor: Address, error: unknown, logger: HostLogger | undefined): void {
  logger?.error(
    { actor, error: toErrorValue(error) },
    'a subscription has failed: its listeners are not called again',
  )
}
