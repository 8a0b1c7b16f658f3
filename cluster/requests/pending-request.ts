/**
 * Requests that await one or more replies, and the encoding of several replies in one message. requests.ts sends requests
 * and matches replies to them.
 */
import { UnavailableError } from '#actors/errors/errors.ts'

/** Gets the replies to one request, in order, until it ends the feed. */
export interface FeedListener {
  next(reply: Uint8Array): void
  /**
   * Called when no more replies will come.
   * @param error an UnavailableError or a TooLargeError
   * @param hasNoResponder whether nobody serves the subject, so that nobody has received the request
   */
  lost(error: unknown, hasNoResponder: boolean): void
}

export interface Feed {
  /** Identifies the request for the responder. */
  readonly subject: string
  /** Ends the feed; `lost` is not called after it. */
  end(): void
}

const noop = () => {}

/** A request that waits for replies. Requests are frequent, so this is a class and not a set of closures. */
export class PendingRequest implements Feed {
  readonly what: string
  readonly token: string
  readonly subject: string
  /** Index in the list of open requests. It is used again, with another token. */
  readonly slot: number
  /** Parts received of a reply that is sent in several; undefined while there are none. */
  parts: Uint8Array[] | undefined
  bytes = 0
  /** The subject of the request, if it is known. */
  sentTo: string | undefined
  cancelTimer = noop
  readonly #listener: FeedListener
  readonly #onEnd: (request: PendingRequest) => void
  #isOver = false

  /** @param replyPrefix subject without the token. */
  constructor(
    what: string,
    {
      replyPrefix,
      token,
      slot,
    }: { readonly replyPrefix: string; readonly token: string; readonly slot: number },
    listener: FeedListener,
    onEnd: (request: PendingRequest) => void,
  ) {
    this.what = what
    this.token = token
    this.slot = slot
    this.subject = `${replyPrefix}.${token}`
    this.#listener = listener
    this.#onEnd = onEnd
  }

  take(reply: Uint8Array): void {
    this.#listener.next(reply)
  }

  lose(error: unknown, hasNoResponder = false): void {
    this.end()
    this.#listener.lost(error, hasNoResponder)
  }

  end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.cancelTimer()
    this.#onEnd(this)
  }
}

/** A wait for one reply. */
export class ExpectedReply implements FeedListener {
  /** @throws UnavailableError when nobody answers, the timeout expires, or the client is closed; TooLargeError */
  readonly reply: Promise<Uint8Array>
  /** Whether the reply came or the wait ended. */
  isOver = false
  /** Whether the wait ended because nobody serves the subject: then nobody has received the request. */
  hasNoResponder = false
  /** Set right after construction. */
  feed!: PendingRequest
  readonly #what: string
  readonly #reply = Promise.withResolvers<Uint8Array>()

  constructor(what: string) {
    this.#what = what
    this.reply = this.#reply.promise
    // After `cancel` nobody handles the rejection.
    this.reply.catch(() => {})
  }

  /** Where the reply must be sent. */
  get subject(): string {
    return this.feed.subject
  }

  next(body: Uint8Array): void {
    this.isOver = true
    this.feed.end()
    this.#reply.resolve(body)
  }

  lost(error: unknown, hasNoResponder: boolean): void {
    this.isOver = true
    this.hasNoResponder = hasNoResponder
    this.#reply.reject(error)
  }

  cancel(): void {
    // Usually the reply is there already; then the cost of creating an error is avoided.
    if (this.isOver) return
    this.isOver = true
    this.feed.end()
    this.#reply.reject(new UnavailableError(`the wait for ${this.#what} was cancelled`))
  }
}

/**
 * One of several small replies that are sent to a client in one message, in order. A message costs the servers and both ends
 * more than a small reply does.
 */
export interface GroupedReply {
  readonly token: string
  readonly body: Uint8Array
}

/** Length fields of the token and of the body. */
const LENGTH_BYTES = 1 + 4

export function replyBytes({ token, body }: GroupedReply): number {
  return LENGTH_BYTES + token.length + body.length
}

/**
 * Writes each reply as the token's length (1 byte), the token, the body's length (4 bytes) and the body. Tokens are
 * ASCII, and have at most 255 characters.
 */
export function packReplies(replies: readonly GroupedReply[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(replies.reduce((sum, reply) => sum + replyBytes(reply), 0))
  let at = 0
  for (const { token, body } of replies) {
    bytes[at++] = token.length
    at += bytes.write(token, at, 'latin1')
    at = bytes.writeUInt32LE(body.length, at)
    bytes.set(body, at)
    at += body.length
  }
  return bytes
}

/**
 * Calls `take` for each reply that `packReplies` wrote. The bodies are views of the given bytes. An incomplete reply at
 * the end is ignored.
 */
export function unpackReplies(given: Uint8Array, take: (token: string, body: Uint8Array) => void): void {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.length)
  for (let at = 0; at < bytes.length;) {
    const body = at + LENGTH_BYTES + bytes[at]!
    if (body > bytes.length) return
    const end = body + bytes.readUInt32LE(body - 4)
    if (end > bytes.length) return
    take(bytes.toString('latin1', at + 1, body - 4), bytes.subarray(body, end))
    at = end
  }
}
