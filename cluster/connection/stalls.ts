/** Collects the failures of work that is retried without a limit, and names the work that has been failing for long. */
import type { Clock } from '#actors/ports/clock.ts'

interface Failures {
  readonly since: number
  readonly last: number
  readonly why: string
}

export class Stalls {
  readonly #clock: Clock
  readonly #ms: number
  readonly #failures = new Map<string, Failures>()

  /** @param ms how long work must fail to count as stalled. It is forgotten after as long without a failure. */
  constructor(clock: Clock, ms: number) {
    this.#clock = clock
    this.#ms = ms
  }

  /** @param work names it for users, as in `appending to the log of shard 3` */
  failed(work: string, why: string): void {
    const last = this.#clock.elapsed()
    const known = this.#failures.get(work)
    const since = known !== undefined && last - known.last <= this.#ms ? known.since : last
    this.#failures.set(work, { since, last, why })
  }

  /** The work has succeeded, or is no longer needed. */
  ended(work: string): void {
    this.#failures.delete(work)
  }

  get problem(): string | undefined {
    const now = this.#clock.elapsed()
    for (const [work, { since, last, why }] of this.#failures)
      if (last - since >= this.#ms && now - last <= this.#ms) return `${work} keeps failing: ${why}`
    return undefined
  }
}
