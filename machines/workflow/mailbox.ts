/**
 * The buffered events, which a workflow's code has not received, oldest first. An event that a `receive` within `all` or `race`
 * has matched is only claimed: if its result never reaches the code, the event is free again, in its place.
 */
import { encodedLength } from '#actors/codec/codec.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { required } from '#actors/util/invariant.ts'
import { VersionedMap } from '#actors/util/versioned-map.ts'
import { Calls, type StoredCall } from './calls.ts'
import { LongList } from './long-list.ts'
import { idBytes } from './pending-waits.ts'

/** An event that is claimed by the `receive` with that id. */
export interface Claim {
  readonly id: string
  readonly event: ActorEvent
  /** The id of the call, if the event is one. A call is an event whose sender waits for a reply. */
  readonly call?: string | undefined
  /** The copy of the event that the code gets. */
  readonly copy?: ActorEvent
}

/** The position of an event in the mailbox, and an id that belongs to it. */
export type IndexedId = readonly [index: number, id: string]

/** A mailbox as it is stored. Empty lists other than `events` are absent. */
export interface MailboxData {
  /** Events that are not received yet, oldest first. */
  readonly events: readonly ActorEvent[]
  /** The events that are claimed, each with the id of its `receive`. Digests depend on this field's name. */
  readonly held?: readonly IndexedId[] | undefined
  /** The events that are calls, each with the id of its call. */
  readonly callIds?: readonly IndexedId[] | undefined
  readonly calls?: readonly StoredCall[] | undefined
}

/** Gives the id of the `receive` that takes an event. */
type ReceiverOf = (event: ActorEvent) => string | undefined

interface Item {
  /** Identifies it in the mailbox. */
  readonly key: number
  readonly event: ActorEvent
  readonly claimedBy: string | undefined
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

/** Many workflows never get an event, so the lists are created only when the first event arrives. */
export class Mailbox {
  #calls: Calls | undefined
  #items: LongList<number, Item> | undefined
  /** The keys of the claimed items, by the ids of their `receive` steps. */
  #claimed: Map<string, number> | undefined
  #lastKey = 0
  #received: ActorEvent[] | undefined

  constructor({ events, held, callIds, calls }: MailboxData) {
    if (calls !== undefined) this.#calls = new Calls(calls)
    if (events.length === 0) return
    const [claimedBy, call] = [new Map(held), new Map(callIds)]
    for (const [index, event] of events.entries()) this.#push(event, claimedBy.get(index), call.get(index))
  }

  /** Undefined before the first call. */
  get calls(): Calls | undefined {
    return this.#calls
  }

