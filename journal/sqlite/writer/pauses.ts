/** Predicts the pause between a commit's report and the next commit, so that background work can end before it does. */

/** After this long without a commit, none is expected. */
export const QUIET_MS = 10

/** The rest of a pause is left for ending the transaction. */
const USED_SHARE = 0.5

export class Pauses {
  #begunAt = Number.NEGATIVE_INFINITY
  #lastMs = 0

  /** Call when a commit is reported. */
  begin(): void {
    this.#begunAt = performance.now()
  }

  /** Call when a commit arrives. */
  end(): void {
    this.#lastMs = this.#ms
  }

  get expectsCommit(): boolean {
    return this.#ms < QUIET_MS
  }

  /** Whether the next commit is expected soon, if this pause is as long as the last. */
  get isEnding(): boolean {
    const ms = this.#ms
    return ms >= this.#lastMs * USED_SHARE && ms < QUIET_MS
  }

  get #ms(): number {
    return performance.now() - this.#begunAt
  }
}
