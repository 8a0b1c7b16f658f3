/** The index of one actor's queued events, and which of them the actor can take next. */

import type { Limits } from '../../../../actors/limits/limits.js'
import type { Address } from '../../../../actors/model/address.js'
import type { ActorEvent } from '../../../../actors/model/command.js'
import type { QueuedPlace } from '../../../../actors/model/commit.js'
import type { ActorInstance } from '../step/actor-instance.js'
import { hasRoom, isRunning } from './room.js'

export interface QueuedEvent extends QueuedPlace {
  /** The id of its letter, once that is durable. */
  id?: string
  readonly queue: EventQueue
  /** Recognizes a repetition. */
  readonly key: string
  readonly type: string
  readonly bytes: number
  /** What the conditions of a `receive` see. It is read only if the event might pass others. */
  parsed?: ActorEvent | undefined
  /** Set once its actor has ended, so that the next actor at that address does not get it. */
  isLeft?: true
}

export class EventQueue {
  readonly address: Address
  /** The rank of the events that are now being put before all others. */
  frontRank: number | undefined
  /** Set while its actor is being erased, which must make no dead letters. */
  isErased = false
  readonly #events: QueuedEvent[] = []
  readonly #countsByType = new Map<string, number>()

  constructor(address: Address) {
    this.address = address
  }

  get events(): readonly QueuedEvent[] {
    return this.#events
  }

  add(event: QueuedEvent): void {
    this.#events.splice(this.#events.findLastIndex(({ rank }) => rank <= event.rank) + 1, 0, event)
    this.#countsByType.set(event.type, (this.#countsByType.get(event.type) ?? 0) + 1)
  }

  remove(event: QueuedEvent): void {
    this.#events.splice(this.#events.indexOf(event), 1)
    const count = this.#countsByType.get(event.type)! - 1
    if (count > 0) this.#countsByType.set(event.type, count)
    else this.#countsByType.delete(event.type)
    this.frontRank = undefined
  }

  hasType(type: string): boolean {
    return this.#countsByType.has(type)
  }

  /** Marks all events if the actor has ended. A failed actor keeps them if a retry or a new start may take them. */
  noteEnd(actor: ActorInstance | undefined): void {
    if (actor === undefined || actor.record.status === 'active' || this.#events.at(-1)?.isLeft) return
    if (actor.record.status !== 'error' || hasFailedForGood(actor))
      for (const event of this.#events) event.isLeft = true
  }

  /** The events that can probably leave the queue now, in order: those that fit, and then those that may pass. */
  *next(actor: ActorInstance | undefined, limits: Limits, now: number): Generator<QueuedEvent> {
    if (this.isErased) return
    this.noteEnd(actor)
    const fitting = new Set<QueuedEvent>()
    let bytes = 0
    for (const event of this.#events) {
      bytes += event.bytes
      if (!event.isLeft && !(isRunning(actor) && hasRoom(actor, fitting.size + 1, bytes, limits))) break
      fitting.add(event)
      yield event
    }
    for (const event of this.awaited(actor, now)) {
      if (fitting.has(event)) return
      yield event
      // Its step may change what is awaited.
      if (event.parsed !== undefined) return
    }
  }

  /** The events that the actor may be waiting for. A machine or store takes any event at once. */
  *awaited(actor: ActorInstance | undefined, now: number): Generator<QueuedEvent> {
    if (this.isErased || !isRunning(actor)) return
    const types = actor.binding.logic.mailbox?.(actor.state).awaitedTypes
    if (types === undefined) return yield* this.#events
    if (!types.some(type => this.hasType(type))) return
    for (const event of this.#events)
      if (types.includes(event.type) && mayMatch(event, actor, now)) yield event
  }
}

/** Saves a replay for each event that arrives. */
const finalFailures = new WeakMap<ActorInstance, boolean>()

function hasFailedForGood(actor: ActorInstance): boolean {
  const { binding, state, record } = actor
  if (binding.behavior.reopen === 'ended' || binding.behavior.reopen === 'failed') return false
  const isFinal =
    finalFailures.get(actor) ?? binding.logic.compensations?.isFinal(state, record.address) === true
  finalFailures.set(actor, isFinal)
  return isFinal
}

/** False if the event is parsed, and no pending `receive` takes it. */
export function mayMatch(
  { parsed }: QueuedEvent,
  { binding, state, record }: ActorInstance,
  now: number,
): boolean {
  return parsed === undefined || binding.logic.awaits?.(state, parsed, record.address, now) !== false
}
