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
  /** Shards with a command that one more crash would make a dead letter. */
  readonly #atLastAttempt = new Set<object>()
  readonly #delayed = new Set<() => void>()
  #owner: object | undefined

  /**
   * Delays all activities until `endLastAttempt`. If an activity crashed the process now, the command would get the
   * blame.
   */
  beginLastAttempt(shard: object): void {
    this.#atLastAttempt.add(shard)
  }

  endLastAttempt(shard: object): void {
    if (!this.#atLastAttempt.delete(shard) || this.#atLastAttempt.size > 0) return
    const delayed = [...this.#delayed]
    this.#delayed.clear()
    for (const wake of delayed) wake()
  }

  /** Whether activities must wait. If so, `wake` is called when they may begin. */
  delaysActivities(wake: () => void): boolean {
    if (this.#atLastAttempt.size === 0) return false
    this.#delayed.add(wake)
    return true
  }

  /** Notes that the shard has suspects. From then on, the shards take turns. */
  suspect(shard: object): void {
    this.#suspicious.add(shard)
  }

  /** Whether the shard may proceed now. If not, `wake` is called when that may have changed. */
  mayProceed(shard: object, wake: () => void): boolean {
    if (this.#suspicious.size === 0 || this.#owner === undefined || this.#owner === shard) return true
    this.#waiting.set(shard, wake)
    return false
  }

  /** Takes the lock if any shard has suspects. */
  take(shard: object): void {
    if (this.#suspicious.size > 0) this.#owner ??= shard
  }

  /**
   * Releases the lock, and wakes the shards that wait. Call this when the shard has no marked commands left, or has
   * stopped.
   */
  over(shard: object): void {
    this.endLastAttempt(shard)
    this.#suspicious.delete(shard)
    this.#waiting.delete(shard)
    if (this.#owner === shard) this.#owner = undefined
    if (this.#owner !== undefined) return
    const waiting = [...this.#waiting.values()]
    this.#waiting.clear()
    for (const wake of waiting) wake()
  }
}
