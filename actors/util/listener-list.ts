/**
 * A list of listeners that come and go all the time. The last one is moved into the slot of a removed one, so the order is undefined.
 *
 * A `Set` would copy itself every few hundred changes, and its old tables keep the listeners alive until the next full collection (measured, see
 * runtime/util/system-clock.ts).
 */

/** A listener's slot in the list, by which it is removed. */
export interface Slot<Listener> {
  /** Cleared on leaving: a dead slot in the old generation would keep its listener until the next full collection. */
  listener: Listener | undefined
  at: number
}

export class ListenerList<Listener> {
  readonly #slots: Slot<Listener>[] = []

  /** Returns a function that removes the listener; calling it twice does no harm. */
  add(listener: Listener): () => void {
    const slot = this.enter(listener)
    return () => this.leave(slot)
  }

  /** Like `add`, without a closure: pass the slot to `leave`. */
  enter(listener: Listener): Slot<Listener> {
    const slot = { listener, at: this.#slots.length }
    this.#slots.push(slot)
    return slot
  }

  /** Calling it twice does no harm. */
  leave(slot: Slot<Listener>): void {
    if (this.#slots[slot.at] !== slot) return
    slot.listener = undefined
    const last = this.#slots.pop()!
    if (last === slot) return
    last.at = slot.at
    this.#slots[slot.at] = last
  }

  get size(): number {
    return this.#slots.length
  }

  /** A copy, so that listeners may come and go while it is used. */
  all(): Listener[] {
    return this.#slots.map(({ listener }) => listener!)
  }
}