  /** The number of events and calls. */
  get size(): number {
    return (this.#items?.size ?? 0) + (this.#calls?.list.size ?? 0)
  }

  /** The number of events that are not claimed. */
  get freeCount(): number {
    return (this.#items?.size ?? 0) - (this.#claimed?.size ?? 0)
  }

  get data(): MailboxData {
    return this.size === 0 ? EMPTY : mailboxDataOf([...(this.#items?.values() ?? [])], this.#calls?.all ?? [])
  }

  /** The events that are no calls, so that their senders do not learn what becomes of them. */
  get sentEvents(): readonly ActorEvent[] | undefined {
    return (
      this.#items &&
      [...this.#items.values()].flatMap(({ event, call }) => (call === undefined ? [event] : []))
    )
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

  /** Prepares the mailbox for a body that begins again: no event is claimed, and received calls can no longer get a reply. */
  restart(): void {
    if (this.#claimed !== undefined) for (const id of this.#claimed.keys()) this.#free(id)
    this.#calls?.abandonExcept(new Set(Array.from(this.#items?.values() ?? [], ({ call }) => call)))
  }

  /** Removes the calls that no `receive` has matched, as if they had never come. */
  removeFreeCalls(): void {
    for (const { key, claimedBy, call } of [...(this.#items?.values() ?? [])]) {
      if (call === undefined || claimedBy !== undefined) continue
      this.#items?.delete(key)
      this.#calls?.list.delete(call)
    }
  }

  /** Whether a free event has a receiver. */
  has(receiverOf: ReceiverOf): boolean {
    return this.#first(receiverOf) !== undefined
  }

  /** Whether a free event is a call of one of these types. */
  hasCallOf(types: ReadonlySet<string>): boolean {
    for (const { event, claimedBy, call } of this.#items?.values() ?? [])
      if (call !== undefined && claimedBy === undefined && types.has(event.type)) return true
    return false
  }

  /** Claims the oldest free event that has a receiver. */
  claim(receiverOf: ReceiverOf): Claim | undefined {
    const item = this.#first(receiverOf)
    if (item === undefined) return undefined
    this.#set(item)
    return { id: item.claimedBy, event: item.event, call: item.call }
  }

  /** Removes events that the code has received. */
  consume(claims: readonly Claim[]): void {
    for (const { id } of claims) {
      const item = this.#unclaim(id)
      if (item === undefined) continue
      this.#items?.delete(item.key)
      this.#received ??= []
      this.#received.push(item.event)
    }
  }

  /** Returns the events that the code has received since the last call. */
  takeReceived(): readonly ActorEvent[] | undefined {
    const received = this.#received
    this.#received = undefined
    return received
  }

  /** Frees claimed events, so that another `receive` can take them. */
  release(claims: readonly Claim[]): void {
    // `#free` frees each event that is in the mailbox. `left` gets the claims whose events it did not find.
    const left = claims.filter(({ id }) => !this.#free(id))
    if (left.length === 0) return
    // These events are no longer in the mailbox, because a task has taken them, or because of older rules (legacy.ts)
    // or an edit of the code. They are put back at its front.
    const items = [...(this.#items?.values() ?? [])]
    this.#items = undefined
    for (const { event } of left) this.#push(event, undefined, undefined)
    for (const item of items) this.#set(item)
  }

  #push(event: ActorEvent, claimedBy: string | undefined, call: string | undefined): void {
    this.#set({ key: ++this.#lastKey, event, claimedBy, call })
  }

  #set(item: Item): void {
    this.#items ??= new LongList(bytesOf)
    this.#items.set(item.key, item)
    if (item.claimedBy !== undefined)
      this.#claimed = (this.#claimed ?? new Map()).set(item.claimedBy, item.key)
  }

  /** Returns whether an event was claimed by that `receive`. */
  #free(id: string): boolean {
    const item = this.#unclaim(id)
    if (item !== undefined) this.#set({ ...item, claimedBy: undefined })
    return item !== undefined
  }

  #unclaim(id: string): Item | undefined {
    const key = this.#claimed?.get(id)
    if (key === undefined) return undefined
    this.#claimed?.delete(id)
    return required(this.#items?.get(key), 'a claimed event is in the mailbox')
  }

  /** The oldest free item that has a receiver, as it would be after its claim. */
  #first(receiverOf: ReceiverOf): (Item & { readonly claimedBy: string }) | undefined {
    if (this.freeCount === 0) return undefined
    for (const { key, event, claimedBy, call } of this.#items?.values() ?? []) {
      const id = claimedBy === undefined ? receiverOf(event) : undefined
      if (id !== undefined) return { key, event, claimedBy: id, call }
    }
    return undefined
  }
}

export function mailboxDataOf(items: readonly Item[], calls: readonly StoredCall[]): MailboxData {
  const [held, callIds] = [idsOf(items, 'claimedBy'), idsOf(items, 'call')]
  return {
    events: items.map(({ event }) => event),
    ...(held.length > 0 && { held }),
    ...(callIds.length > 0 && { callIds }),
    ...(calls.length > 0 && { calls }),
  }
}

function idsOf(items: readonly Item[], field: 'claimedBy' | 'call'): readonly IndexedId[] {
  const ids: IndexedId[] = []
  for (let index = 0; index < items.length; index++) {
    const id = field === 'call' ? items[index]!.call : items[index]!.claimedBy
    if (id !== undefined) ids.push([index, id])
  }
  return ids
}

/** An upper bound on the bytes that an `IndexedId` needs besides its id. */
const INDEX_BYTES = 6

function bytesOf({ event, claimedBy, call }: Item): number {
  const ofId = (id: string | undefined) => (id === undefined ? 0 : INDEX_BYTES + idBytes(id))
  return encodedLength(event) + ofId(claimedBy) + ofId(call)
}
