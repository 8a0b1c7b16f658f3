/**
 * A cache that is emptied when it is full: bounded, and without bookkeeping on each access.
 */
export class BoundedMap<Key, Value> {
  readonly #entries = new Map<Key, Value>()
  readonly #max: number

  constructor(max: number) {
    this.#max = max
  }

  get(key: Key): Value | undefined {
    return this.#entries.get(key)
  }

  /** Stores the value and returns it. */
  keep(key: Key, value: Value): Value {
    if (this.#entries.size >= this.#max) this.#entries.clear()
    this.#entries.set(key, value)
    return value
  }
}
