/**
 * Delivers the states of an actor in another process to all its listeners in this one, over a single subscription.
 *
 * Invariants: each listener gets every state after the one that was present when it was added, in order, once; until that state is known,
 * later ones are held back.
 */
import { types } from 'node:util'
import { toErrorValue } from '../../../actors/codec.js'
import type { HostLogger } from '../../observe/observer.js'
import type { SeenActor, Watch } from '../service.js'

export interface WatchListener {
  /** First the present state, undefined if the actor does not exist; then each state after it, or undefined if it was removed. */
  next(seen: SeenActor | undefined): void
  failed(error: unknown): void
}

export interface SubscriptionSource {
  /** The present state, undefined if the actor does not exist. */
  now(): Promise<SeenActor | undefined>
  /** The present state and each one after it, over restarts of the runtime, until the returned function is called. */
  watch(listener: WatchListener): () => void
  /** Called with the reason when the subscription has to be given up. */
  onFailed(error: unknown): void
  readonly logger: HostLogger
}

interface Listener {
  readonly notify: (seen: SeenActor) => void
  readonly onRemoved: (() => void) | undefined
  /** The listener gets states after this entry; undefined while that is not known. */
  after: number | undefined
  /** States held back until then, in order. */
  held: SeenActor[]
}

const nothing = () => {}

export class SharedSubscription {
  readonly #source: SubscriptionSource
  readonly #onEmpty: () => void
  readonly #listeners = new Set<Listener>()
  #stop = nothing
  /** Resolves the first listener's wait for the present state, which will not come any more. */
  #giveUp = nothing
  #isOver = false

  /** @param onEmpty called when the last listener is gone. */
  constructor(source: SubscriptionSource, onEmpty: () => void) {
    this.#source = source
    this.#onEmpty = onEmpty
  }

  /** The listener gets every state after the one that `now` resolves to. */
  add(notify: (seen: SeenActor) => void, onRemoved?: () => void): Watch {
    const listener: Listener = { notify, onRemoved, after: undefined, held: [] }
    const isFirst = this.#listeners.size === 0
    this.#listeners.add(listener)
    const now = isFirst ? this.#begin(listener) : this.#join(listener)
    now.catch(error => this.#fail(error))
    return { stop: () => this.#remove(listener), now }
  }

  end(): void {
    this.#isOver = true
    this.#stop()
    this.#giveUp()
    // A remaining reference to this object must not keep the source alive.
    this.#stop = nothing
    this.#giveUp = nothing
  }

  #begin(listener: Listener): Promise<SeenActor | undefined> {
    return new Promise((resolve, reject) => {
      let isBase = true
      this.#giveUp = () => resolve(undefined)
      const stop = this.#source.watch({
        next: seen => {
          if (!isBase) return seen === undefined ? this.#removed() : this.#receive(seen)
          isBase = false
          listener.after = seen?.seq ?? 0
          resolve(seen)
        },
        failed: error => {
          reject(error)
          this.#fail(error)
        },
      })
      this.#stop = stop
      if (this.#isOver) stop()
    })
  }

  async #join(listener: Listener): Promise<SeenActor | undefined> {
    const seen = await this.#source.now()
    const after = seen?.seq ?? 0
    listener.after = after
    const { held } = listener
    listener.held = []
    for (const one of held) if (one.seq > after) this.#notify(listener, one)
    return seen
  }

  #receive(seen: SeenActor): void {
    for (const listener of [...this.#listeners]) {
      if (listener.after === undefined) listener.held.push(seen)
      else if (seen.seq > listener.after) this.#notify(listener, seen)
    }
  }

  /** Another actor may get the address, and counts its entries from the beginning. */
  #removed(): void {
    for (const listener of [...this.#listeners]) {
      if (listener.after !== undefined) listener.after = 0
      listener.onRemoved?.()
    }
  }

  #notify(listener: Listener, seen: SeenActor): void {
    if (this.#isOver || !this.#listeners.has(listener)) return
    const { logger } = this.#source
    const failed = (error: unknown) => logger.warn({ error: toErrorValue(error) }, 'a listener threw')
    try {
      const returned: unknown = listener.notify(seen)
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
    if (this.#isOver) return
    this.end()
    this.#onEmpty()
    this.#source.onFailed(error)
  }
}
