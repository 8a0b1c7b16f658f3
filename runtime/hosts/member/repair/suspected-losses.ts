/**
 * Tells a loss of data in NATS from a stale reply. A leader that is cut off answers for up to 20 s after the others
 * have replaced it, and its streams then seem to have lost their ends.
 */
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'

/**
 * How long a mismatch must last to count as a loss, and the longest gap between two findings of it. Both are multiples
 * of `mismatchCheckMs`.
 */
const LASTING_INTERVALS = 6
const GAP_INTERVALS_MAX = 3

/** A mismatch with one stream, and when it was first and last found, on the monotonic clock. */
interface Finding {
  readonly stream: unknown
  readonly since: number
  readonly last: number
}

export class SuspectedLosses {
  readonly #clock: Clock
  readonly #intervalMs: number
  readonly #startedAt: number
  /**
   * A shard is in one of three states:
   * - It has no key: it has not matched its streams since the member's start, so any mismatch counts as a loss.
   * - Its value is undefined: it has matched its streams, and no mismatch was found since.
   * - It has a finding: it has matched its streams, and a mismatch was found later.
   */
  readonly #findings = new Map<number, Finding | undefined>()

  constructor({ clock, limits }: { readonly clock: Clock; readonly limits: Limits }) {
    this.#clock = clock
    this.#intervalMs = limits.mismatchCheckMs
    this.#startedAt = clock.now()
  }

  /**
   * Notes that a shard has matched its streams. A match from before the member's start is ignored.
   * @param at the time of the match, such as that of a commit that was read from the log, in ms since 1970
   */
  noteMatch(shard: number, at = this.#clock.now()): void {
    if (at >= this.#startedAt) this.#findings.set(shard, undefined)
  }

  noteMismatch(shard: number, stream: unknown): void {
    if (this.isConfirmed(shard)) return
    const last = this.#clock.elapsed()
    const known = this.#findings.get(shard)
    const isSame =
      known !== undefined &&
      known.stream === stream &&
      last - known.last <= GAP_INTERVALS_MAX * this.#intervalMs
    this.#findings.set(shard, { stream, since: isSame ? known.since : last, last })
  }

  /**
   * Whether a mismatch of the shard counts as a loss. At a member's start it does at once, since an operator may be
   * waiting.
   */
  isConfirmed(shard: number): boolean {
    const finding = this.#findings.get(shard)
    if (finding === undefined) return !this.#findings.has(shard)
    return finding.last - finding.since >= LASTING_INTERVALS * this.#intervalMs
  }
}
