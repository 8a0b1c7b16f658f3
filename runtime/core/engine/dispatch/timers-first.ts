/**
 * Steps an actor's due timers, and those of its ancestors, before its attempts begin. After a pause, a quarantine or a retry, a deadline may
 * have passed whose timer stops the very call that is about to run. Only edition 2 does this.
 */

import { type Address, parentOf } from '../../../../actors/model/address.js'
import type { Command } from '../../../../actors/model/command.js'
import type { Extension, Host, Steps } from '../commit/extension.js'
import { dueTimers } from '../inbox/due-actors.js'
import type { ShardOptions } from '../ports/shard-options.js'
import type { ActorWork } from '../step/lost-attempts.js'

type Read = (address: Address) => ActorWork | undefined

export class TimersFirst implements Extension {
  readonly #host: Host
  readonly #isEventTime: boolean
  /** By the actor that has a due timer: the actors that wait for it, and since when. */
  readonly #waiting = new Map<Address, Map<Address, number>>()

  constructor({ time }: ShardOptions, host: Host) {
    this.#host = host
    this.#isEventTime = time === 'event'
  }

  /**
   * Whether the actor's attempts must wait. If so, `takeWaiting` returns the actor later.
   * @param since when they began to wait. Later timers do not count, or a short repeating timer could delay them forever.
   */
  delays(actor: ActorWork, since: number): boolean {
    const overdue = this.#findOverdue(actor, since, this.#read)?.record.address
    if (overdue === undefined) return false
    const { address } = actor.record
    const waiting = this.#waiting.get(overdue) ?? new Map<Address, number>()
    this.#waiting.set(overdue, waiting.set(address, waiting.get(address) ?? since))
    return true
  }

  /** The actors whose attempts must be dispatched again after a commit of this one. */
  takeWaiting(committed: Address): ReadonlyMap<Address, number> | undefined {
    if (this.#waiting.size === 0) return undefined
    const waiting = this.#waiting.get(committed)
    this.#waiting.delete(committed)
    return waiting
  }

  /** An attempt on a worker begins with its claim, so the timers are stepped before that. */
  intercept(command: Command, _: unknown, steps: Steps): boolean {
    if (command.kind !== 'operator' || command.order.type !== 'claim' || this.#host.isPaused) return false
    const { open } = steps
    const actor = open.tryActor(command.target)
    const overdue = actor && this.#findOverdue(actor, open.now, address => open.tryActor(address))
    if (overdue !== undefined) for (const due of dueTimers([overdue], open.now)) steps.take(due.command)
    return false
  }

  readonly #read: Read = address => this.#host.read(address)

  /** The actor or its nearest ancestor with a timer that can fire at that time. */
  #findOverdue(actor: ActorWork, at: number, read: Read): ActorWork | undefined {
    if (actor.binding.edition !== 2 || this.#isEventTime) return undefined
    for (let next: ActorWork | undefined = actor; next !== undefined; ) {
      const { address, child, status, quarantine, timers }: ActorWork['record'] = next.record
      if (status === 'active' && quarantine === undefined && timers.some(({ dueAt }) => dueAt <= at))
        return next
      next = child && read(parentOf(address)!)
    }
    return undefined
  }
}
