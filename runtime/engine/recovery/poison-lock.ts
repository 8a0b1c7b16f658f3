/**
 * Serializes poison detection among the shards of a process. A crash would otherwise count against the marked command
 * of every shard. So once any shard finds suspects from an earlier process, the shards take turns.
 *
 * Invariant: while such suspects exist, at most one shard runs a detection that began after they were found.
 */
export class PoisonLock {
  /** Shards with suspects from earlier processes. */
  readonly #suspicious = new Set<object>()
  readonly #waiting = new Map<object, () => void>()
  #holder: object | undefined

  suspect(shard: object): void {
    this.#suspicious.add(shard)
  }

  /** Whether the shard may proceed now. If not, `wake` is called when that may have changed. */
  mayProceed(shard: object, wake: () => void): boolean {
    if (this.#suspicious.size === 0 || this.#holder === undefined || this.#holder === shard) return true
    this.#waiting.set(shard, wake)
    return false
  }

  /** Takes the lock if any shard has suspects. */
  take(shard: object): void {
    if (this.#suspicious.size > 0) this.#holder ??= shard
  }

  /** Call when the shard has no marked commands left, or has stopped. */
  over(shard: object): void {
    this.#suspicious.delete(shard)
    this.#waiting.delete(shard)
    if (this.#holder === shard) this.#holder = undefined
    if (this.#holder !== undefined) return
    const waiting = [...this.#waiting.values()]
    this.#waiting.clear()
    for (const wake of waiting) wake()
  }
}
