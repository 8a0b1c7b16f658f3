/**
 * Decides how long a pause must be for commits to be materialized in it. A commit holds only what has changed in a large
 * record, but the tables get all of it. So the larger the records, the more time must pass between two materializations.
 */
import type { Commit } from '../../actors/model/commit.js'
import { patchedBytesOf } from './step/actor-instance.js'

const RECORD_BYTES_MIN = 4 * 1024
const RECORD_BYTES_PER_MS = 64
const INTERVAL_MS_MAX = 2_000

export class MaterializationPace {
  #lastAt = Number.NEGATIVE_INFINITY
  /** Of the largest record since then. */
  #bytes = 0

  committed({ records }: Commit): void {
    for (const { record } of records) this.#bytes = Math.max(this.#bytes, patchedBytesOf(record))
  }

  materialized(now: number): void {
    this.#lastAt = now
    this.#bytes = 0
  }

  /** How much longer the next materialization must wait; 0 or less if it need not. */
  leftMs(now: number): number {
    if (this.#bytes < RECORD_BYTES_MIN) return 0
    return this.#lastAt + Math.min(INTERVAL_MS_MAX, this.#bytes / RECORD_BYTES_PER_MS) - now
  }
}
