/**
 * Requests and replies over core NATS. A reply may be larger than a message: then it is sent in parts. A request may also have
 * several replies (a feed). A member is also a client of its own shards: those requests and replies stay in the process.
 *
 * Invariants: a reply is delivered complete or not at all; every request ends with a reply or a typed error in its time;
 * nothing is retried here, since only the caller knows whether that is safe.
 */

import { headers, type Msg, type NatsConnection } from '@nats-io/transport-node'
import { OverloadedError, TooLargeError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { shortLived } from '#actors/util/short-lived.ts'
import { messageOf } from '../connection/message-of.ts'
import { type Denial, DeniedError } from '../connection/permissions.ts'
import { publishIfOpen } from '../connection/publish-if-open.ts'
import { type LastingSubscription, subscriptionsOf } from '../connection/subscriptions.ts'
import {
  ExpectedReply,
  type Feed,
  type FeedListener,
  type GroupedReply,
  PendingRequest,
  packReplies,
  replyBytes,
  unpackReplies,
} from './pending-request.ts'

/** Status of a request that no subscriber received. */
const NO_RESPONDERS = 503

/** The last token of requests for a feed. A feed ends by itself after a few seconds, and holds up no other request. */
export const FEED_TOKEN = 'follow'

export interface RequestsDeps {
  readonly nc: NatsConnection
  /** Subject for this client's replies, without the token of each. */
  readonly replyPrefix: string
  /**
   * Whether requests are still sent while the server refuses the subscription for their replies. They then time out,
   * which suits a caller that can look their outcome up. By default they fail at once, with the cause.
   */
  readonly ignoresRefusal?: boolean
  readonly clock: Clock
  readonly limits: Limits
}

/** The sender of a request, for its handler. */
export interface Requester {
  /** Where to send the reply; identifies the request. Empty when none is expected. */
  readonly subject: string
  /** The subject of the request. */
  readonly sentTo: string
  /** Sends a reply of a feed, which continues. */
  reply(body: Uint8Array): void
}

/** Resolves with the reply, or with undefined to leave the request to another process. */
export type Handler = (
  lastToken: string,
  body: Uint8Array,
  requester: Requester,
) => Promise<Uint8Array | undefined>

/** Handles a request as its subscription would. */
type Receiver = (subject: string, body: Uint8Array, replyTo: string) => void

/** Serves a subject in this process. */
interface LocalServer {
  readonly subject: string
  readonly receive: Receiver
  isSole(): boolean
}

export class Requests {
  readonly #deps: RequestsDeps
  /**
   * The open requests, by the slot number in their tokens. This is an array because a `Map` that changes so often would
   * leave garbage that lives long (see actors/util/listeners.ts).
   */
  readonly #waiting: (PendingRequest | undefined)[] = []
  readonly #freeSlots: number[] = []
  readonly #subscription: LastingSubscription
  readonly #outgoing: OutgoingReplies
  /** The handlers of this process that its own requests may reach directly, by the subject that each serves. */
  readonly #local = new Map<string, LocalServer>()
  #token = 0
  /** The number of received requests that handlers are working on. Requests for a feed do not count. */
  #inProgress = 0
  /**
   * The slots of the open requests that do not count towards `remoteRequestsMax`: those of `feed` and `listenAlso`.
   * Their number is limited by whoever opens them.
   */
  readonly #feeds = new Set<number>()
  #isClosed = false

  constructor(deps: RequestsDeps) {
    this.#deps = deps
    const { nc, replyPrefix, clock } = deps
    this.#outgoing = new OutgoingReplies(nc, clock, {
      prefix: replyPrefix,
      take: reply => this.#takeOwn(reply),
    })
    this.#subscription = subscriptionsOf(nc).subscribe(`${replyPrefix}.*`, {
      isEssential: true,
      onMessage: message => this.#receive(message),
      onRefused: refusal => {
        if (!deps.ignoresRefusal) for (const waiting of [...this.#waiting]) waiting?.lose(refusal)
      },
    })
  }

  /**
   * Makes a subject for one reply, and waits for that reply. The caller sends the request itself.
   * @param what names who is asked, for error messages
   */
  expect(what: string, timeoutMs: number, sentTo?: string): ExpectedReply {
    const expected = this.#expectReply(what, timeoutMs)
    expected.feed.sentTo = sentTo
    return expected
  }

  /**
   * Makes a subject for several replies. The caller sends the request itself. The listener gets the replies until it
   * ends the feed.
   * @param what names who is asked, for error messages
   */
  listen(what: string, listener: FeedListener): Feed {
    return this.#wait(what, undefined, listener)
  }

  /** Like `listen`, for a request that is open already: it does not count twice towards the limit. */
  listenAlso(what: string, listener: FeedListener): Feed {
    const feed = this.#open(what, undefined, listener)
    this.#feeds.add(feed.slot)
    return feed
  }

  /**
   * Sends a request, and waits for one reply. `reply` is rejected if nobody serves the subject, or if no reply comes in
   * time.
   * @throws UnavailableError when the request cannot be sent.
   */
  ask(subject: string, what: string, body: Uint8Array, timeoutMs: number): ExpectedReply {
    const expected = this.#expectReply(what, timeoutMs)
    this.#ask(subject, body, expected.feed)
    return expected
  }

  #expectReply(what: string, timeoutMs: number): ExpectedReply {
    const expected = new ExpectedReply(what)
    expected.feed = this.#wait(what, timeoutMs, expected)
    return expected
  }

  /**
   * Sends a request and gets every reply until `end`.
   * @param timeoutMs for all replies together; the other side ends the feed earlier.
   * @throws UnavailableError when the request cannot be sent.
   */
  feed(subject: string, what: string, body: Uint8Array, timeoutMs: number, listener: FeedListener): Feed {
    const feed = this.#open(what, timeoutMs, listener)
    this.#feeds.add(feed.slot)
    this.#ask(subject, body, feed)
    return feed
  }

  #ask(subject: string, body: Uint8Array, feed: PendingRequest): void {
    feed.sentTo = subject
    try {
      this.publish(subject, body, feed.subject)
    } catch (error) {
      feed.end()
      const bytesMax = this.#bytesMax
      if (body.length > bytesMax) throw new TooLargeError(feed.what, 'the request', body.length, bytesMax)
      throw lost(feed.what, error)
    }
  }

  /** Sends a request without waiting for a reply. @throws what publishing throws */
  publish(subject: string, body: Uint8Array, reply?: string): void {
    const local = this.#local.size === 0 ? undefined : this.#localFor(subject)
    const { nc } = this.#deps
    const options = reply === undefined ? undefined : { reply }
    // A request skips the NATS servers only if this process alone serves its subject. One that is too large for a
    // message never does, so that it fails wherever its handler runs.
    if (local?.isSole() !== true || body.length > this.#bytesMax) return nc.publish(subject, body, options)
    // The request is handled later, since the caller may be in the middle of a turn of the shard that it asks.
    this.#deps.clock.soon(() => {
      // If this process has stopped serving the subject meanwhile, the request goes through NATS after all.
      if (this.#local.get(local.subject) === local) local.receive(subject, body, reply ?? '')
      else if (!nc.isClosed() && !nc.isDraining()) nc.publish(subject, body, options)
    })
  }

  /** Finds the server in this process for a subject. Such a server's subject has one or two wildcards at its end. */
  #localFor(subject: string) {
    const parent = subject.slice(0, subject.lastIndexOf('.'))
    return (
      this.#local.get(`${parent}.*`) ?? this.#local.get(`${parent.slice(0, parent.lastIndexOf('.'))}.*.*`)
    )
  }

  get #bytesMax(): number {
    return this.#deps.nc.info?.max_payload ?? Number.POSITIVE_INFINITY
  }

  /** Like `#open`, but refuses the request if `remoteRequestsMax` requests are open already. */
  #wait(what: string, timeoutMs: number | undefined, listener: FeedListener): PendingRequest {
    const pending = this.#waiting.length - this.#freeSlots.length - this.#feeds.size
    if (pending >= this.#deps.limits.remoteRequestsMax)
      throw new OverloadedError('the open requests of this client', pending)
    return this.#open(what, timeoutMs, listener)
  }

  #open(what: string, timeoutMs: number | undefined, listener: FeedListener): PendingRequest {
    if (this.#isClosed) throw closed()
    const { refusal } = this.#subscription
    if (refusal !== undefined && !this.#deps.ignoresRefusal) throw refusal
    const { replyPrefix, clock } = this.#deps
    const slot = this.#freeSlots.pop() ?? this.#waiting.length
    // A token looks like `+12-3f`: the slot, and then a counter. Slots are reused, so the counter keeps a late reply
    // from reaching the next request in that slot.
    const token = `${GROUP_TOKEN}${slot}-${(++this.#token).toString(36)}`
    const waiting = new PendingRequest(what, { replyPrefix, token, slot }, listener, this.#ended)
    if (timeoutMs !== undefined)
      waiting.cancelTimer = clock.after(timeoutMs, () =>
        waiting.lose(new UnavailableError(`${what} did not respond within ${Math.round(timeoutMs)} ms`)),
      )
    this.#waiting[slot] = waiting
    return waiting
  }

  readonly #ended = ({ slot }: PendingRequest) => {
    this.#waiting[slot] = undefined
    this.#freeSlots.push(slot)
    if (this.#feeds.size > 0) this.#feeds.delete(slot)
  }

  /**
   * Handles requests on a subject whose last token is passed to the handler. Returns a function that ends it. The handler must not
   * throw.
   * @param isSole whether no other process may serve the subject now. Then this object's own requests skip the servers.
   */
  serve(subject: string, handler: Handler, isSole?: () => boolean): () => void {
    const { nc, limits } = this.#deps
    const receive: Receiver = (sentTo, request, to) => {
      const lastToken = sentTo.slice(sentTo.lastIndexOf('.') + 1)
      const weight = lastToken === FEED_TOKEN ? 0 : 1
      // An ignored request is repeated by its sender after a timeout.
      if (this.#inProgress + weight > limits.remoteRequestsMax) return
      this.#inProgress += weight
      const reply = (body: Uint8Array | undefined) => {
        if (to !== '' && body !== undefined) this.sendReply(to, body)
      }
      void handler(lastToken, request, shortLived({ subject: to, sentTo, reply }))
        .then(reply)
        .finally(() => {
          this.#inProgress -= weight
        })
    }
    const subscription = subscriptionsOf(nc).subscribe(subject, {
      // Only the subjects of a shard have a sole server.
      isEssential: isSole !== undefined,
      onMessage: message => receive(message.subject, message.data, message.reply ?? ''),
    })
    if (isSole !== undefined) this.#local.set(subject, { subject, receive, isSole })
    return () => {
      subscription.unsubscribe()
      if (this.#local.get(subject)?.receive === receive) this.#local.delete(subject)
    }
  }

  /** Sends a reply, in parts if necessary. Without effect when the client is gone. */
  sendReply(subject: string, body: Uint8Array): void {
    this.#outgoing.send(subject, body)
  }

  /** Fails all open requests because the connection was lost, and their replies may be with it. Callers may ask again. */
  lose(): void {
    for (const waiting of [...this.#waiting])
      waiting?.lose(new UnavailableError('the connection to NATS was lost before the reply arrived'))
  }

  /** Fails the requests that could not be sent without that permission. */
  deny(denial: Denial): void {
    for (const waiting of [...this.#waiting])
      if (waiting?.sentTo === denial.subject) waiting?.lose(new DeniedError(denial))
  }

  /** Fails all open requests, and later ones. */
  close(): void {
    this.#isClosed = true
    this.#subscription.unsubscribe()
    for (const waiting of [...this.#waiting]) waiting?.lose(closed())
  }

  #receive(message: Msg): void {
    const { subject, data } = message
    const token = subject.slice(subject.lastIndexOf('.') + 1)
    if (token === GROUP_TOKEN)
      return unpackReplies(data, (replyToken, body) => this.#waitingFor(replyToken)?.take(body))
    const waiting = this.#waitingFor(token)
    if (waiting !== undefined) this.#take(waiting, message)
  }

  #takeOwn({ token, body }: GroupedReply): void {
    const { remoteReplyBytesMax: bytesMax } = this.#deps.limits
    const waiting = this.#waitingFor(token)
    if (body.length > bytesMax) waiting?.lose(new TooLargeError('', 'the reply', body.length, bytesMax))
    else waiting?.take(body)
  }

  /** Undefined when nobody waits for it any more. */
  #waitingFor(token: string): PendingRequest | undefined {
    const waiting = this.#waiting[Number.parseInt(token.slice(GROUP_TOKEN.length), 10)]
    return waiting?.token === token ? waiting : undefined
  }

  /**
   * Handles a message for an open request. It is a whole reply, the server's notice that nobody serves the subject, or
   * one part of a large reply. The parts are collected until the reply is complete.
   */
  #take(waiting: PendingRequest, { headers: head, data }: Msg): void {
    if (head === undefined) return waiting.take(data)
    if (head.code === NO_RESPONDERS)
      return waiting.lose(new UnavailableError(`${waiting.what}: no responders`), true)
    const count = Number(head.get(PARTS) || 1)
    if (count === 1) return waiting.take(data)
    const part = Number(head.get(PART))
    // If the sender died half-way, another may send the same reply from its beginning.
    if (part === 0 || waiting.parts === undefined) {
      waiting.parts = []
      waiting.bytes = 0
    }
    const { parts } = waiting
    // Parts arrive in order. If one is missing the connection was lost, and the rest will not come.
    if (part !== parts.length) return
    parts.push(data)
    waiting.bytes += data.length
    const { remoteReplyBytesMax } = this.#deps.limits
    if (waiting.bytes > remoteReplyBytesMax)
      return waiting.lose(new TooLargeError('', 'the reply', waiting.bytes, remoteReplyBytesMax))
    if (parts.length < count) return
    waiting.parts = undefined
    waiting.take(Buffer.concat(parts))
  }
}

/** The error for a request of a closed client. It is not retryable. */
function closed(): UnavailableError {
  return new UnavailableError('this client was closed', undefined, false)
}

/** The error for a request that could not be sent. */
function lost(what: string, error: unknown): UnavailableError {
  return new UnavailableError(`cannot send a request to ${what}: ${messageOf(error)}`)
}

const PART = 'Perdure-Part'
const PARTS = 'Perdure-Parts'
/**
 * The first character of the tokens of clients that can read grouped replies. On its own, it is the token to which a
 * group is sent.
 */
const GROUP_TOKEN = '+'
/** Bytes of a message that are left for its headers. */
const HEADROOM_BYTES = 4_096
/** Larger replies gain nothing from being sent together. */
const SMALL_BYTES_MAX = 16 * 1024

/** Takes the replies that a process sends to itself. */
interface OwnReplies {
  readonly prefix: string
  take(reply: GroupedReply): void
}

interface ReplyGroup {
  readonly replies: GroupedReply[]
  bytes: number
}

/**
 * Sends replies. Small replies to one client in one turn are grouped into one message, in order. Large ones are sent
 * separately, in parts if necessary, and never overtake earlier ones.
 *
 * Only Perdure's own clients, recognized by their tokens, can read groups; others get each reply separately.
 */
class OutgoingReplies {
  readonly #nc: NatsConnection
  readonly #clock: Clock
  /** The replies that wait for the end of the turn, by their client's subject without the token. */
  readonly #groups = new Map<string, ReplyGroup>()
  readonly #own: OwnReplies
  #toOwn: GroupedReply[] = []
  #isDue = false

  constructor(nc: NatsConnection, clock: Clock, own: OwnReplies) {
    this.#own = own
    this.#nc = nc
    this.#clock = clock
  }

  get #partBytes(): number {
    return (this.#nc.info?.max_payload ?? 1024 * 1024) - HEADROOM_BYTES
  }

  /** Sends a reply, or adds it to its client's group. If the client is gone, nothing happens. */
  send(subject: string, body: Uint8Array): void {
    if (this.#nc.isClosed()) return
    const dot = subject.lastIndexOf('.')
    // A token without the mark belongs to a client that cannot read groups.
    if (subject[dot + 1] !== GROUP_TOKEN) return this.#sendAlone(subject, body)
    const to = subject.slice(0, dot)
    // A reply to this process itself does not go through NATS.
    if (to === this.#own.prefix) {
      this.#toOwn.push({ token: subject.slice(dot + 1), body })
      return this.#flushSoon()
    }
    if (body.length > SMALL_BYTES_MAX) {
      this.#flush(to)
      return this.#sendAlone(subject, body)
    }
    this.#gather(to, { token: subject.slice(dot + 1), body })
  }

  #gather(to: string, reply: GroupedReply): void {
    const bytes = replyBytes(reply)
    let group = this.#groups.get(to)
    if (group !== undefined && group.bytes + bytes > this.#partBytes) {
      this.#flush(to)
      group = undefined
    }
    if (group === undefined) {
      group = { replies: [], bytes: 0 }
      this.#groups.set(to, group)
    }
    group.replies.push(reply)
    group.bytes += bytes
    this.#flushSoon()
  }

  #flushSoon(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#clock.soon(() => {
      this.#isDue = false
      for (const client of [...this.#groups.keys()]) this.#flush(client)
      const own = this.#toOwn
      this.#toOwn = []
      for (const reply of own) this.#own.take(reply)
    })
  }

  #flush(to: string): void {
    const group = this.#groups.get(to)
    this.#groups.delete(to)
    if (group === undefined) return
    const [only] = group.replies
    if (only !== undefined && group.replies.length === 1)
      publishIfOpen(this.#nc, `${to}.${only.token}`, only.body)
    else publishIfOpen(this.#nc, `${to}.${GROUP_TOKEN}`, packReplies(group.replies))
  }

  #sendAlone(subject: string, body: Uint8Array): void {
    if (body.length <= this.#partBytes) return publishIfOpen(this.#nc, subject, body)
    const parts = Math.ceil(body.length / this.#partBytes)
    for (let part = 0; part < parts; part++) {
      const head = headers()
      head.set(PART, String(part))
      head.set(PARTS, String(parts))
      publishIfOpen(this.#nc, subject, body.subarray(part * this.#partBytes, (part + 1) * this.#partBytes), {
        headers: head,
      })
    }
  }
}
