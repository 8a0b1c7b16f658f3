/** What a group of the wide bench works with: a runtime, its command line, and the measurement of one row. */
import { setTimeout as delay } from 'node:timers/promises'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type AnyDefinition, createRuntime } from '#runtime/index.ts'
import { call } from '#test/scenarios/cli/in-process.ts'
import { inFlight } from '../in-flight.ts'
import { actors } from './actors.ts'

export interface Group {
  readonly name: string
  /** The number of actors, entries or steps in the small run. The large run has `SIZE_FACTOR` times as many. */
  readonly size: number
  /** Whether the runtime is the one member of a cluster. The time of the NATS server is left out. */
  readonly isCluster?: true
  run(survey: Survey, size: number): Promise<void>
}

export const SIZE_FACTOR = 10
const SHARDS = 2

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
  /** The URL of the NATS server, if the runtime is a member. */
  readonly servers: string | undefined
  /** A member has no `shard`. */
  runtime!: EmbeddedRuntime
  #commandsMs = 0

  constructor(path: string, servers?: string) {
    this.path = path
    this.servers = servers
  }

  /**
   * A stop brings the tables up to date, so no earlier work is left for the next row. The cache is empty afterwards.
   */
  async restart(definitions: readonly AnyDefinition[] = actors): Promise<void> {
    await this.runtime?.stop()
    const { path, servers } = this
    const logger = { warn() {}, error: console.error }
    const cluster = servers === undefined ? {} : { cluster: { servers, shards: SHARDS } }
    const runtime = await createRuntime({
      actors: definitions,
      path,
      logger,
      authorize: () => true,
      ...cluster,
    })
    this.runtime = runtime as EmbeddedRuntime
    if (servers !== undefined) await until(() => (runtime as ClusterMember).owned.length === SHARDS)
  }

  /** Also waits for the deploy pass, which would otherwise count as the time of the next rows. */
  async deploy(definitions?: readonly AnyDefinition[]): Promise<void> {
    await this.restart(definitions)
    await until(async () => (await this.runtime.api.system()).deployPasses === undefined)
  }

  /** Returns the id of the largest problem of a kind. */
  async problem(kind: string): Promise<string> {
    const { problems } = await this.runtime.api.problems()
    return problems.find(problem => problem.kind === kind)!.id
  }

  /** Sends a request to the runtime's HTTP API, without a socket. With a body, it is a POST. */
  async request(path: string, body?: object): Promise<void> {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }
    const response = await this.runtime.fetch(new Request(`http://localhost${path}`, body && init))
    const text = await response.text()
    if (!response.ok) throw new Error(`${path} got the status ${response.status}: ${text}`)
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
    const source = this.servers === undefined ? [] : ['--nats', this.servers]
    const { code, stderr, cpuMs } = await call(this.path, [...args, ...source])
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

export async function until(isMet: () => Promise<boolean> | boolean): Promise<void> {
  // A shorter interval would add to the measured CPU time.
  while (!(await isMet())) await delay(40)
}

export function times(count: number, work: (n: number) => Promise<unknown>, atOnce = 32): Promise<void> {
  return inFlight(count, atOnce, work, () => {})
}

/** Reads that many items, or all. */
export async function take(items: AsyncIterable<unknown>, count = Number.POSITIVE_INFINITY): Promise<void> {
  let taken = 0
  for await (const _ of items) if (++taken === count) return
}
