/**
 * When to kill the runtime: at random moments, one in each of equal parts of the input. Each moment is a position in
 * the input plus some milliseconds, so that it may hit any phase: a step, a commit, a charge, or the restart after the
 * previous kill.
 */
import { Random } from './random.ts'

const delayMsMax = 40
/** Milliseconds until the next try when no process was running. */
const againMs = 5

interface Moment {
  readonly progress: number
  readonly delayMs: number
}

export class KillPlan {
  readonly #moments: Moment[]
  readonly #kill: () => boolean
  /** The number of kills whose moment has been reached, but which have not hit a process yet. */
  #coming = 0
  #allDone: (() => void) | undefined

  /** `kill` returns whether there was a process to kill. */
  constructor(kills: number, seed: number, kill: () => boolean) {
    const random = new Random(seed)
    this.#moments = Array.from({ length: kills }, (_, index) => ({
      progress: (index + random.fraction()) / kills,
      delayMs: random.fraction() * delayMsMax,
    }))
    this.#kill = kill
  }

  /** Reports how much of the input has been sent, from 0 to 1. */
  reach(progress: number): void {
    while (this.#moments.length > 0 && this.#moments[0]!.progress <= progress) {
      this.#coming++
      setTimeout(() => this.#strike(), this.#moments.shift()!.delayMs)
    }
  }

  /** Resolves when all planned kills are done. */
  async done(): Promise<void> {
    this.reach(1)
    if (this.#coming > 0)
      await new Promise<void>(resolve => {
        this.#allDone = resolve
      })
  }

  #strike(): void {
    if (!this.#kill()) {
      setTimeout(() => this.#strike(), againMs)
      return
    }
    this.#coming--
    if (this.#coming === 0) this.#allDone?.()
  }
}
