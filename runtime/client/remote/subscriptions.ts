/**
 * Subscriptions to the states and events of an actor in another process. Listeners of the same actor's states share one subscription.
 *
 * Invariants: each listener gets every state after the one that was present when it was added, in order, once; until that state is known,
 * later ones are held back.
 */
import { types } from 'node:util'
import { toErrorValue } from '../../../actors/codec/codec.js'
import { PerdureError, UnavailableError } from '../../../actors/errors/errors.js'
import type { Address } from '../../../actors/model/address.js'
import type { ActorEvent } from '../../../actors/model/command.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type { HostLogger } from '../../util/default-logger.js'
import type { CommittedState, OnLost, Watch } from '../handle/service.js'
import { type Outage, streamEnded } from './reconnecting.js'

export interface WatchListener {
  /** First the current state, undefined if the actor does not exist; then each state after it, or undefined if it was removed. */
  next(committed: CommittedState | undefined): void
  failed(error: unknown): void
}

export interface SubscriptionSource {
  /** The current state, undefined if the actor does not exist. Asks again during an outage while `isWanted`. */
  now(isWanted: () => boolean): Promise<CommittedState | undefined>
  /** The current state and each one after it, over restarts of the runtime, until the returned function is called. */
  watch(listener: WatchListener): () => void
  /** Called with the reason when the subscription has to be given up, if a listener has no `onLost`. */
  onFailed(error: unknown): void
  readonly logger: HostLogger
}

interface Listener {
  readonly notify: (committed: CommittedState) => void
  readonly onLost: OnLost | undefined
  /** Rejects the listener's wait for the current state. */
  reject(error: unknown): void
  /** The listener gets states after this entry; undefined while that is not known. */
  after: number | undefined
  /** States held back until then, in order. */
  held: CommittedState[]
}

const nothing = () => {}

export class SharedSubscription {
  readonly #source: SubscriptionSource
  readonly #onEmpty: () => void
  readonly #listeners = new Set<Listener>()
  #stop = nothing
  /** Resolves the first listener's wait for the current state, which will not come any more. */
  #giveUp = nothing
  /** Resolves with the state after which the source delivers. A listener that joins must not begin before it. */
  #begun: Promise<unknown> | undefined
  #isOver = false

  /** @param onEmpty called when the last listener is gone. */
  constructor(source: SubscriptionSource, onEmpty: () => void) {
    this.#source = source
    this.#onEmpty = onEmpty
  }

  /** The listener gets every state after the one that `now` resolves to. */
  add(notify: (committed: CommittedState) => void, onLost?: OnLost): Watch {
    const listener: Listener = { notify, onLost, reject: nothing, after: undefined, held: [] }
    const isFirst = this.#listeners.size === 0
    this.#listeners.add(listener)
    const now = new Promise<CommittedState | undefined>((resolve, reject) => {
      listener.reject = reject
      const known = isFirst ? this.#begin(listener) : this.#join(listener)
      if (isFirst) this.#begun = known
      known.then(resolve, error => this.#fail(error))
    })
    // A listener may ignore the current state.
    now.catch(nothing)
    return { stop: () => this.#remove(listener), now }
  }

  /** Fails the listeners that wait for something. The others go on. */
  failWaits(error: PerdureError): void {
    for (const listener of [...this.#listeners]) {
      if (listener.onLost === undefined) continue
      listener.reject(error)
      listener.onLost(error)
    }
  }

  end(): void {
    this.#isOver = true
    this.#stop()
    this.#giveUp()
    // A remaining reference to this object must not keep the source alive.
    this.#stop = nothing
    this.#giveUp = nothing
  }

  #begin(listener: Listener): Promise<CommittedState | undefined> {
    return new Promise(resolve => {
      let isBase = true
      this.#giveUp = () => resolve(undefined)
      const stop = this.#source.watch({
        next: committed => {
          if (!isBase) return committed === undefined ? this.#removed() : this.#receive(committed)
          isBase = false
          listener.after = committed?.seq ?? 0
          resolve(committed)
        },
        failed: error => this.#fail(error),
      })
      this.#stop = stop
      if (this.#isOver) stop()
    })
  }

  async #join(listener: Listener): Promise<CommittedState | undefined> {
    await this.#begun
    const committed = await this.#source.now(() => this.#listeners.has(listener))
    const after = committed?.seq ?? 0
    listener.after = after
    const { held } = listener
    listener.held = []
    for (const one of held) if (one.seq > after) this.#notify(listener, one)
    return committed
  }

  #receive(committed: CommittedState): void {
    for (const listener of [...this.#listeners]) {
      if (listener.after === undefined) listener.held.push(committed)
      else if (committed.seq > listener.after) this.#notify(listener, committed)
    }
  }

  /** Another actor may get the address, and counts its entries from the beginning. */
  #removed(): void {
    for (const listener of [...this.#listeners]) {
      if (listener.after !== undefined) listener.after = 0
      listener.onLost?.()
    }
  }

  #notify(listener: Listener, committed: CommittedState): void {
    if (this.#isOver || !this.#listeners.has(listener)) return
    const { logger } = this.#source
    const failed = (error: unknown) => logger.warn({ error: toErrorValue(error) }, 'a listener threw')
    try {
      const returned: unknown = listener.notify(committed)
      if (types.isPromise(returned)) returned.catch(failed)
    } catch (error) {
      failed(error)
    }
  }

