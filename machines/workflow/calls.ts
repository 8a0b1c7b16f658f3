/**
 * The calls of a workflow: events whose senders wait for a reply. They are part of the workflow's state, so a caller reads
 * its reply from any committed state, and a repeated call is recognized after a crash and after `continueAsNew`.
 *
 * Bounded: a pending call is in the mailbox or in the recorded steps, and only the newest finished calls are kept.
 *
 * If a branch of a `race` or `all` is stopped while the run continues, the calls that this branch has received stay
 * open, and the rest of the code can still reply to them.
 */

import { encodedLength } from '#actors/codec/codec.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import { required } from '#actors/util/invariant.ts'
import { LongList } from './long-list.ts'

export interface StoredCall {
  /** The id of its command. */
  readonly id: string
  /** Hash of its event, to detect that the id is reused for another one. */
  readonly hash: string
  /**
   * - `unanswered`: the workflow received it, and has rejected it or restarted without a reply.
   * - `expired`: it got a reply or an error, which was removed to save space.
   */
  readonly status: 'pending' | 'replied' | 'unanswered' | 'expired'
  /** The reply; absent for a reply of `undefined`. */
  readonly value?: unknown
  /** Of a rejected call. Such a call is stored with the status `unanswered`. */
  readonly error?: ErrorValue
  /** The encoded size of the reply or error. */
  readonly bytes?: number
}

/**
 * How many finished calls are kept, and the maximum total size of their replies. The calls that the latest step has
 * finished are kept in addition.
 */
const FINISHED_MAX = 64
const REPLY_BYTES_MAX = 256 * 1024

export class Calls {
  /** Finished calls are in the order in which they finished. */
  readonly list = new LongList<string, StoredCall>(bytesOf)
  /** The ids of the finished calls, oldest first. */
  readonly #finished: string[] = []
  #newBytes = 0

  constructor(calls: readonly StoredCall[] = []) {
    for (const call of calls) this.add(call)
  }

  get all(): readonly StoredCall[] {
    return [...this.list.values()]
  }

  /** Whether the replies since `trim` are so large that further events should wait for the next step. */
  get isFull(): boolean {
    return this.#newBytes >= REPLY_BYTES_MAX
  }

  add(call: StoredCall): void {
    this.list.set(call.id, call)
    if (call.status !== 'pending') this.#finished.push(call.id)
  }

  /** @param value a copy that nothing else refers to */
  reply(id: string, value: unknown): void {
    const bytes = value === undefined ? 0 : encodedLength(value)
    this.#newBytes += bytes
    this.#finish(id, { status: 'replied', ...(value !== undefined && { value, bytes }) })
  }

  reject(id: string, error: ErrorValue): void {
    const bytes = encodedLength(error)
    this.#newBytes += bytes
    this.#finish(id, { status: 'unanswered', error, bytes })
  }

  /** For a restart: ends the pending calls, except those whose events are still in the mailbox. */
  abandonExcept(queued: ReadonlySet<string | undefined>): void {
    for (const { id, status } of this.all)
      if (status === 'pending' && !queued.has(id)) this.#finish(id, { status: 'unanswered' })
  }

  /** Removes what is above the limits, oldest first. Called before a step, so that its own replies reach a committed state. */
  trim(): void {
    this.#newBytes = 0
    if (this.#finished.length === 0) return
    // With at most `FINISHED_MAX` finished calls, the count is not positive, and `splice` removes nothing.
    for (const id of this.#finished.splice(0, this.#finished.length - FINISHED_MAX)) this.list.delete(id)
    // Going from the newest call to the oldest, a call keeps its reply if that still fits into `REPLY_BYTES_MAX`.
    let total = 0
    for (let index = this.#finished.length - 1; index >= 0; index--) {
      const {
        id,
        hash,
        bytes = 0,
      } = required(this.list.get(this.#finished[index]!), 'a finished call is kept')
      if (total + bytes > REPLY_BYTES_MAX) this.list.set(id, { id, hash, status: 'expired' })
      else total += bytes
    }
  }

  #finish(id: string, end: Omit<StoredCall, 'id' | 'hash'>): void {
    const { hash } = required(this.list.get(id), 'a call that finishes is pending')
    // Deleting the call first moves it to the end of the list.
    this.list.delete(id)
    this.add({ id, hash, ...end })
  }
}

/**
 * Returns the encoded size of a call. The call is nested as deeply as in a state, so this throws if the state could not
 * be encoded.
 */
function bytesOf(call: StoredCall): number {
  return encodedLength([[call]])
}
