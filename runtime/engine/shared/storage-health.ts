/**
 * Why commits cannot be stored at present, for `/readyz`, metrics and the log.
 *
 * Invariant: each problem is logged once when it begins and once when it is over.
 */
import type { HostLogger } from '../../util/default-logger.js'

/** Where commits are stored: the data directory, and the streams of a cluster, which may be full (`cluster`) or missing (`streams`). */
export const storageLocations = ['journal', 'cluster', 'streams'] as const

export type StorageLocation = (typeof storageLocations)[number]

/** @param reason undefined: commits can be stored again. */
type ShardListener = (reason: string | undefined) => void

export class StorageHealth {
  readonly #logger: HostLogger
  /** For each place, the shards that cannot store there, and why. */
  readonly #troubles = new Map<StorageLocation, Map<number | undefined, string>>()
  readonly #listeners = new Map<number, ShardListener>()

  constructor(logger: HostLogger) {
    this.#logger = logger
  }

  /** Reports that commits cannot be stored. @param shard whose commits they are, in a cluster. */
  fails(place: StorageLocation, reason: string, shard?: number): void {
    const known = this.#troubles.get(place) ?? new Map<number | undefined, string>()
    const [isFirst, isNew] = [known.size === 0, !known.has(shard)]
    this.#troubles.set(place, known.set(shard, reason))
    if (isFirst)
      this.#logger.error({ place, reason }, 'commits cannot be stored at present; they will be tried again')
    if (isNew && shard !== undefined) this.#listeners.get(shard)?.(reason)
  }

  /** Reports that commits can be stored, or that the shard has no more to store. */
  works(place: StorageLocation, shard?: number): void {
    const known = this.#troubles.get(place)
    if (known?.delete(shard) !== true) return
    if (shard !== undefined) this.#listeners.get(shard)?.(undefined)
    if (known.size > 0) return
    this.#troubles.delete(place)
    this.#logger.warn({ place }, 'commits can be stored again')
  }

  /** Tells the owner of a shard why its commits cannot be stored, and when they can. One listener for each shard. Returns a function that removes it. */
  onShard(shard: number, listener: ShardListener): () => void {
    this.#listeners.set(shard, listener)
    return () => {
      if (this.#listeners.get(shard) === listener) this.#listeners.delete(shard)
    }
  }

  /** Undefined when there is no problem. */
  get trouble(): string | undefined {
    return (
      [...this.#troubles.values()].flatMap(known => [...known.values()].slice(0, 1)).join('; ') || undefined
    )
  }

  /** Why commits of that shard cannot be stored; undefined when they can. */
  troubleOf(shard: number): string | undefined {
    return [...this.#troubles.values()].flatMap(known => known.get(shard) ?? []).join('; ') || undefined
  }

  troubleWith(place: StorageLocation): string | undefined {
    return this.#troubles.get(place)?.values().next().value
  }

  has(place: StorageLocation): boolean {
    return this.#troubles.has(place)
  }
}
