/**
 * The events that a workflow's code has not received, oldest first. An event that a `receive` within `all` or `race` has
 * matched is only held: if its result never reaches the code, the event is free again, in its place.
 */
import type { ActorEvent } from '../../actors/model/command.js'
import { Calls, type StoredCall } from './calls.js'

/** An event that is held for the `receive` with that id. */
export interface Claim {
  readonly id: string
  readonly event: ActorEvent
  /** The id of the call, if the event is one. */
  readonly call?: string | undefined
}

/** The position of an event in the mailbox, and an id that belongs to it. */
export type IndexedId = readonly [index: number, id: string]

/** A mailbox as it is stored. Empty lists other than `events` are absent. */
export interface MailboxData {
  /** Events that are not received yet, oldest first. */
  readonly events: readonly ActorEvent[]
  /** Those among them that a pending `all` or `race` holds, with the ids of their `receive` steps. */
  readonly held?: readonly IndexedId[]
  /** Those among them that are calls, with the ids of these. */
  readonly callIds?: readonly IndexedId[]
  readonly calls?: readonly StoredCall[]
}

interface Item {
  readonly event: ActorEvent
  heldFor: string | undefined
  call: string | undefined
}

export class Mailbox {
  readonly calls: Calls
  #items: Item[]

  constructor({ events, held = [], callIds = [], calls }: MailboxData) {
    this.calls = new Calls(calls)
    this.#items = events.map(itemOf)
    for (const [index, id] of held) this.#items[index]!.heldFor = id
    for (const [index, id] of callIds) this.#items[index]!.call = id
  }

  get data(): MailboxData {
    const [held, callIds, calls] = [this.#ids('heldFor'), this.#ids('call'), this.calls.all]
    return {
      events: this.#items.map(({ event }) => event),
      ...(held.length > 0 && { held }),
      ...(callIds.length > 0 && { callIds }),
      ...(calls.length > 0 && { calls }),
    }
  }

  add(event: ActorEvent, call: StoredCall | undefined): void {
    this.#items.push({ event, heldFor: undefined, call: call?.id })
    if (call !== undefined) this.calls.add(call)
  }

  /** Prepares the mailbox for a body that begins again: no event is held, and received calls can no longer get a reply. */
  restart(): void {
    for (const item of this.#items) item.heldFor = undefined
    this.calls.abandonExcept(new Set(this.#items.map(({ call }) => call)))
  }

  /** Whether a free event has a receiver. */
  has(receiverOf: (type: string) => string | undefined): boolean {
    return this.#first(receiverOf) !== undefined
  }

  /** Holds the oldest free event that has a receiver. @param receiverOf gives the id of the `receive` for a type */
  claim(receiverOf: (type: string) => string | undefined): Claim | undefined {
    const item = this.#first(receiverOf)
    if (item === undefined) return undefined
    item.heldFor = receiverOf(item.event.type)!
    return { id: item.heldFor, event: item.event, call: item.call }
  }

  /** Removes events that the code has received. */
  consume(claims: readonly Claim[]): void {
    const ids = new Set<string | undefined>(claims.map(({ id }) => id))
    this.#items = this.#items.filter(({ heldFor }) => heldFor === undefined || !ids.has(heldFor))
  }

  release(claims: readonly Claim[]): void {
    const left = new Map<string | undefined, ActorEvent>(claims.map(({ id, event }) => [id, event]))
    for (const item of this.#items) if (left.delete(item.heldFor)) item.heldFor = undefined
    // Before format 5 a matched event left the mailbox at once.
    if (left.size > 0) this.#items = [...Array.from(left.values(), itemOf), ...this.#items]
  }

  #ids(field: 'heldFor' | 'call'): readonly IndexedId[] {
    const ids: IndexedId[] = []
    for (let index = 0; index < this.#items.length; index++) {
      const item = this.#items[index]!
      const id = field === 'call' ? item.call : item.heldFor
      if (id !== undefined) ids.push([index, id])
    }
    return ids
  }

  #first(receiverOf: (type: string) => string | undefined): Item | undefined {
    return this.#items.find(
      ({ event, heldFor }) => heldFor === undefined && receiverOf(event.type) !== undefined,
    )
  }
}

function itemOf(event: ActorEvent): Item {
  return { event, heldFor: undefined, call: undefined }
}
