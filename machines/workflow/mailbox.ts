/**
 * The events that a workflow's code has not received, oldest first. An event that a `receive` within `all` or `race` has
 * matched is only held: if its result never reaches the code, the event is free again, in its place.
 */
import type { ActorEvent } from '../../actors/model/command.js'

/** An event that is held for the `receive` with that id. */
export interface Claim {
  readonly id: string
  readonly event: ActorEvent
}

/** The position of a held event, and the id of its `receive`. */
export type HeldEvent = readonly [index: number, id: string]

interface Item {
  readonly event: ActorEvent
  heldFor: string | undefined
}

export class Mailbox {
  #items: Item[]

  constructor(events: readonly ActorEvent[], held: readonly HeldEvent[] = []) {
    this.#items = events.map(event => ({ event, heldFor: undefined }))
    for (const [index, id] of held) this.#items[index]!.heldFor = id
  }

  get events(): readonly ActorEvent[] {
    return this.#items.map(({ event }) => event)
  }

  get held(): readonly HeldEvent[] {
    return this.#items.flatMap(({ heldFor }, index) =>
      heldFor === undefined ? [] : [[index, heldFor] as const],
    )
  }

  add(event: ActorEvent): void {
    this.#items.push({ event, heldFor: undefined })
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
    return { id: item.heldFor, event: item.event }
  }

  /** Removes events that the code has received. */
  consume(claims: readonly Claim[]): void {
    const ids = new Set<string | undefined>(claims.map(({ id }) => id))
    this.#items = this.#items.filter(({ heldFor }) => !ids.has(heldFor))
  }

  release(claims: readonly Claim[]): void {
    const left = new Map<string | undefined, ActorEvent>(claims.map(({ id, event }) => [id, event]))
    for (const item of this.#items) if (left.delete(item.heldFor)) item.heldFor = undefined
    // Before format 5 a matched event left the mailbox at once.
    if (left.size > 0) this.#items = [...new Mailbox([...left.values()]).#items, ...this.#items]
  }

  #first(receiverOf: (type: string) => string | undefined): Item | undefined {
    return this.#items.find(
      ({ event, heldFor }) => heldFor === undefined && receiverOf(event.type) !== undefined,
    )
  }
}
