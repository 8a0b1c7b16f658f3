/**
 * A list of listeners that come and go all the time. The last one takes the place of a removed one, so the order is undefined.
 *
 * A `Set` would copy itself every few hundred changes, and its old tables keep the listeners alive until the next full collection (measured, see
 * runtime/util/system-clock.ts).
 */

/** A listener's place in the list, by which it is removed. */
export interface Slot<Listener> {
  /** Cleared on leaving: a dead place in the old generation would keep its listener until the next full collection. */
  listener: Listener | undefined
  at: number
}

export class ListenerList<Listener> {
  readonly #places: Slot<Listener>[] = []

  /** Returns a function that removes the listener; calling it twice does no harm. */
  add(listener: Listener): () => void {
    const place = this.enter(listener)
    return () => this.leave(place)
  }

  /** Like `add`, without a closure: pass the place to `leave`. */
  enter(listener: Listener): Slot<Listener> {
    const place = { listener, at: this.#places.length }
    this.#places.push(place)
    return place
  }

  /** Calling it twice does no harm. */
  leave(place: Slot<Listener>): void {
    if (this.#places[place.at] !== place) return
    place.listener = undefined
    const last = this.#places.pop()!
    if (last === place) return
    last.at = place.at
    this.#places[place.at] = last
  }

  get size(): number {
    return this.#places.length
  }

  /** A copy, so that listeners may come and go while it is used. */
  all(): Listener[] {
    return this.#places.map(({ listener }) => listener!)
  }
}
