/**
 * Limits how many commands of this client to one actor are unanswered, and keeps their order.
 *
 * An actor recognizes a repeated command only by its last `recentCommandsMax` ids. So at most half as many are unanswered, and while one has
 * to be repeated because its answer was lost, no newer one is sent. That way fewer commands than the actor remembers lie between a command
 * and its repetition.
 */

import { OverloadedError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'

interface ActorQueue {
  readonly address: Address
  unanswered: number
  inDoubt: number
  readonly waiting: Array<() => void>
}

/** The place that one command occupies until it is answered. */
export class Slot {
  /** Whether no other command to the actor was unanswered when this one was sent. */
  readonly isAlone: boolean
  readonly #queue: ActorQueue
  readonly #onLeave: (queue: ActorQueue) => void
  #isInDoubt = false

  constructor(queue: ActorQueue, onLeave: (queue: ActorQueue) => void) {
    this.#queue = queue
    this.#onLeave = onLeave
    this.isAlone = queue.unanswered === 0
    queue.unanswered++
  }

  /** The answer was lost, so the command will be sent again. */
  doubt(): void {
    if (!this.#isInDoubt) this.#queue.inDoubt++
    this.#isInDoubt = true
  }

  leave(): void {
    this.#queue.unanswered--
    if (this.#isInDoubt) this.#queue.inDoubt--
    this.#onLeave(this.#queue)
  }
}

export class PerActorLimiter {
  readonly #unansweredMax: number
  readonly #waitingMax: number
  readonly #queues = new Map<Address, ActorQueue>()
  #waiting = 0

  constructor({ recentCommandsMax, remoteRequestsMax }: Limits) {
    this.#unansweredMax = Math.max(1, Math.floor(recentCommandsMax / 2))
    this.#waitingMax = remoteRequestsMax
  }

  /**
   * Gives the next command its place, in the order of the calls; synchronous when one is free. Rejects with OverloadedError when
   * `remoteRequestsMax` commands wait, to whichever actors.
   */
  enter(address: Address): Slot | Promise<Slot> {
    const queue = this.#queues.get(address) ?? this.#begun(address)
    if (queue.waiting.length === 0 && this.#hasRoom(queue)) return new Slot(queue, this.#left)
    if (this.#waiting >= this.#waitingMax)
      return Promise.reject(
        new OverloadedError('commands of this client that wait for those before them', this.#waitingMax),
      )
    this.#waiting++
    return new Promise(resolve => queue.waiting.push(() => resolve(new Slot(queue, this.#left))))
  }

  #begun(address: Address): ActorQueue {
    const queue: ActorQueue = { address, unanswered: 0, inDoubt: 0, waiting: [] }
    this.#queues.set(address, queue)
    return queue
  }

  readonly #left = (queue: ActorQueue) => {
    while (queue.waiting.length > 0 && this.#hasRoom(queue)) {
      this.#waiting--
      queue.waiting.shift()!()
    }
    if (queue.unanswered === 0) this.#queues.delete(queue.address)
  }

  #hasRoom({ unanswered, inDoubt }: ActorQueue): boolean {
    return inDoubt === 0 && unanswered < this.#unansweredMax
  }
}
