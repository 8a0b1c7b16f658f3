/**
 * Why commits cannot be stored at present, for `/readyz`, metrics and the log.
 *
 * Invariant: each problem is logged once when it begins and once when it is over.
 */
import type { HostLogger } from './default-logger.ts'

/**
 * The places in which storing commits can fail:
 * - `journal`: the data directory is full.
 * - `cluster`: the streams of a cluster are full.
 * - `streams`: those streams are missing.
 * - `stalled`: those streams fail in another way, or a journal waits for a lock.
 */
export const storageLocations = ['journal', 'cluster', 'streams', 'stalled'] as const

export type StorageLocation = (typeof storageLocations)[number]

/** @param reason undefined: commits can be stored again. */
type ShardListener = (reason: string | undefined) => void

export class StorageHealth {
  readonly #logger: HostLogger
  /** For each location, the shards that cannot store there, and why. A report without a shard has the key undefined. */
  readonly #problems = new Map<StorageLocation, Map<number | undefined, string>>()
  readonly #listeners = new Map<number, ShardListener>()

  constructor(logger: HostLogger) {
    this.#logger = logger
  }

  /** Reports that commits cannot be stored. @param shard whose commits they are, in a cluster. */
  fails(location: StorageLocation, reason: string, shard?: number): void {
    const known = this.#problems.getOrInsert(location, new Map())
    const [isFirst, isNew] = [known.size === 0, !known.has(shard)]
    known.set(shard, reason)
    if (isFirst)
      this.#logger.error(
        { place: location, reason },
        'commits cannot be stored at present; they will be tried again',
      )
    if (isNew && shard !== undefined) this.#listeners.get(shard)?.(reason)
  }

  /** Reports that commits can be stored, or that the shard has no more to store. */
  works(location: StorageLocation, shard?: number): void {
    const known = this.#problems.get(location)
    if (known?.delete(shard) !== true) return
    if (shard !== undefined) this.#listeners.get(shard)?.(undefined)
    if (known.size > 0) return
    this.#problems.delete(location)
    this.#logger.warn({ place: location }, 'commits can be stored again')
  }

  /** Notifies the owner of a shard why its commits cannot be stored, and when they can. One listener for each shard. Returns a function that removes it. */
  onShard(shard: number, listener: ShardListener): () => void {
    this.#listeners.set(shard, listener)
    return () => {
      if (this.#listeners.get(shard) === listener) this.#listeners.delete(shard)
    }
  }

  /** Undefined when there is no problem. */
  get problem(): string | undefined {
    return (
      [...this.#problems.values()].flatMap(known => [...known.values()].slice(0, 1)).join('; ') || undefined
    )
  }

  /** Why commits of that shard cannot be stored; undefined when they can. */
  problemOfShard(shard: number): string | undefined {
    return [...this.#problems.values()].flatMap(known => known.get(shard) ?? []).join('; ') || undefined
  }

  problemAt(location: StorageLocation): string | undefined {
    return this.#problems.get(location)?.values().next().value
  }

  has(location: StorageLocation): boolean {
    return this.#problems.has(location)
  }
}
