/**
 * The slots for running attempts, and the bounded queues of attempts that wait for one. Users' activities share one
 * pool, and each built-in type has its own: a backlog in one pool delays nothing in another.
 *
 * After a restart, all long-running plain promises begin again at the same time. For their first minute they can use up
 * `activitiesRunningMax` and make activities wait, so a program with many of them needs a higher limit.
 */

import type { Limits } from '#actors/limits/limits.ts'
import { type Address, isBuiltIn, typeOf } from '#actors/model/address.ts'
import type { InvocationToken } from '#actors/model/command.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { Queue } from '../../util/queue.ts'
import { nameOf, type PoolKind } from '../step/calls/attempt-commands.ts'
import type { Attempt } from './attempt.ts'

/** The longest time that a plain promise, or a function that has timed out, keeps its slot. It may never return. */
export const KEPT_SLOT_MS = 60_000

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
  readonly #clock: Clock
  readonly #onFreed: (pool: SlotPool) => void
  /** Each frees the slot of an attempt that has timed out, and whose function still runs. */
  readonly #keptSlots = new Set<() => void>()
  /** The plain promises that still hold a slot, each with the function that cancels its timer. */
  readonly #slotTimers = new Map<Attempt, () => void>()

  /** @param onFreed called when a slot becomes free at another time than the end of its attempt */
  constructor(limits: Limits, clock: Clock, onFreed: (pool: SlotPool) => void) {
    this.#limits = limits
    this.#clock = clock
    this.#onFreed = onFreed
    this.users = new SlotPool(limits.activitiesRunningMax, limits.dispatchQueueMax)
  }

  of(actor: Address): SlotPool {
    return isBuiltIn(actor) ? this.#ofBuiltIn(typeOf(actor)) : this.users
  }

  #ofBuiltIn(type: string): SlotPool {
    const { builtInActivitiesRunningMax, dispatchQueueMax } = this.#limits
    return this.#builtIn.getOrInsertComputed(
      type,
      () => new SlotPool(builtInActivitiesRunningMax, dispatchQueueMax),
    )
  }

  all(): SlotPool[] {
    return [this.users, ...this.#builtIn.values()]
  }

  /**
   * Whether a scan of the records may dispatch further actors. Half of each queue is reserved for new commits.
   * @param suspects the number of attempts that wait for their turn as suspects of a crash, outside of any queue
   */
  hasSpace(kind: PoolKind, suspects: number): boolean {
    const max = this.#limits.dispatchQueueMax / 2
    if (kind === 'users') return this.users.waiting + suspects < max
    for (const pool of this.#builtIn.values()) if (pool.waiting >= max) return false
    return true
  }

  take(attempt: Attempt): void {
    const { source, token } = attempt.request
    this.of(token.actor).running++
    // `isErrorFinal` marks a plain promise.
    if (source.policy.isErrorFinal) this.#freeLater(attempt)
  }

  /**
   * Frees the slot of a plain promise after `KEPT_SLOT_MS`. Such a promise may run for as long as its state lasts, and
   * a thousand of them would otherwise block every activity.
   */
  #freeLater(attempt: Attempt): void {
    const cancelTimer = this.#clock.after(KEPT_SLOT_MS, () => {
      this.free(attempt)
      this.#onFreed(this.of(attempt.request.token.actor))
    })
    this.#slotTimers.set(attempt, cancelTimer)
  }

  free(attempt: Attempt): void {
    const { source, token } = attempt.request
    // A plain promise that is no longer in `#slotTimers` has given its slot back already.
    if (source.policy.isErrorFinal) {
      this.#slotTimers.get(attempt)?.()
      if (!this.#slotTimers.delete(attempt)) return
    }
    this.of(token.actor).running--
  }

  /**
   * Keeps a slot taken for an attempt that has timed out while its function still runs. The slot is freed when the
   * returned function is called, at the latest after `KEPT_SLOT_MS`.
   * @param freeInQueue called at the same time, so that the attempt stops counting toward its activity's own limits
   */
  keepSlot(actor: Address, freeInQueue: () => void): () => void {
    const pool = this.of(actor)
    const free = (): void => {
      if (!this.#keptSlots.delete(free)) return
      cancelTimer()
      freeInQueue()
      pool.running--
      this.#onFreed(pool)
    }
    const cancelTimer = this.#clock.after(KEPT_SLOT_MS, free)
    pool.running++
    this.#keptSlots.add(free)
    return free
  }

  freeKeptSlots(): void {
    for (const free of this.#keptSlots) free()
  }

  /** Frees all slots. Call `freeKeptSlots` first. */
  freeAll(): void {
    for (const attempt of this.#slotTimers.keys()) this.free(attempt)
    for (const pool of this.all()) pool.running = 0
  }
}
