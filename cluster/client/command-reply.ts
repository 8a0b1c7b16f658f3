/**
 * Waits for the answer to one command, which may be sent several times.
 *
 * A wait ends with an answer; when the time is over that begins once a copy is stored; when a copy cannot be stored; when the
 * connection is lost; or when a new owner begins that finds this copy already processed: the former owner's answer has
 * arrived by then, or is lost.
 *
 * One object implements all the listeners, since there is one for each command in progress.
 */
import type { Clock } from '../../actors/ports/clock.js'
import type { TimerSortKey } from '../../actors/util/listener-list.js'
import type { Feed, FeedListener } from '../requests/pending-request.js'
import type { Requests } from '../requests/requests.js'
import type { StoreListener, Unstored } from './outgoing-commands.js'
import type { OwnershipListener, OwnershipNotices } from './owners.js'

export interface CommandReplyDeps {
  readonly requests: Requests
  readonly ownershipNotices: OwnershipNotices
  readonly clock: Clock
}

type Came = Uint8Array | undefined | Promise<Uint8Array | undefined>

const nothing = () => {}
const nothingMore: (why: Unstored) => Came = () => undefined

export class CommandReply implements FeedListener, StoreListener, OwnershipListener {
  readonly #deps: CommandReplyDeps
  readonly #what: string
  readonly #shard: number
  readonly #place: TimerSortKey<OwnershipListener>
  #feed: Feed | undefined
  #came: Uint8Array | undefined
  /** Sequence of the copy in the stream once it is stored; `#readTo`: how far the owners before the present one have read. */
  #sequence: number | undefined
  #readTo = 0
  #withinMs = 0
  #cancelAlarm = nothing
  #onFailed = nothingMore
  #resolve: ((came: Came) => void) | undefined

  /** @param what whose answer this is, for error messages. */
  constructor(deps: CommandReplyDeps, what: string, shard: number) {
    this.#deps = deps
    this.#what = what
    this.#shard = shard
    this.#place = deps.ownershipNotices.on(shard, this)
  }

  /** Where the answer to the next copy is to be sent. It stays the same until an answer came, so that none is missed. @throws OverloadedError */
  subject(): string {
    this.#sequence = undefined
    this.#feed ??= this.#deps.requests.listen(this.#what, this)
    return this.#feed.subject
  }

  /**
   * Resolves to undefined when no answer came within `ms` after a copy was stored, when it is lost, or after `end`.
   * @param onFailed decides how to continue when the copy could not be stored.
   */
  within(ms: number, onFailed: (why: Unstored) => Came = nothingMore): Promise<Uint8Array | undefined> {
    return new Promise(resolve => {
      this.#resolve = resolve
      this.#onFailed = onFailed
      this.#withinMs = ms
      if (this.#isOver) this.#settle()
      else if (this.#sequence !== undefined) this.#wait()
    })
  }

  stored(sequence: number): void {
    this.#sequence = sequence
    // Releases the message that was kept to be sent again.
    this.#onFailed = nothingMore
    if (this.#resolve === undefined) return
    if (this.#isOver) this.#settle()
    else this.#wait()
  }

  failed(why: Unstored): void {
    this.#cancelAlarm()
    const resolve = this.#resolve
    this.#resolve = undefined
    resolve?.(this.#onFailed(why))
  }

  begins(readTo: number): void {
    this.#readTo = readTo
    if (this.#isOver) this.#settle()
  }

  next(answer: Uint8Array): void {
    this.#came = answer
    this.#feed?.end()
    this.#feed = undefined
    this.#settle()
  }

  /** Whether the copy is in the stream is not known yet. */
  lost(): void {
    this.#feed = undefined
    if (this.#isOver) this.#settle()
  }

  /** The caller waits no longer. */
  end(): void {
    this.#deps.ownershipNotices.forget(this.#shard, this.#place)
    this.#feed?.end()
    this.#feed = undefined
    this.#settle()
  }

  get #isOver(): boolean {
    if (this.#came !== undefined || this.#sequence === undefined) return this.#came !== undefined
    return this.#feed === undefined || this.#sequence <= this.#readTo
  }

  #wait(): void {
    this.#cancelAlarm()
    this.#cancelAlarm = this.#deps.clock.after(this.#withinMs, () => this.#settle())
  }

  #settle(): void {
    this.#cancelAlarm()
    this.#cancelAlarm = nothing
    const resolve = this.#resolve
    if (resolve === undefined) return
    this.#resolve = undefined
    resolve(this.#came)
    this.#came = undefined
  }
}
