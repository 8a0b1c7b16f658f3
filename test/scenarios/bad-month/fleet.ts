/** The processes of the shop: one embedded runtime, or the members of a cluster. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { ChildProgram } from '#test/support/child-program.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import type { Build, Call } from './checkout.ts'
import type { Response, Setting, ToChild } from './shop-child.ts'

const PROGRAM = new URL('./shop-child.ts', import.meta.url)

export interface Caller {
  readonly ended: Promise<unknown>
  /** Sends SIGKILL, and resolves when another process has taken its place. */
  kill(): Promise<void>
}

type Serve = (call: Call, caller: Caller) => Promise<Response>

/** The options of an embedded runtime, or with `servers` of two members. */
export function processesOf(path: string, servers: string | undefined): Setting['options'][] {
  if (servers === undefined) return [{ path }]
  // The date of the server does not move.
  const limits = { ...memberLimits, clockSkewMsMax: 10_000 * 86_400_000 }
  return ['a', 'b'].map(name => ({ path: join(path, name), limits, cluster: { servers, shards: 4 } }))
}

export class Fleet {
  /** The time that has passed since the month began. */
  aheadMs = 0
  #build: Build = 'good'
  readonly #processes: { child: ChildProgram; aheadMs?: number; metrics?: string }[] = []
  readonly #options: readonly Setting['options'][]
  readonly #serve: Serve

  /** @param options of each process */
  constructor(options: readonly Setting['options'][], serve: Serve) {
    this.#options = options
    this.#serve = serve
  }

  /** Replaces one process after the other. */
  async deploy(build: Build): Promise<void> {
    this.#build = build
    for (const index of this.#options.keys()) await this.#replace(index, 'SIGTERM')
  }

  async advance(ms: number): Promise<void> {
    this.aheadMs += ms
    for (const { child } of this.#processes) tell(child, { aheadMs: this.aheadMs })
    for (const index of this.#options.keys()) await this.#hasDate(index)
  }

  /** The metrics of all processes, as Prometheus reads them. */
  async metrics(): Promise<string> {
    const pages = this.#processes.map(running => {
      running.metrics = undefined
      tell(running.child, { scrape: true })
      return until(() => running.metrics)
    })
    return (await Promise.all(pages)).join('\n')
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map(({ child }) => child.end()))
  }

  async #replace(index: number, signal: NodeJS.Signals): Promise<void> {
    await this.#processes[index]?.child.end(signal)
    // A cluster would refuse that build.
    const options = { ...this.#options[index], acceptBrokenRuns: this.#build === 'changedStep' }
    const setting: Setting = { build: this.#build, aheadMs: this.aheadMs, options }
    const child = new ChildProgram(PROGRAM, [JSON.stringify(setting)])
    const caller = { ended: child.ended(), kill: () => this.#replace(index, 'SIGKILL') }
    this.#processes[index] = { child }
    const started = this.#processes[index]
    // A response may be written to a process that has been killed.
    child.process.stdin!.on('error', () => {})
    child.output.on('line', async line => {
      const { id, call, aheadMs, metrics } = JSON.parse(line)
      if (metrics !== undefined) started.metrics = metrics
      else if (call === undefined) started.aheadMs = aheadMs
      else tell(child, { id, ...(await this.#serve(call, caller)) })
    })
    await this.#hasDate(index)
  }

  async #hasDate(index: number): Promise<void> {
    const running = this.#processes[index]!
    await until(() => running.aheadMs === this.aheadMs || !running.child.isRunning || undefined)
    assert.ok(running.child.isRunning, `a process of the build '${this.#build}' has ended by itself`)
  }
}

function tell(child: ChildProgram, message: ToChild): void {
  child.process.stdin!.write(`${JSON.stringify(message)}\n`)
}
