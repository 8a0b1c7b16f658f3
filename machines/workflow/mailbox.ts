/**
 * The events that a workflow's code has not received, oldest first. An event that a `receive` within `all` or `race` has
 * matched is only held: if its result never reaches the code, the event is free again, in its place.
 */
import { encodedLength } from '../../actors/codec/codec.js'
import type { ActorEvent } from '../../actors/model/command.js'
import { VersionedMap } from '../../actors/util/versioned-map.js'
import { Calls, type StoredCall } from './calls.js'
import { LongList } from './long-list.js'
import { idBytes } from './pending-waits.js'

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
  readonly held?: readonly IndexedId[] | undefined
  /** Those among them that are calls, with the ids of these. */
  readonly callIds?: readonly IndexedId[] | undefined
  readonly calls?: readonly StoredCall[] | undefined
}

interface Item {
  /** Identifies it in the mailbox. */
  readonly key: number
  readonly event: ActorEvent
  readonly heldFor: string | undefined
  readonly call: string | undefined
}

/** A mailbox at one time, which shares its lists with that at other times. */
export interface SharedMailbox {
  readonly items: VersionedMap<number, Item>
  readonly calls: VersionedMap<string, StoredCall>
  /** Not less than the encoded size of the lists. */
  readonly bytes: number
}

const EMPTY: MailboxData = { events: [] }
const EMPTY_SHARED: SharedMailbox = { items: VersionedMap.empty(), calls: VersionedMap.empty(), bytes: 0 }

/** Many workflows never get an event, so the lists are made with the first. */
export class Mailbox {
  #calls: Calls | undefined
  #items: LongList<number, Item> | undefined
  /** The keys of the held items, by the ids of their `receive` steps. */
  #held: Map<string, number> | undefined
  #lastKey = 0

  constructor({ events, held, callIds, calls }: MailboxData) {
    if (calls !== undefined) this.#calls = new Calls(calls)
    if (events.length === 0) return
    const [heldFor, call] = [new Map(held), new Map(callIds)]
    for (const [index, event] of events.entries()) this.#push(event, heldFor.get(index), call.get(index))
  }

  /** Undefined before the first call. */
  get calls(): Calls | undefined {
    return this.#calls
  }

  /** The number of events and calls. */
  get size(): number {
    return (this.#items?.size ?? 0) + (this.#calls?.list.size ?? 0)
  }

  /** The number of events that are not held. */
  get freeCount(): number {
    return (this.#items?.size ?? 0) - (this.#held?.size ?? 0)
  }

  get data(): MailboxData {
    return this.size === 0 ? EMPTY : mailboxDataOf([...(this.#items?.values() ?? [])], this.#calls?.all ?? [])
  }

  share(): SharedMailbox {
    if (this.size === 0) return EMPTY_SHARED
    const items = this.#items?.share() ?? EMPTY_SHARED.items
    const calls = this.#calls?.list.share() ?? EMPTY_SHARED.calls
    return { items, calls, bytes: (this.#items?.bytes ?? 0) + (this.#calls?.list.bytes ?? 0) }
  }

  add(event: ActorEvent, call: StoredCall | undefined): void {
    this.#push(event, undefined, call?.id)
    if (call === undefined) return
    this.#calls ??= new Calls()
    this.#calls.add(call)
  }

  /** Prepares the mailbox for a body that begins again: no event is held, and received calls can no longer get a reply. */
  restart(): void {
    if (this.#held !== undefined) for (const id of this.#held.keys()) this.#free(id)
    this.#calls?.abandonExcept(new Set(Array.from(this.#items?.values() ?? [], ({ call }) => call)))
  }

  /** Removes the calls that no `receive` has matched, as if they had never come. */
  removeFreeCalls(): void {
    for (const { key, heldFor, call } of [...(this.#items?.values() ?? [])]) {
      if (call === undefined || heldFor !== undefined) continue
      this.#items?.delete(key)
      this.#calls?.list.delete(call)
    }
  }

  /** Whether a free event has a receiver. */
  has(receiverOf: (type: string) => string | undefined): boolean {
    return this.#first(receiverOf) !== undefined
  }

  /** Holds the oldest free event that has a receiver. @param receiverOf gives the id of the `receive` for a type */
  claim(receiverOf: (type: string) => string | undefined): Claim | undefined {
    const item = this.#first(receiverOf)
    if (item === undefined) return undefined
    const { key, event, call } = item
    const id = receiverOf(event.type)!
    this.#set({ key, event, heldFor: id, call })
    return { id, event, call }
  }

  /** Removes events that the code has received. */
  consume(claims: readonly Claim[]): void {
    for (const { id } of claims) {
      const key = this.#held?.get(id)
      if (key === undefined) continue
      this.#held!.delete(id)
      this.#items!.delete(key)
    }
  }

  release(claims: readonly Claim[]): void {
    const left = claims.filter(({ id }) => !this.#free(id))
    if (left.length === 0) return
    // Before format 5 a matched event left the mailbox at once.
    const items = [...(this.#items?.values() ?? [])]
    this.#items = undefined
    for (const { event } of left) this.#push(event, undefined, undefined)
    for (const item of items) this.#set(item)
  }

  #push(event: ActorEvent, heldFor: string | undefined, call: string | undefined): void {
    this.#set({ key: ++this.#lastKey, event, heldFor, call })
  }

  #set(item: Item): void {
    this.#items ??= new LongList(bytesOf)
    this.#items.set(item.key, item)
    if (item.heldFor !== undefined) this.#held = (this.#held ?? new Map()).set(item.heldFor, item.key)
  }

  /** Returns whether an event was held for that `receive`. */
  #free(id: string): boolean {
    const key = this.#held?.get(id)
    if (key === undefined) return false
    this.#held!.delete(id)
    this.#set({ ...this.#items!.get(key)!, heldFor: undefined })
    return true
  }

  #first(receiverOf: (type: string) => string | undefined): Item | undefined {
    if (this.freeCount === 0) return undefined
    for (const item of this.#items!.values())
      if (item.heldFor === undefined && receiverOf(item.event.type) !== undefined) return item
    return undefined
  }
}

export function mailboxDataOf(items: readonly Item[], calls: readonly StoredCall[]): MailboxData {
  const [held, callIds] = [idsOf(items, 'heldFor'), idsOf(items, 'call')]
  return {
    events: items.map(({ event }) => event),
    ...(held.length > 0 && { held }),
    ...(callIds.length > 0 && { callIds }),
    ...(calls.length > 0 && { calls }),
  }
}

function idsOf(items: readonly Item[], field: 'heldFor' | 'call'): readonly IndexedId[] {
  const ids: IndexedId[] = []
  for (let index = 0; index < items.length; index++) {
    const id = field === 'call' ? items[index]!.call : items[index]!.heldFor
    if (id !== undefined) ids.push([index, id])
  }
  return ids
}

/** Of an index and the list around it. */
const INDEX_BYTES = 6

function bytesOf({ event, heldFor, call }: Item): number {
  const ofId = (id: string | undefined) => (id === undefined ? 0 : INDEX_BYTES + idBytes(id))
  return encodedLength(event) + ofId(heldFor) + ofId(call)
}
