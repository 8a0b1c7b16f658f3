/**
 * Min-heap of due times for the actors in a memtable. Deletion is lazy: an updated actor is pushed again, and outdated
 * items are dropped when they reach the top.
 */
import TinyQueue from 'tinyqueue'
import type { Address } from '../../actors/address.js'
import type { DueActor } from '../../actors/journal.js'

export class DueHeap {
  readonly #items = new TinyQueue<DueActor>([], (a, b) => (isBefore(a, b) ? -1 : 1))
  readonly #isCurrent: (item: DueActor) => boolean

  /** @param isCurrent whether the actor is still due at the item's time. */
  constructor(isCurrent: (item: DueActor) => boolean) {
    this.#isCurrent = isCurrent
  }

  push(item: DueActor): void {
    this.#items.push(item)
  }

  peek(): DueActor | undefined {
    while (this.#items.length > 0 && !this.#isCurrent(this.#items.peek()!)) this.#items.pop()
    return this.#items.peek()
  }

  /** Up to `limit` actors that are due by `until`, earliest first. Does not remove them. */
  upTo(until: number, limit: number): DueActor[] {
    const found = new Map<Address, DueActor>()
    while (found.size < limit) {
      const next = this.peek()
      if (next === undefined || next.dueAt > until) break
      found.set(next.address, next)
      this.#items.pop()
    }
    for (const item of found.values()) this.push(item)
    return [...found.values()]
  }
}

/** The order used by all journal implementations: earliest first, then by address. */
export function isBefore(a: DueActor, b: DueActor): boolean {
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.address < b.address)
}
