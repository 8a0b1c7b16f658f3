/**
 * Decides whether to commit half of the waiting commands while the other half is stepped. Senders that wait for their replies
 * otherwise all end up in one commit, and stepping and writing alternate instead of overlapping.
 *
 * Two commits take longer than one if the disk is slow, so the halves are committed apart only while a commit takes less time than
 * this thread needs for all those commands.
 */
import type { Clock } from '../../../actors/ports/clock.js'

/** For fewer commands, a second commit costs more than it saves. */
const COMMANDS_MIN = 48
/** Encoding and dispatching a command take about as long as stepping it, so all commands take that many times the steps of half. */
const WHOLE_PER_HALF = 4
/** The weight of the latest commit in the average. */
const WEIGHT = 1 / 8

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
    // A single pause, such as a checkpoint, says little about the next commit.
    this.#commitMs = average + WEIGHT * (Math.min(ms, 2 * average + 1) - average)
  }
}
