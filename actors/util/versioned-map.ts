/**
 * An immutable map in insertion order, in which a change takes constant time. Successive versions share one store, and each
 * sees only the changes up to its own.
 *
 * A change copies the entries to a new store if its version is not the newest, as after a discarded step, or if most of the
 * store is outdated. So a store stays proportional to its map.
 */

interface Change<Value> {
  readonly version: number
  /** The index of its key in `Store.keys`, or `REMOVED`. */
  readonly index: number
  readonly value: Value | undefined
  readonly before: Change<Value> | undefined
}

interface Store<Key, Value> {
  /** The newest change of each key. */
  readonly changes: Map<Key, Change<Value>>
  /** In order of insertion. A key that was removed and added again occurs twice. */
  readonly keys: Key[]
  version: number
}

const REMOVED = -1
/** Changes that a store may have besides two for each entry. */
const SPARE_CHANGES = 32

export class VersionedMap<Key, Value> {
  readonly size: number
  readonly #store: Store<Key, Value>
  readonly #version: number
  #values: readonly Value[] | undefined

  private constructor(store: Store<Key, Value>, size: number) {
    this.size = size
    this.#store = store
    this.#version = store.version
  }

  /** Has no store of its own, so one can be shared by all users. */
  static empty<Key, Value>(): VersionedMap<Key, Value> {
    return EMPTY as VersionedMap<Key, Value>
  }

  /** @param keyOf must give each value another key */
  static of<Key, Value>(
    values: readonly Value[],
    keyOf: (value: Value, index: number) => Key,
  ): VersionedMap<Key, Value> {
    const store = storeOf(values.map(keyOf), values)
    return new VersionedMap(store, values.length)
  }

  has(key: Key): boolean {
    return this.#find(key) !== undefined
  }

  get(key: Key): Value | undefined {
    return this.#find(key)?.value
  }

  /** A key that exists keeps its place. */
  with(key: Key, value: Value): VersionedMap<Key, Value> {
    const store = this.#writable()
    const before = store.changes.get(key)
    const isNew = before === undefined || before.index === REMOVED
    const index = isNew ? store.keys.push(key) - 1 : before.index
    store.changes.set(key, { version: ++store.version, index, value, before })
    return new VersionedMap(store, isNew ? this.size + 1 : this.size)
  }

  without(key: Key): VersionedMap<Key, Value> {
    if (!this.has(key)) return this
    if (this.size === 1) return VersionedMap.empty()
    const store = this.#writable()
    const before = store.changes.get(key)
    store.changes.set(key, { version: ++store.version, index: REMOVED, value: undefined, before })
    return new VersionedMap(store, this.size - 1)
  }

  keys(): readonly Key[] {
    return this.#store.keys.filter((key, index) => this.#find(key)?.index === index)
  }

  values(): readonly Value[] {
    if (this.#values !== undefined) return this.#values
    const { keys } = this.#store
    const values = new Array<Value>(this.size)
    for (let index = 0, count = 0; count < this.size; index++) {
      const change = this.#find(keys[index]!)
      if (change?.index === index) values[count++] = change.value as Value
    }
    this.#values = values
    return values
  }

  #find(key: Key): Change<Value> | undefined {
    let change = this.#store.changes.get(key)
    while (change !== undefined && change.version > this.#version) change = change.before
    return change?.index === REMOVED ? undefined : change
  }

  #writable(): Store<Key, Value> {
    const store = this.#store
    const isNewest = this.size > 0 && store.version === this.#version
    if (isNewest && store.version <= 2 * this.size + SPARE_CHANGES) return store
    return storeOf(this.keys() as Key[], this.values())
  }
}

function storeOf<Key, Value>(keys: Key[], values: readonly Value[]): Store<Key, Value> {
  const changes = new Map<Key, Change<Value>>()
  for (let index = 0; index < keys.length; index++)
    changes.set(keys[index]!, { version: 0, index, value: values[index], before: undefined })
  return { changes, keys, version: 0 }
}

const EMPTY: VersionedMap<unknown, unknown> = VersionedMap.of([], key => key)