  #remove(listener: Listener): void {
    if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return
    this.end()
    this.#onEmpty()
  }

  #fail(error: unknown): void {
    const listeners = [...this.#listeners]
    for (const { reject } of listeners) reject(error)
    if (this.#isOver) return
    this.end()
    this.#onEmpty()
    if (listeners.some(({ onLost }) => onLost === undefined)) this.#source.onFailed(error)
    this.failWaits(error instanceof PerdureError ? error : new UnavailableError(String(error)))
  }
}

export interface EventSubscriptionOptions {
  /** Opens a stream; `onOpen` is called once it is established. */
  events(opening: { readonly signal: AbortSignal; readonly onOpen: () => void }): AsyncIterable<ActorEvent>
  readonly outage: Outage
  listener(event: ActorEvent): void
  /** Delays commands to the actor until the stream is established, so that the events they cause are not missed. */
  hold(opening: Promise<void>): void
  onFailed(error: unknown): void
  readonly logger: HostLogger
}

/** Delivers events to one listener. Reopens the stream after a lost connection; events emitted in between are missed. */
export class EventSubscription {
  readonly #options: EventSubscriptionOptions
  readonly #ending = new AbortController()
  /** Called once the stream being opened is established or given up. */
  #opened = () => {}

  constructor(options: EventSubscriptionOptions) {
    this.#options = options
    this.#opening()
    this.#run().catch(error => {
      const wasEnded = this.#ending.signal.aborted
      this.end()
      if (!wasEnded) options.onFailed(error)
    })
  }

  end(): void {
    this.#ending.abort()
    this.#opened()
  }

  async #run(): Promise<void> {
    const { signal } = this.#ending
    const { events, outage } = this.#options
    const onOpen = () => {
      outage.answered()
      this.#opened()
    }
    for (;;) {
      let lost: unknown = streamEnded()
      try {
        for await (const event of events({ signal, onOpen })) this.#notify(event)
      } catch (error) {
        lost = error
      }
      if (signal.aborted) return
      this.#opening()
      await outage.waitOut(this.#translated(lost))
      if (signal.aborted) return
    }
  }

  /** When events were dropped because the listener was too slow, the stream is just opened again. */
  #translated(lost: unknown): unknown {
    if (!(lost instanceof PerdureError) || lost.code !== 'Overloaded') return lost
    this.#options.logger.warn(
      { error: toErrorValue(lost) },
      'events of an actor were dropped: they arrived faster than the listener read them',
    )
    return streamEnded()
  }

  #opening(): void {
    this.#opened()
    this.#options.hold(
      new Promise(resolve => {
        this.#opened = resolve
      }),
    )
  }

  #notify(event: ActorEvent): void {
    const { listener, logger } = this.#options
    const failed = (error: unknown) => logger.warn({ error: toErrorValue(error) }, 'a listener threw')
    try {
      const returned: unknown = listener(event)
      if (types.isPromise(returned)) returned.catch(failed)
    } catch (error) {
      failed(error)
    }
  }
}

interface Waiter {
  readonly since: number
  reject(error: unknown): void
}

/**
 * Delays reads of an actor, and commands to it, until subscriptions that began earlier are established. Otherwise a state could be missed,
 * since subscriptions and requests use different connections.
 */
export class SubscriptionBarrier {
  readonly #open = new Map<Address, Set<Promise<void>>>()
  readonly #waiters = new Map<Address, Set<Waiter>>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Delays later calls until `opening` has settled. */
  hold(address: Address, opening: Promise<unknown>): void {
    const held = this.#open.get(address) ?? new Set()
    this.#open.set(address, held)
    const done = () => {
      held.delete(over)
      if (held.size === 0 && this.#open.get(address) === held) this.#open.delete(address)
    }
    const over: Promise<void> = opening.then(done, done)
    held.add(over)
  }

  isHeld(address: Address): boolean {
    return this.#open.has(address)
  }

  /** Resolves once everything that began before this call is established. @throws what `failOverdue` is given */
  async passed(address: Address): Promise<void> {
    const held = this.#open.get(address)
    if (held === undefined) return
    const waiters = this.#waiters.get(address) ?? new Set()
    this.#waiters.set(address, waiters)
    const waiter: Waiter = { since: this.#clock.elapsed(), reject: nothing }
    waiters.add(waiter)
    try {
      await new Promise((resolve, reject) => {
        waiter.reject = reject
        void Promise.all(held).then(resolve)
      })
    } finally {
      waiters.delete(waiter)
      if (waiters.size === 0) this.#waiters.delete(address)
    }
  }

  /** Like `passed`, but waits for as long as it takes. */
  async established(address: Address): Promise<void> {
    await Promise.all(this.#open.get(address) ?? [])
  }

  /** Fails the calls that have waited that long, since the runtime is still away. */
  failOverdue(address: Address, waitMs: number, error: PerdureError): void {
    const now = this.#clock.elapsed()
    for (const { since, reject } of this.#waiters.get(address) ?? []) if (now - since >= waitMs) reject(error)
  }
}
