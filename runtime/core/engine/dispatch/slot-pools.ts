/**
 * The slots for running attempts, and the bounded queues of attempts that wait for one. Users' activities share one pool,
 * and each built-in type has its own: a backlog in one pool delays nothing in another.
 */

import type { Limits } from '../../../../actors/limits/limits.js'
import { type Address, isBuiltIn, typeOf } from '../../../../actors/model/address.js'
import type { InvocationToken } from '../../../../actors/model/command.js'
import { Queue } from '../../util/queue.js'
import { nameOf, type PoolKind } from '../step/attempt-commands.js'

export class SlotPool {
  running = 0
  readonly #slots: number
  readonly #queueMax: number
  readonly #queue = new Queue<InvocationToken>()
  readonly #names = new Set<string>()

  constructor(slots: number, queueMax: number) {
    this.#slots = slots
    this.#queueMax = queueMax
  }

  get hasFreeSlot(): boolean {
    return this.running < this.#slots
  }

  get waiting(): number {
    return this.#queue.size
  }

  isQueued(token: InvocationToken): boolean {
    return this.#names.has(nameOf(token))
  }

  queued(): readonly InvocationToken[] {
    return this.#queue.toArray()
  }

  /** Returns false if the queue is full. */
  push(token: InvocationToken): boolean {
    const name = nameOf(token)
    if (this.#names.has(name)) return true
    if (this.#queue.size >= this.#queueMax) return false
    this.#names.add(name)
    this.#queue.push(token)
    return true
  }

  shift(): InvocationToken | undefined {
    const token = this.#queue.shift()
    if (token !== undefined) this.#names.delete(nameOf(token))
    return token
  }
}

export class SlotPools {
  readonly users: SlotPool
  readonly #builtIn = new Map<string, SlotPool>()
  readonly #limits: Limits

  constructor(limits: Limits) {
    this.#limits = limits
    this.users = new SlotPool(limits.activitiesRunningMax, limits.dispatchQueueMax)
  }

  of(actor: Address): SlotPool {
    if (!isBuiltIn(actor)) return this.users
    const type = typeOf(actor)
    let pool = this.#builtIn.get(type)
    if (pool === undefined) {
      pool = new SlotPool(this.#limits.builtInActivitiesRunningMax, this.#limits.dispatchQueueMax)
      this.#builtIn.set(type, pool)
    }
    return pool
  }

  all(): SlotPool[] {
    return [this.users, ...this.#builtIn.values()]
  }

  /** Whether further actors may be dispatched. Half of each queue is reserved for new commits. */
  hasSpace(kind: PoolKind, suspects: number): boolean {
    const max = this.#limits.dispatchQueueMax / 2
    if (kind === 'users') return this.users.waiting + suspects < max
    for (const pool of this.#builtIn.values()) if (pool.waiting >= max) return false
    return true
  }
}
