/**
 * The inbox of the embedded runtime: a bounded queue in memory for commands of this process. The sender gets its reply
 * after the commit.
 */
import { OverloadedError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Delivery, Inbox } from '../../../actors/ports/inbox.js'
import { Queue } from '../../util/queue.js'

export class MemoryInbox implements Inbox {
  readonly #queue = new Queue<Delivery>()
  readonly #max: number
  readonly #bytesMax: number
  #bytes = 0
  #refused = 0
  #listener: () => void = () => {}

  constructor(limits: Pick<Limits, 'inboxCommandsMax' | 'inboxBytesMax'>) {
    this.#max = limits.inboxCommandsMax
    this.#bytesMax = limits.inboxBytesMax
  }

  /** @throws OverloadedError when the queue is full by number or by bytes. */
  offer(delivery: Delivery): void {
    // A command is always accepted into an empty queue: its size is limited elsewhere.
    const isFull =
      this.#queue.size >= this.#max || (this.#queue.size > 0 && this.#bytes + delivery.bytes > this.#bytesMax)
    if (isFull) {
      this.#refused++
      throw new OverloadedError('the inbox', this.#queue.size, delivery.command.target)
    }
    this.#queue.push(delivery)
    this.#bytes += delivery.bytes
    this.#listener()
  }

  shift(): Delivery | undefined {
    const next = this.#queue.shift()
    if (next !== undefined) this.#bytes -= next.bytes
    return next
  }

  get size(): number {
    return this.#queue.size
  }

  /** How many commands were refused because the queue was full. */
  get refused(): number {
    return this.#refused
  }

  onArrival(listener: () => void): void {
    this.#listener = listener
  }
}
