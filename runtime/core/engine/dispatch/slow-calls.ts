/**
 * Gives more time to a call whose function has returned after its default timeout: later attempts get twice the time
 * that it took, up to an hour. This is kept only in memory.
 */
import { BoundedMap } from '#actors/util/bounded-map.ts'

const CALLS_MAX = 10_000
const ALLOWED_MS_MAX = 3_600_000

export class SlowCalls {
  readonly #allowedMs = new BoundedMap<string, number>(CALLS_MAX)

  note(call: string, tookMs: number): void {
    const ms = Math.min(ALLOWED_MS_MAX, 2 * Math.round(tookMs))
    this.#allowedMs.keep(call, Math.max(ms, this.allowedMs(call) ?? 0))
  }

  allowedMs(call: string): number | undefined {
    return this.#allowedMs.get(call)
  }
}
