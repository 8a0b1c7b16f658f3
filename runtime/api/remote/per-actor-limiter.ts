/**
 * Limits how many commands of this client to one actor are in flight, and keeps their order.
 *
 * A command whose response was lost is *in doubt*, and is repeated under its id. But with `recentCommandsMax`, an
 * actor may remember only the few ids in its record. So at most half that many commands are in flight, and no newer
 * command is sent while one is in doubt. That way, this client's own commands never push out the id of a command that
 * it repeats.
 */

import { OverloadedError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import { recordIdsMax } from '#actors/model/command-id.ts'
import { Wakeup } from '#actors/util/listeners.ts'

interface ActorQueue {
  readonly address: Address
  readonly inFlight: Set<Slot>
  inDoubt: number
  readonly waiting: Array<() => void>
  /** For the commands that wait for their turn to be sent again. */
  turns: Wakeup | undefined
  /** The error with which the last command was given up, since the runtime was away. */
  away: unknown
}

/** A command's place among those in flight, until its reply arrives. */
export class Slot {
  /** Whether the command's reply comes only once the actor has reached a later state. */
  awaitsState = false
  /** Whether no other command to the actor was in flight when this one was sent. */
  readonly #isAlone: boolean
  readonly #queue: ActorQueue
  readonly #onLeave: (queue: ActorQueue) => void
  #isInDoubt = false
  #isReceived = false
  #left: Wakeup | undefined

  constructor(queue: ActorQueue, onLeave: (queue: ActorQueue) => void) {
    this.#queue = queue
    this.#onLeave = onLeave
    this.#isAlone = queue.inFlight.size === 0
    queue.inFlight.add(this)
  }

  /**
   * Whether the command's reply may wait for a later state. Only one command to an actor may wait like that at a time.
   * Otherwise such commands could take all slots, and hold back the command that brings their state about.
   */
  get mayAwaitState(): boolean {
    return !this.#queue.inFlight.values().some(slot => slot.awaitsState)
  }

  /** The command will be sent again. @param isReceived whether the runtime has it, so that later ones cannot overtake it */
  doubt(isReceived = false): void {
    if (!this.#isInDoubt) this.#queue.inDoubt++
    this.#isInDoubt = true
    this.#isReceived = isReceived
    if (isReceived) this.#queue.turns?.notify()
  }

  /** Whether the command could overtake an earlier one that the runtime may not have yet. */
  get follows(): boolean {
    if (this.#isAlone) return false
    // `inFlight` is in the order of sending. Look for a command before this one that the runtime has not received.
    for (const slot of this.#queue.inFlight) if (slot === this || !slot.#isReceived) return slot !== this
    return false
  }

  /** Notes that a cluster's stream has the command, so that later commands can no longer overtake it. */
  stored(): void {
    this.#isReceived = true
    this.#queue.turns?.notify()
  }

  /**
   * Resolves once the command can overtake no earlier one. If the last of the earlier commands was given up meanwhile,
   * it resolves with that command's error.
   */
  async turn(): Promise<unknown> {
    const queue = this.#queue
    let away: unknown
    while (this.follows) {
      queue.turns ??= new Wakeup()
      await queue.turns.wait()
      away = queue.away
    }
    return away
  }

  whenLeft(): Promise<unknown> {
    this.#left ??= new Wakeup()
    return this.#left.wait()
  }

  /** @param away the error, if the command is given up since the runtime is away */
  leave(away?: unknown): void {
    this.#queue.inFlight.delete(this)
    this.#queue.away = away
    this.#queue.turns?.notify()
    this.#left?.notify()
    if (this.#isInDoubt) this.#queue.inDoubt--
    this.#onLeave(this.#queue)
  }
}

export class PerActorLimiter {
  readonly #inFlightMax: number
  readonly #waitingMax: number
  readonly #queues = new Map<Address, ActorQueue>()
  readonly #idle = new Wakeup()
  #waiting = 0

  constructor(limits: Limits) {
    this.#inFlightMax = Math.max(1, Math.floor(recordIdsMax(limits) / 2))
    this.#waitingMax = limits.remoteRequestsMax
  }

  /**
   * Gives the next command its slot, in the order of the calls; synchronous when one is free. Rejects with OverloadedError when
   * `remoteRequestsMax` commands wait, to whichever actors.
   */
  enter(address: Address): Slot | Promise<Slot> {
    const queue = this.#queues.get(address) ?? this.#begun(address)
    if (queue.waiting.length === 0 && this.#hasCapacity(queue)) return new Slot(queue, this.#left)
    if (this.#waiting >= this.#waitingMax)
      return Promise.reject(new OverloadedError('the command queue of this client', this.#waitingMax))
    this.#waiting++
    return new Promise(resolve => queue.waiting.push(() => resolve(new Slot(queue, this.#left))))
  }

  /** Resolves when the commands to the actor so far have their replies, except one that awaits a state. Rejects as `enter` does. */
  async whenAnswered(address: Address): Promise<void> {
    const queue = this.#queues.get(address)
    if (queue === undefined) return
    // Some commands have no slot yet. Queue up behind them, only to wait until they are all in flight.
    if (queue.waiting.length > 0) (await this.enter(address)).leave()
    await Promise.all([...queue.inFlight].filter(slot => !slot.awaitsState).map(slot => slot.whenLeft()))
  }

  /** Resolves when no command is in flight or waits. */
  async whenIdle(): Promise<void> {
    if (this.#queues.size > 0) await this.#idle.wait()
  }

  /** Creates the queue of an actor that has no command in flight. */
  #begun(address: Address): ActorQueue {
    const queue: ActorQueue = {
      address,
      inFlight: new Set(),
      inDoubt: 0,
      waiting: [],
      turns: undefined,
      away: undefined,
    }
    this.#queues.set(address, queue)
    return queue
  }

  /** Called when a command has left its slot. Gives the free slots to waiting commands, and removes an empty queue. */
  readonly #left = (queue: ActorQueue) => {
    while (queue.waiting.length > 0 && this.#hasCapacity(queue)) {
      this.#waiting--
      queue.waiting.shift()!()
    }
    if (queue.inFlight.size === 0) this.#queues.delete(queue.address)
    if (this.#queues.size === 0) this.#idle.notify()
  }

  #hasCapacity({ inFlight, inDoubt }: ActorQueue): boolean {
    return inDoubt === 0 && inFlight.size < this.#inFlightMax
  }
}
