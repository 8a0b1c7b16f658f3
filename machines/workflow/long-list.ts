/** A map that a body changes in place, and whose contents go into each state. A long one is not copied for that. */
import { VersionedMap } from '../../actors/util/versioned-map.js'

/** Shorter lists are copied faster than they are shared. */
export const LONG_LIST_ITEMS_MIN = 32

export class LongList<Key, Value> {
  readonly #map = new Map<Key, Value>()
  readonly #bytesOf: (value: Value) => number
  /** Has the same entries, from the first call of `share` until the list is short again. */
  #shared: VersionedMap<Key, Value> | undefined
  #bytes = 0

  /** @param bytesOf the encoded size of a value, or more */
  constructor(bytesOf: (value: Value) => number) {
    this.#bytesOf = bytesOf
  }

  get size(): number {
    return this.#map.size
  }

  /** Valid after `share`. */
  get bytes(): number {
    return this.#bytes
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key)
  }

  keys(): IterableIterator<Key> {
    return this.#map.keys()
  }

  values(): IterableIterator<Value> {
    return this.#map.values()
  }

  set(key: Key, value: Value): void {
    if (this.#shared !== undefined) {
      const before = this.#map.get(key)
      this.#bytes += this.#bytesOf(value) - (before === undefined ? 0 : this.#bytesOf(before))
      this.#shared = this.#shared.with(key, value)
    }
    this.#map.set(key, value)
  }

  delete(key: Key): void {
    const before = this.#shared && this.#map.get(key)
    this.#map.delete(key)
    if (before === undefined) return
    this.#bytes -= this.#bytesOf(before)
    this.#shared = this.size === LONG_LIST_ITEMS_MIN / 2 ? undefined : this.#shared!.without(key)
  }

  /** The present entries, which later changes leave as they are. */
  share(): VersionedMap<Key, Value> {
    if (this.#shared === undefined) {
      const [keys, values] = [[...this.keys()], [...this.values()]]
      this.#bytes = values.reduce((sum, value) => sum + this.#bytesOf(value), 0)
      this.#shared = VersionedMap.of(values, (_, index) => keys[index]!)
    }
    return this.#shared
  }
}
