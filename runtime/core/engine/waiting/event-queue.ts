/** The index of one actor's queued events, and which of them the actor can take next. */

import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorEvent, InvocationToken } from '#actors/model/command.ts'
import type { QueuedPlace } from '#actors/model/commit.ts'
import { type ActorInstance, isRunning } from '../step/actor-instance.ts'
import { taskNameOf } from '../step/calls/attempt-commands.ts'
import { Readiness } from '../step/held/busy-machine.ts'
import { hasFailedForGood } from '../step/held/held-commands.ts'
import { hasRoom } from './room.ts'

export interface QueuedEvent extends QueuedPlace {
  readonly reason: 'room'
  /** Its id in the journal, once it is durable. */
  id?: string
  readonly queue: EventQueue
  /** Identifies the command, so that a duplicate is not queued again. */
  readonly key: string
  readonly type: string
  readonly bytes: number
  /** Set for an ask or a call of another actor. */
  readonly replyTo: InvocationToken | undefined
  /**
   * The event as its schema returns it, for the conditions of a `receive`. It is read only if the event might pass
   * others.
   */
  parsed?: ActorEvent | undefined
  /** Set once its actor has ended, so that the next actor at that address does not get it. */
  isOrphaned?: true
}

export class EventQueue {
  readonly address: Address
  /**
   * The rank of the run of events that is now being put before all others. Events are ordered by rank, and within a
   * rank as they were added. The run ends when any event leaves the queue.
   */
  frontRank: number | undefined
  /** Set while its actor is being erased, which must make no dead letters. */
  isErased = false
  readonly #events: QueuedEvent[] = []
  /** The asks and calls, by the tasks that wait for them. They move to `#orphanedAsks` when the actor ends. */
  readonly #asks = new Map<string, QueuedEvent>()
  readonly #orphanedAsks = new Set<QueuedEvent>()
  /** Whether every event has `isOrphaned`. */
  #areAllOrphaned = false
  readonly #countsByType = new Map<string, number>()

  constructor(address: Address) {
    this.address = address
  }

  get events(): readonly QueuedEvent[] {
    return this.#events
  }

  add(event: QueuedEvent): void {
    this.#areAllOrphaned = false
    if (event.replyTo !== undefined) this.#asks.set(taskNameOf(event.replyTo), event)
    this.#events.splice(this.#events.findLastIndex(({ rank }) => rank <= event.rank) + 1, 0, event)
    this.#countsByType.set(event.type, (this.#countsByType.get(event.type) ?? 0) + 1)
  }

  remove(event: QueuedEvent): void {
    if (event.replyTo !== undefined) this.#asks.delete(taskNameOf(event.replyTo))
    this.#orphanedAsks.delete(event)
    this.#events.splice(this.#events.indexOf(event), 1)
    const count = this.#countsByType.get(event.type)! - 1
    if (count > 0) this.#countsByType.set(event.type, count)
    else this.#countsByType.delete(event.type)
    this.frontRank = undefined
  }

  hasType(type: string): boolean {
    return this.#countsByType.has(type)
  }

  hasAsk(token: InvocationToken): boolean {
    return this.#asks.has(taskNameOf(token))
  }

  /**
   * Marks the events as orphaned if the actor has ended. A failed actor keeps its events if a retry or a new start may
   * take them. Asks and calls are orphaned at any end, so their senders get an error, as they do for calls in the
   * mailbox.
   */
  noteEnd(actor: ActorInstance | undefined): void {
    if (actor === undefined || actor.record.status === 'active' || this.#areAllOrphaned) return
    for (const event of this.#asks.values()) {
      event.isOrphaned = true
      this.#orphanedAsks.add(event)
    }
    this.#asks.clear()
    this.#areAllOrphaned = actor.record.status !== 'error' || hasFailedForGood(actor)
    if (this.#areAllOrphaned) for (const event of this.#events) event.isOrphaned = true
  }

  /**
   * Yields the events that can probably leave the queue now, in this order:
   * 1. The events at the front, as far as they fit into the actor or are orphaned.
   * 2. The orphaned asks and calls further back, whose senders wait for an error.
   * 3. The events that the actor may be waiting for, which need no room and may pass the others.
   */
  *next(actor: ActorInstance | undefined, limits: Limits, now: number): Generator<QueuedEvent> {
    if (this.isErased) return
    this.noteEnd(actor)
    const fitting = new Set<QueuedEvent>()
    let bytes = 0
    for (const event of this.#events) {
      bytes += event.bytes
      if (!event.isOrphaned && !(isRunning(actor) && hasRoom(actor, fitting.size + 1, bytes, limits))) break
      fitting.add(event)
      yield event
    }
    for (const event of this.#orphanedAsks) if (!fitting.has(event)) yield event
    for (const event of this.awaited(actor, now)) {
      // If the awaited event was yielded above, it ends the actor's wait, and no later event passes.
      if (fitting.has(event)) return
      yield event
      // An event that is not parsed yet may turn out not to match, so the next one is yielded too. A parsed event does
      // match, and its step may change what is awaited.
      if (event.parsed !== undefined) return
    }
  }

  /** The events that the actor may be waiting for. A machine or store takes any event that it does not defer. */
  *awaited(actor: ActorInstance | undefined, now: number): Generator<QueuedEvent> {
    if (this.isErased || !isRunning(actor)) return
    const types = actor.binding.logic.mailbox?.(actor.state).awaitedTypes
    // An actor without a mailbox is a machine or store, and never defers an ask (`replyTo`).
    if (types === undefined) {
      const readiness = new Readiness(actor, now)
      for (const event of this.#events)
        if (event.replyTo !== undefined || !readiness.wouldDefer(event.type, event.parsed)) yield event
      return
    }
    if (!types.some(type => this.hasType(type))) return
    for (const event of this.#events)
      if (types.includes(event.type) && mayMatch(event, actor, now)) yield event
  }
}

/** Whether a pending `receive` may take the event. For an event that is not parsed yet, the answer is yes. */
export function mayMatch(
  { parsed }: QueuedEvent,
  { binding, state, record }: ActorInstance,
  now: number,
): boolean {
  return parsed === undefined || binding.logic.awaits?.(state, parsed, record.address, now) !== false
}
