/**
 * A request whose answer, or answers, are still to come, and the listener that gets them. Requests are sent and matched with
 * answers in requests.ts.
 */
import { UnavailableError } from '../../actors/errors/errors.js'

/** A wait for one answer. */
export interface Expected {
  /** Where the answer must be sent. */
  readonly subject: string
  /** @throws UnavailableError when nobody answers, the time is over, or the client is closed; TooLargeError */
  readonly answer: Promise<Uint8Array>
  /** Whether the answer came or the wait ended. */
  readonly isOver: boolean
  /** Whether the wait ended because nobody serves the subject: then nobody has received the request. */
  readonly hasNoResponder: boolean
  /** Ends the wait. */
  cancel(): void
}

/** Gets the answers to one request, in order, until it ends the feed. */
export interface FeedListener {
  next(answer: Uint8Array): void
  /** No more answers will come. @param error UnavailableError, TooLargeError. @param hasNoResponder nobody serves the subject, so nobody has received the request. */
  lost(error: unknown, hasNoResponder: boolean): void
}

export interface Feed {
  /** Identifies the request for the one who answers. */
  readonly subject: string
  /** Ends the feed; `lost` is not called after it. */
  end(): void
}

const nothing = () => {}

/** Requests are frequent, so what all have in common is in the class and not in closures. */
export class Question implements Feed {
  readonly what: string
  readonly token: string
  readonly subject: string
  /** Index in the list of open requests. It is used again, with another token. */
  readonly place: number
  /** Parts received of an answer that is sent in several; undefined while there are none. */
  parts: Uint8Array[] | undefined
  bytes = 0
  cancelAlarm = nothing
  readonly #listener: FeedListener
  readonly #onEnd: (question: Question) => void
  #isOver = false

  /** @param answers subject without the token. */
  constructor(
    what: string,
    { answers, token, place }: { readonly answers: string; readonly token: string; readonly place: number },
    listener: FeedListener,
    onEnd: (question: Question) => void,
  ) {
    this.what = what
    this.token = token
    this.place = place
    this.subject = `${answers}.${token}`
    this.#listener = listener
    this.#onEnd = onEnd
  }

  take(answer: Uint8Array): void {
    this.#listener.next(answer)
  }

  lose(error: unknown, hasNoResponder = false): void {
    this.end()
    this.#listener.lost(error, hasNoResponder)
  }

  end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.cancelAlarm()
    this.#onEnd(this)
  }
}

export class ExpectedReply implements Expected, FeedListener {
  readonly answer: Promise<Uint8Array>
  isOver = false
  hasNoResponder = false
  /** Set right after construction. */
  feed!: Question
  readonly #what: string
  #resolve: (answer: Uint8Array) => void = () => {}
  #reject: (error: unknown) => void = () => {}

  constructor(what: string) {
    this.#what = what
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    // After `cancel` nobody handles the rejection.
    this.answer.catch(() => {})
  }

  get subject(): string {
    return this.feed.subject
  }

  next(whole: Uint8Array): void {
    this.isOver = true
    this.feed.end()
    this.#resolve(whole)
  }

  lost(error: unknown, hasNoResponder: boolean): void {
    this.isOver = true
    this.hasNoResponder = hasNoResponder
    this.#reject(error)
  }

  cancel(): void {
    // Usually the answer is there already; then the cost of creating an error is avoided.
    if (this.isOver) return
    this.isOver = true
    this.feed.end()
    this.#reject(new UnavailableError(`the wait for ${this.#what} was cancelled`))
  }
}

// Several small answers to one client in one message, in order, each with the token of its request. A message costs the servers
// and both ends more than a small answer does.

export interface BatchedReply {
  readonly token: string
  readonly body: Uint8Array
}

/** Length fields of the token and of the body. */
const LENGTH_BYTES = 1 + 4

export function replyBytes({ token, body }: BatchedReply): number {
  return LENGTH_BYTES + token.length + body.length
}

/** Tokens are ASCII, at most 255 characters. */
export function packReplies(answers: readonly BatchedReply[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(answers.reduce((sum, answer) => sum + replyBytes(answer), 0))
  let at = 0
  for (const { token, body } of answers) {
    bytes[at++] = token.length
    at += bytes.write(token, at, 'latin1')
    at = bytes.writeUInt32LE(body.length, at)
    bytes.set(body, at)
    at += body.length
  }
  return bytes
}

/** Bodies are views of the given bytes. An incomplete one at the end is ignored. */
export function unpackReplies(given: Uint8Array, take: (token: string, body: Uint8Array) => void): void {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.length)
  for (let at = 0; at < bytes.length; ) {
    const body = at + LENGTH_BYTES + bytes[at]!
    if (body > bytes.length) return
    const end = body + bytes.readUInt32LE(body - 4)
    if (end > bytes.length) return
    take(bytes.toString('latin1', at + 1, body - 4), bytes.subarray(body, end))
    at = end
  }
}
