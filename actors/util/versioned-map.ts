/**
 * An immutable map in insertion order, in which a change takes constant time. Successive versions share one backing
 * table, and each sees only the changes up to its own.
 *
 * A change copies the entries to a new table if its version is not the newest, as after a discarded step, or if most of
 * the table is outdated. So a table stays proportional to its map.
 */

interface Change<Value> {
  readonly version: number
  /** The index of its key in `BackingTable.keys`, or `REMOVED`. */
  readonly index: number
  readonly value: Value | undefined
  /** The previous change of the same key. If the key was removed and added again, that change has another index. */
  readonly before: Change<Value> | undefined
}

interface BackingTable<Key, Value> {
  /** In order of insertion. A key that was removed and added again occurs twice. */
  readonly keys: Key[]
  /** The last index of each key. */
  readonly indexes: Map<Key, number>
  /** The newest change at each index. */
  readonly changes: Change<Value>[]
  /**
   * The index that each version has changed. Version 0 is the table's initial content, so the length of the log is the
   * newest version.
   */
  readonly log: number[]
  /** The cached results of `mapGroups`, for each function that was given to it. */
  mapped: Map<unknown, MappedGroups> | undefined
}

interface MappedGroups {
  version: number
  readonly results: unknown[]
}

/** An entry that was added, replaced or removed. */
export interface Difference<Key, Value> {
  readonly key: Key
  readonly before: Value | undefined
  readonly after: Value | undefined
}

const REMOVED = -1
/** Changes that a table may have besides two for each entry. */
const SPARE_CHANGES = 32
const GROUP_ENTRIES = 64

export class VersionedMap<Key, Value> {
  readonly size: number
  readonly #table: BackingTable<Key, Value>
  readonly #version: number
  #values: readonly Value[] | undefined

  private constructor(table: BackingTable<Key, Value>, size: number) {
    this.size = size
    this.#table = table
    this.#version = table.log.length
  }

  /** Returns the empty map. Its first change makes a new table, so all users can share it. */
  static empty<Key, Value>(): VersionedMap<Key, Value> {
    return EMPTY as VersionedMap<Key, Value>
  }

  /** @param keyOf must give each value another key */
  static of<Key, Value>(
    values: readonly Value[],
    keyOf: (value: Value, index: number) => Key,
  ): VersionedMap<Key, Value> {
    const table = tableOf(values.map(keyOf), values)
    return new VersionedMap(table, values.length)
  }

  has(key: Key): boolean {
    return this.#find(key) !== undefined
  }

  get(key: Key): Value | undefined {
    return this.#find(key)?.value
  }

  /** A key that exists keeps its place. */
  with(key: Key, value: Value): VersionedMap<Key, Value> {
    const table = this.#writable()
    const before = newestChange(table, key)
    const isNew = before === undefined || before.index === REMOVED
    const index = isNew ? table.keys.push(key) - 1 : before.index
    if (isNew) table.indexes.set(key, index)
    table.changes[index] = { version: table.log.push(index), index, value, before }
    return new VersionedMap(table, isNew ? this.size + 1 : this.size)
  }

  without(key: Key): VersionedMap<Key, Value> {
    if (!this.has(key)) return this
    if (this.size === 1) return VersionedMap.empty()
    const table = this.#writable()
    const before = newestChange(table, key)!
    const version = table.log.push(before.index)
    table.changes[before.index] = { version, index: REMOVED, value: undefined, before }
    return new VersionedMap(table, this.size - 1)
  }

  keys(): readonly Key[] {
    return this.#table.keys.filter((_, index) => this.#at(index) !== undefined)
  }

