/**
 * The calls of a workflow: events whose senders wait for a reply. They are part of the workflow's state, so a caller reads
 * its reply from any committed state, and a repeated call is recognized after a crash and after `continueAsNew`.
 *
 * Bounded: a pending call is in the mailbox or in the recorded steps, and only the newest finished calls are kept.
 */
import { encodedLength } from '../../actors/codec/codec.js'

export interface StoredCall {
  /** The id of its command. */
  readonly id: string
  /** Hash of its event, to detect that the id is reused for another one. */
  readonly hash: string
  /**
   * - `unanswered`: the workflow received it, and restarted without a reply.
   * - `expired`: it got a reply, which was removed to save space.
   */
  readonly status: 'pending' | 'replied' | 'unanswered' | 'expired'
  /** The reply and its encoded size; absent for a reply of `undefined`. */
  readonly value?: unknown
  readonly bytes?: number
}

/** Finished calls that are kept, and the total size of their replies. The state after a step also has all of that step. */
const FINISHED_MAX = 64
const REPLY_BYTES_MAX = 256 * 1024

export class Calls {
  /** Finished calls are in the order in which they finished. */
  readonly #calls: Map<string, StoredCall>
  #newBytes = 0

  constructor(calls: readonly StoredCall[] = []) {
    this.#calls = new Map(calls.map(call => [call.id, call]))
  }

  get all(): readonly StoredCall[] {
    return [...this.#calls.values()]
  }

  /** Whether the replies since `trim` are so large that further events should wait for the next step. */
  get isFull(): boolean {
    return this.#newBytes >= REPLY_BYTES_MAX
  }

  add(call: StoredCall): void {
    this.#calls.set(call.id, call)
  }

  /** @param value a copy that nothing else refers to */
  reply(id: string, value: unknown): void {
    const bytes = value === undefined ? 0 : encodedLength(value)
    this.#newBytes += bytes
    this.#finish(id, { status: 'replied', ...(value !== undefined && { value, bytes }) })
  }

  /** For a restart: ends the pending calls, except those whose events are still in the mailbox. */
  abandonExcept(queued: ReadonlySet<string | undefined>): void {
    for (const { id, status } of this.all)
      if (status === 'pending' && !queued.has(id)) this.#finish(id, { status: 'unanswered' })
  }

  /** Removes what is above the limits, oldest first. Called before a step, so that its own replies reach a committed state. */
  trim(): void {
    this.#newBytes = 0
    if (this.#calls.size === 0) return
    let [count, total] = [0, 0]
    for (const { id, hash, status, bytes = 0 } of this.all.toReversed()) {
      if (status === 'pending') continue
      if (++count > FINISHED_MAX) this.#calls.delete(id)
      else if (total + bytes > REPLY_BYTES_MAX) this.#calls.set(id, { id, hash, status: 'expired' })
      else total += bytes
    }
  }

  #finish(id: string, end: Omit<StoredCall, 'id' | 'hash'>): void {
    const { hash } = this.#calls.get(id)!
    this.#calls.delete(id)
    this.#calls.set(id, { id, hash, ...end })
  }
}
