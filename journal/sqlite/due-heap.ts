/**
 * Who is due when, earliest first, for actors that are not settled yet. An actor that is written again is
 * not looked for in here: it is pushed again, and what no longer holds is dropped when it comes up.
 */
import TinyQueue from 'tinyqueue'
import type { Address } from '../../actors/address.js'
import type { DueActor } from '../../actors/journal.js'

export class DueHeap {
  readonly #items = new TinyQueue<DueActor>([], (a, b) => (isBefore(a, b) ? -1 : 1))
  readonly #holds: (item: DueActor) => boolean

  /** `holds`: whether the actor is still due then. */
  constructor(holds: (item: DueActor) => boolean) {
    this.#holds = holds
  }

  push(item: DueActor): void {
    this.#items.push(item)
  }

  peek(): DueActor | undefined {
    while (this.#items.length > 0 && !this.#holds(this.#items.peek()!)) this.#items.pop()
    return this.#items.peek()
  }

  /** Up to `limit` that are due by `until`, earliest first; they stay. */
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

/** The order every implementation answers in: earliest first, then by address. */
export function isBefore(a: DueActor, b: DueActor): boolean {
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.address < b.address)
}
