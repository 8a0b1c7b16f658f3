/**
 * Follows an actor's states from a given entry: first from its history, then as they are committed. `changes` of handles, event streams
 * over HTTP and the feeds of a cluster all read through it.
 *
 * Invariant: states are delivered in order, each once; only those that the history no longer has are left out. A slow listener
 * continues from the history, so at most one state is buffered for it.
 */

import { LaterEntryError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import { onAbort, Wakeup } from '#actors/util/listeners.ts'
import { arrayOf, shortLived } from '#actors/util/short-lived.ts'
import { assertSameActor, type SeenState } from './same-actor.ts'
import type { ActorService, CommittedState, StateSource } from './service.ts'

interface Reader {
  /** If it returns a promise, the next state is not read until that resolves. */
  next(committed: CommittedState): Promise<void> | undefined
  /** The runtime has ended, the history could not be read, or the actor was removed and another has its address. */
  failed(error: unknown): void
}

/** Subscribes when it is created, and delivers from `start` until `stop`. */
export class StateFollower {
  readonly #address: Address
  readonly #service: StateSource
  readonly #listener: Reader
  readonly #stops: readonly (() => void)[]
  /** `seq` of the last state delivered, and of the newest entry known to exist. */
  #cursor = 0
  #newest = 0
  /** Where the listener would resume. The cursor also passes entries that yield no state. */
  #delivered = 0
  /** Whether an entry with `seq` 1 can only belong to a new actor at this address. */
  #isPastFirst = false
  /** The time of some entry of the followed actor. A first entry with a later time belongs to a new actor. */
  #seenAt: number | undefined
  /** The state after the cursor, if the subscription brought it. */
  #buffered: CommittedState | undefined
  #isIdle = false
  #isStopped = false

  constructor(address: Address, service: StateSource, listener: Reader) {
    this.#address = address
    this.#service = service
    this.#listener = listener
    const watch = service.watch(
      address,
      shortLived({
        next: committed => this.#receive(committed),
        lost: error => {
          if (error !== undefined) listener.failed(error)
          // Without an error, the actor was removed. If the listener has seen it, the next first entry is a new
          // actor's.
          else this.#isPastFirst ||= this.#delivered > 0
        },
      }),
    )
    this.#stops = arrayOf(watch.stop, service.onEnd(listener.failed))
  }

  /**
   * @param lastSeq the actor's last entry, if known: saves reading a history that has nothing new.
   * @param seenAt the time of any entry of the actor
   */
  start(afterSeq: number, lastSeq?: number, seenAt?: number): void {
    this.#seenAt = seenAt
    this.#cursor = afterSeq
    this.#delivered = afterSeq
    this.#newest = Math.max(this.#newest, lastSeq ?? 0)
    void this.#deliver(lastSeq === undefined)
  }

  stop(): void {
    if (this.#isStopped) return
    this.#isStopped = true
    for (const stop of this.#stops) stop()
  }

  #receive(committed: CommittedState): void {
    // A first entry arrives although the listener is past it. If that does not prove a new actor, the present state is
    // read to decide.
    if (committed.seq === 1 && this.#delivered > 0) {
      if (this.#isPastFirst || committed.at > (this.#seenAt ?? committed.at)) return this.#replaced()
      this.#checkReplaced().catch(error => this.#listener.failed(error))
    }
    this.#isPastFirst = true
    this.#newest = Math.max(this.#newest, committed.seq)
    if (committed.seq === this.#cursor + 1) this.#buffered = committed
    if (this.#isIdle) void this.#deliver(false)
  }

  /**
   * Checks whether a first entry belongs to a new actor. It may also be this actor's, arriving after the history showed
   * it.
   */
  async #checkReplaced(): Promise<void> {
    const known = this.#delivered
    const watch = this.#service.watch(this.#address, { next() {} })
    const now = await watch.now().finally(watch.stop)
    if (!this.#isStopped && (now?.seq ?? 0) < known) this.#replaced()
  }

  /**
   * Fails the listener because a new actor has the address. The error is the one that a reader gets when it resumes.
   */
  #replaced(): void {
    this.stop()
    this.#listener.failed(new LaterEntryError(this.#address, this.#delivered, 1))
  }

  /**
   * Delivers states up to the newest. It runs synchronously as long as it need not wait for the history or the
   * listener.
   */
  async #deliver(isHistoryFirst: boolean): Promise<void> {
    this.#isIdle = false
    try {
      if (isHistoryFirst) await this.#readHistory()
      while (!this.#isStopped && this.#cursor < this.#newest) {
        const committed = this.#buffered
        this.#buffered = undefined
        // The buffered state serves only if it is the next one. Any other gap is filled from the history.
        const pending = committed?.seq === this.#cursor + 1 ? this.#next(committed) : this.#readHistory()
        if (pending !== undefined) await pending
      }
      this.#isIdle = true
    } catch (error) {
      this.#listener.failed(error)
    }
  }

  async #readHistory(): Promise<void> {
    const known = this.#newest
    for await (const committed of this.#service.states(this.#address, this.#cursor)) {
      if (!this.#isStopped) await this.#next(committed)
      if (this.#isStopped) return
    }
    // Heartbeats and removed entries yield no state.
    this.#cursor = Math.max(this.#cursor, known)
  }

  #next(committed: CommittedState): Promise<void> | undefined {
    this.#cursor = committed.seq
    this.#delivered = committed.seq
    this.#seenAt ??= committed.at
    return this.#listener.next(committed)
  }
}

interface ChangesOptions {
  /** Absent: the state at the time of the call. */
  readonly afterSeq?: number
  readonly signal?: AbortSignal
}

/**
 * The states after `afterSeq`, until the signal aborts. Each is converted when it is requested.
 * @throws PerdureError once the runtime has ended; LaterEntryError for an entry that does not exist yet.
 */
export function changesOf<Item>(
  address: Address,
  service: ActorService,
  { afterSeq, signal }: ChangesOptions,
  convert: (committed: CommittedState) => Item,
): AsyncGenerator<Item> {
  // The starting point is the state at the call, even if the first item is requested later.
  // A reader from entry 0 has seen nothing yet, so it needs no state to compare.
  const seen = afterSeq === 0 ? undefined : service.getState(address)
  // A caller that never requests an item must not cause an unhandled rejection.
  seen?.catch(() => {})
  return read(address, service, seen, { afterSeq, signal }, convert)
}

async function* read<Item>(
  address: Address,
  service: ActorService,
  atCall: Promise<SeenState | undefined> | undefined,
  { afterSeq, signal }: ChangesOptions,
  convert: (committed: CommittedState) => Item,
): AsyncGenerator<Item> {
  // The follower hands over one state at a time in `next`, and waits until the loop below has yielded it.
  const arrived = new Wakeup()
  const consumed = new Wakeup()
  let next: CommittedState | undefined
  let failure: { readonly error: unknown } | undefined
  const follower = new StateFollower(address, service, {
    next: committed => {
      next = committed
      arrived.notify()
      return consumed.wait()
    },
    failed: error => {
      failure ??= { error }
      arrived.notify()
    },
  })
  const removeAbortListener = signal && onAbort(signal, arrived.notify)
  try {
    const seen = await atCall
    const lastSeq = seen?.seq ?? 0
    if (afterSeq !== undefined && afterSeq > lastSeq) throw new LaterEntryError(address, afterSeq, lastSeq)
    follower.start(afterSeq ?? lastSeq, undefined, seen?.at)
    // Another actor may have got the address between the call and the subscription.
    if (seen !== undefined && signal?.aborted !== true)
      await new Promise<void>((resolve, reject) => {
        const stopListening = signal && onAbort(signal, () => resolve())
        void assertSameActor(address, seen, atSeq => service.getState(address, atSeq))
          .then(resolve, reject)
          .finally(stopListening)
      })
    while (signal?.aborted !== true) {
      if (next !== undefined) {
        yield convert(next)
        next = undefined
        consumed.notify()
      } else if (failure !== undefined) throw failure.error
      else await arrived.wait()
    }
  } finally {
    removeAbortListener?.()
    follower.stop()
    // Lets a read of the history end.
    consumed.notify()
  }
}
