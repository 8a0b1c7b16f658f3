/**
 * Waits for the reply to one command, of which the client may send several copies (cluster-client.ts).
 *
 * The wait for a copy ends in one of these ways:
 * - A reply arrives.
 * - The timeout expires, which begins once the copy is stored.
 * - The copy cannot be stored, or the connection is lost.
 * - A new owner of the shard announces that the copy was read before it took over. The previous owner's reply has
 *   arrived by then, or is lost.
 *
 * The first copy has a reply subject of its own, since only its reply says whether the id was used before. There is one
 * `CommandReply` for each command in progress, so it implements all the listeners itself, and needs no closures.
 */
import type { Clock } from '#actors/ports/clock.ts'
import type { Slot } from '#actors/util/listeners.ts'
import type { Feed, FeedListener } from '../requests/pending-request.ts'
import type { Requests } from '../requests/requests.ts'
import type { StoreFailure, StoreListener } from './outgoing-commands.ts'
import type { OwnershipListener, OwnershipNotices } from './owners.ts'

export interface CommandReplyDeps {
  readonly requests: Requests
  readonly ownershipNotices: OwnershipNotices
  readonly clock: Clock
}

/** A command's place in the order of the commands that its client sends to the same actor. */
export interface CommandPlace {
  /** Whether an earlier command to that actor may not be stored yet. */
  readonly follows: boolean
  /** Called once the stream has the command, so that no later command can overtake it. */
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
  /**
   * Receives the replies on the current copy's reply subject. It is undefined once a reply has come, or none can come.
   */
  #feed: Feed | undefined
  /** The feed of the first copy, once `#feed` has become that of the later copies. */
  #firstFeed: Feed | undefined
  #copies = 0
  /** Whether the last reply was to the first copy. */
  isOfFirstCopy = false
  /** A reply that has arrived, until `within` has returned it. */
  #received: Uint8Array | undefined
  /** The sequence of the current copy in the stream, once it is stored. */
  #sequence: number | undefined
  /** The sequence up to which the shard's earlier owners have read the stream. */
  #readTo = 0
  #withinMs = 0
  #cancelTimer = noop
  #onFailed = noRetry
  /** Resolves the current call of `within`. It is undefined between such calls. */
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

  /**
   * Returns the subject for the reply to the next copy. Earlier subjects stay open until a reply has come, so that no
   * reply is missed.
   * @throws OverloadedError
   */
  subject(): string {
    this.#sequence = undefined
    this.#feed = ++this.#copies === 1 ? this.#deps.requests.listen(this.#what, this) : this.#laterFeed()
    return this.#feed.subject
  }

  /** Returns the feed for a copy after the first. Those copies share one feed for as long as it stays open. */
  #laterFeed(): Feed {
    const { requests } = this.#deps
    const listener = { next: (reply: Uint8Array) => this.#take(reply, false), lost: () => this.lost() }
    // The earlier feeds have ended, after a lost connection or a reply that asks for a retry.
    if (this.#feed === undefined) return requests.listen(this.#what, listener)
    if (this.#copies > 2) return this.#feed
    // This is the second copy, and the first may still be answered. Both feeds count as one open request.
    this.#firstFeed = this.#feed
    return requests.listenAlso(this.#what, listener)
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

  /** Called when the stream has stored the current copy. The timeout for the reply begins now. */
  stored(sequence: number): void {
    this.#sequence = sequence
    this.#place?.stored()
    // Releases the message that was kept to be sent again.
    this.#onFailed = noRetry
    if (this.#resolve === undefined) return
    if (this.#isOver) this.#finish()
    else this.#wait()
  }

  /** Called when the current copy could not be stored. The `onFailed` of `within` then supplies that call's result. */
  failed(why: StoreFailure): void {
    this.#cancelTimer()
    const resolve = this.#resolve
    this.#resolve = undefined
    resolve?.(this.#onFailed(why))
  }

  /** Called when the shard has a new owner, which reads the stream after `readTo`. */
  begins(readTo: number): void {
    this.#readTo = readTo
    if (this.#isOver) this.#finish()
  }

  /** Called with the reply to the first copy, on whose feed this object is itself the listener. */
  next(reply: Uint8Array): void {
    this.#take(reply, true)
  }

  #take(reply: Uint8Array, isOfFirstCopy: boolean): void {
    this.#received = reply
    this.isOfFirstCopy = isOfFirstCopy
    this.#endFeeds()
    this.#finish()
  }

  /**
   * Called when no reply can arrive any more. If it is not known yet whether the copy was stored, the wait goes on
   * until that is known.
   */
  lost(): void {
    this.#endFeeds()
    if (this.#isOver) this.#finish()
  }

  /** The caller waits no longer. */
  end(): void {
    this.#deps.ownershipNotices.forget(this.#shard, this.#slot)
    this.#endFeeds()
    this.#finish()
  }

  #endFeeds(): void {
    this.#feed?.end()
    this.#firstFeed?.end()
    this.#feed = undefined
    this.#firstFeed = undefined
  }

  /** Whether there is nothing to wait for: a reply has come, or the copy is stored and its reply is lost. */
  get #isOver(): boolean {
    // Until the copy is stored, only a reply ends the wait. After that, the reply is lost if its feed has ended, or if
    // a previous owner has read the copy.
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
