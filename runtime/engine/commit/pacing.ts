/**
 * The loop's part in the pace of the journal: how many commands a commit takes, and which pauses are used for
 * materialization. They follow the engine's clock. The writer's own part is in journal/sqlite/writer/pacing.ts.
 */
import type { Commit } from '../../../actors/model/commit.js'
import type { Clock } from '../../../actors/ports/clock.js'
import { patchedBytesOf } from '../step/actor-instance.js'

/** For fewer commands, a second commit costs more than it saves. */
const COMMANDS_MIN = 48
/** Encoding and dispatching a command take about as long as stepping it, so all commands take that many times the steps of half. */
const WHOLE_PER_HALF = 4
/** The weight of the latest commit in the average. */
const WEIGHT = 1 / 8

/**
 * Decides whether to commit half of the waiting commands while the other half is stepped. Senders that wait for their replies
 * otherwise all end up in one commit, and stepping and writing alternate instead of overlapping.
 *
 * Two commits take longer than one if the disk is slow, so the halves are committed apart only while a commit takes less time than
 * this thread needs for all those commands.
 */
export class CommitOverlap {
  readonly #clock: Clock
  #commitMs: number | undefined
  #sentAt = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Steps up to `max` of the waiting commands, for a commit that is sent at once. @param step steps that many */
  fill(waiting: number, max: number, step: (count: number) => void): void {
    const half = Math.ceil(waiting / 2)
    if (waiting < COMMANDS_MIN || half >= max || this.#commitMs === undefined) return step(max)
    const began = this.#clock.elapsed()
    step(half)
    if (WHOLE_PER_HALF * (this.#clock.elapsed() - began) <= this.#commitMs) step(max - half)
  }

  sent(): void {
    this.#sentAt = this.#clock.elapsed()
  }

  completed(): void {
    const ms = this.#clock.elapsed() - this.#sentAt
    const average = this.#commitMs ?? ms
    // A single pause, such as a WAL checkpoint, says little about the next commit.
    this.#commitMs = average + WEIGHT * (Math.min(ms, 2 * average + 1) - average)
  }
}

const RECORD_BYTES_MIN = 4 * 1024
const RECORD_BYTES_PER_MS = 64
const INTERVAL_MS_MAX = 2_000

/**
 * Decides how long a pause must be for commits to be materialized in it. A commit holds only what has changed in a large
 * record, but the tables get all of it. So the larger the records, the more time must pass between two materializations.
 */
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
