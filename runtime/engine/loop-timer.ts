/**
 * Schedules the turns of a host's loop: soon after a wake-up, or at a set time.
 *
 * Invariant: at most one turn is scheduled, and none while the loop is paused.
 */
import type { Clock } from '../../actors/ports/clock.js'

export class LoopTimer {
  readonly #clock: Clock
  readonly #turn: () => void
  #cancels: (() => void)[] = []
  #isSoon = false
  #isPaused = false

  constructor(clock: Clock, turn: () => void) {
    this.#clock = clock
    this.#turn = turn
  }

  /** Schedules a turn soon and cancels any other. */
  soon(): void {
    if (this.#isSoon || this.#isPaused) return
    this.#isSoon = true
    this.cancel()
    this.#clock.soon(() => {
      this.#isSoon = false
      if (!this.#isPaused) this.#turn()
    })
  }

  /** Schedules a turn, or `task`, after that many milliseconds. Infinity means never. */
  in(delayMs: number, task = () => this.soon()): void {
    if (Number.isFinite(delayMs)) this.#cancels.push(this.#clock.after(delayMs, task))
  }

  /** Pauses the loop for that many milliseconds, ignoring wake-ups; then schedules a turn. */
  backOff(forMs: number): void {
    this.cancel()
    this.#isPaused = true
    this.in(forMs, () => {
      this.#isPaused = false
      this.soon()
    })
  }

  /** Cancels everything that is scheduled. */
  cancel(): void {
    for (const cancel of this.#cancels) cancel()
    this.#cancels = []
  }
}
