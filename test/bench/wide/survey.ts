/** What a group of the wide bench works with: a runtime, its command line, and the measurement of one row. */
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { call } from '#test/scenarios/cli/in-process.ts'
import { inFlight } from '../in-flight.ts'
import { actors } from './actors.ts'

export interface Group {
  readonly name: string
  /** The number of actors, entries or steps in the small run. The large run has `SIZE_FACTOR` times as many. */
  readonly size: number
  run(survey: Survey, size: number): Promise<void>
}

export const SIZE_FACTOR = 10

export interface Row {
  readonly name: string
  /** An earlier row of the group that does the least comparable work. A baseline itself has none. */
  readonly baseline: string | undefined
  readonly microseconds: number
}

/**
 * A row counts the CPU time of all threads of this process, and that of the commands that it runs, without their start.
 */
export class Survey implements AsyncDisposable {
  readonly rows: Row[] = []
  readonly path: string
  runtime!: EmbeddedRuntime
  #commandsMs = 0

  constructor(path: string) {
    this.path = path
  }

  /**
   * A stop brings the tables up to date, so no earlier work is left for the next row. The cache is empty afterwards.
   */
  async restart(): Promise<void> {
    await this.runtime?.stop()
    const logger = { warn() {}, error: console.error }
    this.runtime = (await createRuntime({ actors, path: this.path, logger })) as EmbeddedRuntime
  }

  /** Notes the CPU time of `work` for each of its units, such as actors or entries. */
  async measure(name: string, units: number, work: () => Promise<unknown>, baseline?: string): Promise<void> {
    const before = this.#cpuMs
    await work()
    this.rows.push({ name, baseline, microseconds: (1_000 * (this.#cpuMs - before)) / units })
  }

  /** Notes the least CPU time of several calls. The first would also pay for compiling its SQL. */
  async measureCall(name: string, work: () => Promise<unknown>, baseline?: string): Promise<void> {
    for (let tries = 0; tries < 6; tries++) await this.measure(name, 1, work, baseline)
    this.rows.push(this.rows.splice(-6).reduce((a, b) => (a.microseconds < b.microseconds ? a : b)))
  }

  async command(...args: string[]): Promise<void> {
    const { code, stderr, cpuMs } = await call(this.path, args)
    if (code !== 0) throw new Error(`perdure ${args.join(' ')} ended with ${code}: ${stderr}`)
    this.#commandsMs += cpuMs
  }

  get #cpuMs(): number {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1_000 + this.#commandsMs
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.runtime?.stop()
  }
}

export function times(count: number, work: (n: number) => Promise<unknown>, atOnce = 32): Promise<void> {
  return inFlight(count, atOnce, work, () => {})
}

/** Reads that many items, or all. */
export async function take(items: AsyncIterable<unknown>, count = Number.POSITIVE_INFINITY): Promise<void> {
  let taken = 0
  for await (const _ of items) if (++taken === count) return
}
