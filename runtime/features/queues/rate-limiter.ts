/** Limits the starts of attempts to a rate. */

/** How far back missed starts are made up for. */
const CATCH_UP_MS = 100
/** After a pause this long nothing is made up for. */
const IDLE_MS = 1_000

/**
 * Spaces starts evenly. Starts that were missed during a commit or a late timer are made up for, but a sliding window keeps
 * the number in any second at `perSecond`, rounded up. The rate is an argument because workers may change it.
 */
export class RateLimiter {
  /** When the last start was due. */
  #dueAt = Number.NEGATIVE_INFINITY
  /** Times of recent starts, oldest first; at most two windows. */
  readonly #starts: number[] = []

  /** The time from which the earlier starts no longer delay any further start. */
  idleAt = Number.NEGATIVE_INFINITY

  /** The earliest time of the next start. */
  nextAt(perSecond: number): number {
    const intervalMs = 1_000 / perSecond
    const window = Math.ceil(perSecond)
    const first = this.#starts.at(-window) ?? Number.NEGATIVE_INFINITY
    // The first bound spaces the starts evenly. The second is the sliding window, which limits the starts that make up
    // for missed ones.
    return Math.max(this.#dueAt + intervalMs, first + window * intervalMs)
  }

  /** Records a start at `now`. */
  take(perSecond: number, now: number): void {
    const dueAt = this.#dueAt + 1_000 / perSecond
    // A late start is dated back to when it was due, but by at most `CATCH_UP_MS`, so that the next starts may follow
    // sooner. A start that is more than `IDLE_MS` late is not dated back.
    this.#dueAt = now - dueAt > IDLE_MS ? now : Math.max(dueAt, now - CATCH_UP_MS)
    const window = Math.ceil(perSecond)
    this.idleAt = now + (window * 1_000) / perSecond
    const isLong = this.#starts.push(now) > 2 * window
    if (isLong) this.#starts.splice(0, this.#starts.length - window)
    // A rate that is never reached would keep a whole window of old starts. So the older half is dropped once it is
    // more than twice `IDLE_MS` old.
    else if (now - this.#starts[this.#starts.length >> 1]! > 2 * IDLE_MS)
      this.#starts.splice(0, this.#starts.length >> 1)
  }
}
