/** The record of one simulated run: its trace, its event counts and its first failure. */
import { createHash } from 'node:crypto'
import type { Scheduler } from './scheduler.ts'

export class RunRecord {
  readonly counts: Record<string, number> = {}
  readonly #scheduler: Scheduler
  readonly #startMs: number
  readonly #onTrace: ((line: string) => void) | undefined
  readonly #hash = createHash('sha256')
  #failure: string | undefined

  /** @param startMs simulated time at the beginning. */
  constructor(scheduler: Scheduler, startMs: number, onTrace: ((line: string) => void) | undefined) {
    this.#scheduler = scheduler
    this.#startMs = startMs
    this.#onTrace = onTrace
  }

  get failure(): string | undefined {
    return this.#failure
  }

  /** The hash of the whole trace, equal for identical runs. Call it once, at the end. */
  digest(): string {
    return this.#hash.digest('hex')
  }

  readonly count = (what: string): void => {
    this.counts[what] = (this.counts[what] ?? 0) + 1
  }

  readonly trace = (what: string): void => {
    const line = `+${this.#scheduler.now - this.#startMs} ms #${this.#scheduler.steps} ${what}`
    this.#hash.update(`${line}\n`)
    this.#onTrace?.(line)
  }

  readonly fail = (what: string): void => {
    this.#failure ??= what
    this.trace(`FAILED: ${what}`)
  }
}

/** Formats the fields of a log message for the trace. Omits stack traces, which depend on the simulation's caller. */
export function formatFields(facts: object): string {
  return JSON.stringify(facts, (key, value) => (key === 'stack' ? undefined : value))
}