  values(): readonly Value[] {
    if (this.#values !== undefined) return this.#values
    const values = new Array<Value>(this.size)
    for (let index = 0, count = 0; count < this.size; index++) {
      const change = this.#at(index)
      if (change !== undefined) values[count++] = change.value as Value
    }
    this.#values = values
    return values
  }

  /**
   * The differences that turn `older` into this map when they are applied in order. Takes time in proportion to the changes
   * between them. Undefined unless `older` is an earlier version in the same table.
   */
  since(older: VersionedMap<Key, Value>): readonly Difference<Key, Value>[] | undefined {
    const { log, keys } = this.#table
    if (older.#table !== this.#table || older.#version > this.#version) return undefined
    return [...new Set(log.slice(older.#version, this.#version))]
      .sort((a, b) => a - b)
      .map(index => ({ key: keys[index]!, before: older.#at(index)?.value, after: this.#at(index)?.value }))
      .filter(({ before, after }) => before !== after)
  }

  /**
   * Splits the table into groups of `GROUP_ENTRIES` indexes, and returns the result of `map` for the entries of each
   * group. A group whose entries were all removed is mapped as an empty list. The results are cached, and only the
   * groups that differ from the last call are mapped again, so a sum or a minimum over a large map is cheap.
   * @param map a pure function, and the same object in each call
   * @returns a list that the next call changes
   */
  mapGroups<Result>(map: (values: readonly Value[], keys: readonly Key[]) => Result): readonly Result[] {
    const table = this.#table
    table.mapped ??= new Map()
    const mapped = table.mapped.getOrInsert(map, { version: this.#version, results: [] })
    const { version, results } = mapped
    // The cached results belong to `version`, which may be older or newer than this map.
    const changed = table.log.slice(Math.min(version, this.#version), Math.max(version, this.#version))
    for (const group of new Set(changed.map(index => Math.floor(index / GROUP_ENTRIES))))
      if (group < results.length) results[group] = map(...this.#group(group))
    while (results.length * GROUP_ENTRIES < table.keys.length)
      results.push(map(...this.#group(results.length)))
    mapped.version = this.#version
    return results as Result[]
  }

  #group(group: number): [Value[], Key[]] {
    const values: Value[] = []
    const keys: Key[] = []
    for (let index = group * GROUP_ENTRIES; index < (group + 1) * GROUP_ENTRIES; index++) {
      const change = this.#at(index)
      if (change === undefined) continue
      values.push(change.value as Value)
      keys.push(this.#table.keys[index]!)
    }
    return [values, keys]
  }

  #find(key: Key): Change<Value> | undefined {
    const change = this.#visible(newestChange(this.#table, key))
    return change?.index === REMOVED ? undefined : change
  }

  /**
   * Returns the change that gives the entry at an index of the table, or undefined if this version has no entry there.
   */
  #at(index: number): Change<Value> | undefined {
    const change = this.#visible(this.#table.changes[index])
    return change?.index === index ? change : undefined
  }

  /** Follows a key's changes back to the newest one that this version sees. */
  #visible(newest: Change<Value> | undefined): Change<Value> | undefined {
    let change = newest
    while (change !== undefined && change.version > this.#version) change = change.before
    return change
  }

  /** Returns a table to which a change may be added: this version's own, or a copy (see the top of the file). */
  #writable(): BackingTable<Key, Value> {
    const table = this.#table
    // The empty map is shared by all users, so its table is never written.
    const isNewest = this.size > 0 && table.log.length === this.#version
    if (isNewest && this.#version <= 2 * this.size + SPARE_CHANGES) return table
    return tableOf(this.keys() as Key[], this.values())
  }
}

function newestChange<Key, Value>(table: BackingTable<Key, Value>, key: Key): Change<Value> | undefined {
  const index = table.indexes.get(key)
  return index === undefined ? undefined : table.changes[index]
}

function tableOf<Key, Value>(keys: Key[], values: readonly Value[]): BackingTable<Key, Value> {
  const indexes = new Map<Key, number>()
  for (let index = 0; index < keys.length; index++) indexes.set(keys[index]!, index)
  const changes = values.map(
    (value, index): Change<Value> => ({ version: 0, index, value, before: undefined }),
  )
  return { keys, indexes, changes, log: [], mapped: undefined }
}

const EMPTY: VersionedMap<unknown, unknown> = VersionedMap.of([], key => key)
