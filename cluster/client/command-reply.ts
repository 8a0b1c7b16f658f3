/**
 * Waits for the reply to one command, which may be sent several times.
 *
 * A wait ends with a reply; when the timeout expires that begins once a copy is stored; when a copy cannot be stored; when the
 * connection is lost; or when a new owner begins that finds this copy already processed: the previous owner's reply has
 * arrived by then, or is lost.
 *
 * One object implements all the listeners, since there is one for each command in progress.
 */
import type { Clock } from '../../actors/ports/clock.js'
import type { Slot } from '../../actors/util/listeners.js'
import type { Feed, FeedListener } from '../requests/pending-request.js'
import type { Requests } from '../requests/requests.js'
import type { StoreFailure, StoreListener } from './outgoing-commands.js'
import type { OwnershipListener, OwnershipNotices } from './owners.js'

export interface CommandReplyDeps {
  readonly requests: Requests
  readonly ownershipNotices: OwnershipNotices
  readonly clock: Clock
}

/** A command's place among those of its client to its actor. */
export interface CommandPlace {
  /** Whether an earlier one may not be stored yet. */
  readonly follows: boolean
  /** The stream has the command, so no later one can overtake it. */
  stored(): void
}

type Received = Uint8Array | undefined | Promise<Uint8Array | undefined>

const noop = () => {}
const noRetry: (why: StoreFailure) => Received = () => undefined

export class CommandReply implements FeedListener, StoreListener, OwnershipListener {
  readonly #deps: CommandReplyDeps
  readonly #what: string
  readonly #shard: number
  readonly #place: CommandPlace | undefined
  readonly #slot: Slot<OwnershipListener>
  #feed: Feed | undefined
  #received: Uint8Array | undefined
  /** Sequence of the copy in the stream once it is stored; `#readTo`: how far the owners before the current one have read. */
  #sequence: number | undefined
  #readTo = 0
  #withinMs = 0
  #cancelTimer = noop
  #onFailed = noRetry
  #resolve: ((received: Received) => void) | undefined

  /** @param what whose reply this is, for error messages. */
  constructor(deps: CommandReplyDeps, what: string, shard: number, place?: CommandPlace) {
    this.#deps = deps
    this.#place = place
    this.#what = what
    this.#shard = shard
    this.#slot = deps.ownershipNotices.on(shard, this)
  }

  get follows(): boolean {
    return this.#place?.follows === true
  }

  /** Where the reply to the next copy is to be sent. It stays the same until a reply came, so that none is missed. @throws OverloadedError */
  subject(): string {
    this.#sequence = undefined
    this.#feed ??= this.#deps.requests.listen(this.#what, this)
    return this.#feed.subject
  }

  /**
   * Resolves to undefined when no reply came within `ms` after a copy was stored, when it is lost, or after `end`.
   * @param onFailed decides how to continue when the copy could not be stored.
   */
  within(ms: number, onFailed: (why: StoreFailure) => Received = noRetry): Promise<Uint8Array | undefined> {
    return new Promise(resolve => {
      this.#resolve = resolve
      this.#onFailed = onFailed
      this.#withinMs = ms
      if (this.#isOver) this.#finish()
      else if (this.#sequence !== undefined) this.#wait()
    })
  }

  stored(sequence: number): void {
    this.#sequence = sequence
    this.#place?.stored()
    // Releases the message that was kept to be sent again.
    this.#onFailed = noRetry
    if (this.#resolve === undefined) return
    if (this.#isOver) this.#finish()
    else this.#wait()
  }

  failed(why: StoreFailure): void {
    this.#cancelTimer()
    const resolve = this.#resolve
    this.#resolve = undefined
    resolve?.(this.#onFailed(why))
  }

  begins(readTo: number): void {
    this.#readTo = readTo
    if (this.#isOver) this.#finish()
  }

  next(reply: Uint8Array): void {
    this.#received = reply
    this.#feed?.end()
    this.#feed = undefined
    this.#finish()
  }

  /** Whether the copy is in the stream is not known yet. */
  lost(): void {
    this.#feed = undefined
    if (this.#isOver) this.#finish()
  }

  /** The caller waits no longer. */
  end(): void {
    this.#deps.ownershipNotices.forget(this.#shard, this.#slot)
    this.#feed?.end()
    this.#feed = undefined
    this.#finish()
  }

  get #isOver(): boolean {
    if (this.#received !== undefined || this.#sequence === undefined) return this.#received !== undefined
    return this.#feed === undefined || this.#sequence <= this.#readTo
  }

  #wait(): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#deps.clock.after(this.#withinMs, () => this.#finish())
  }

  #finish(): void {
    this.#cancelTimer()
    this.#cancelTimer = noop
    const resolve = this.#resolve
    if (resolve === undefined) return
    this.#resolve = undefined
    resolve(this.#received)
    this.#received = undefined
  }
}
