/** A cluster in this process whose NATS server a test reconfigures, as an operator would. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import { type ClusterAccess, openCluster } from '#runtime/api/nats/connect-cluster.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { ClusterSettings } from '#runtime/hosts/member/compose-cluster.ts'
import { clusterFindings } from '#runtime/hosts/member/doctor/cluster-findings.ts'
import {
  type AnyDefinition,
  type Client,
  connect,
  type Runtime,
  type RuntimeOptions,
} from '#runtime/index.ts'
import {
  type NatsServer,
  type ServerOptions,
  startNatsServer,
} from '#runtime/tools/testing/nats-server/start-server.ts'
import { between, type Link } from './faults/link.ts'
import { joinMember } from './members.ts'
import { inspectionLimits, memberLimits } from './timeouts.ts'
import { until, untilCostly } from './until.ts'

const LIMITS = { ...memberLimits, leaveMsMax: 100, shardRetryMs: 50, streamsCheckMs: 200 }

export class OperatedCluster {
  server!: NatsServer
  /** Messages of all members and clients, with their fields. */
  log = ''
  /** What members have passed to `onFailed`. */
  readonly failures: Error[] = []
  readonly #directory = mkdtempSync(join(tmpdir(), 'perdure-operated-'))
  readonly #actors: readonly AnyDefinition[]
  readonly #ends: (() => Promise<void>)[] = []
  #access: Promise<ClusterAccess> | undefined

  private constructor(actors: readonly AnyDefinition[]) {
    this.#actors = actors
  }

  static async open(
    t: TestContext,
    actors: readonly AnyDefinition[],
    options: ServerOptions = {},
  ): Promise<OperatedCluster> {
    const cluster = new OperatedCluster(actors)
    cluster.server = await startNatsServer({ storeDir: cluster.path('nats'), ...options })
    t.after(async () => {
      for (const end of cluster.#ends.reverse()) await end()
      await cluster.server.stop()
      rmSync(cluster.#directory, { recursive: true, force: true, maxRetries: 20 })
    })
    return cluster
  }

  path(name: string): string {
    return join(this.#directory, name)
  }

  /** On the same port, and by default with the same data. */
  async replaceServer(options: ServerOptions = {}): Promise<void> {
    const { port, storeDir } = this.server
    await this.server.stop()
    this.server = await startNatsServer({ port, storeDir, ...options })
  }

  async link(): Promise<Link> {
    const link = await between(this.server.url)
    this.#ends.push(() => link.close())
    return link
  }

  async member(
    directory: string,
    settings: Partial<ClusterSettings> = {},
    limits: Partial<Limits> = {},
    options: Partial<RuntimeOptions> = {},
  ): Promise<Runtime> {
    const member = await joinMember({
      ...this.#options(limits),
      ...options,
      path: this.path(directory),
      control: false,
      cluster: { servers: this.server.url, shards: 1, ...settings },
      onFailed: error => this.failures.push(error),
    })
    this.#ends.push(() => member.stop())
    return member
  }

  async client(): Promise<Client> {
    const client = await connect({ authorize: () => true, ...this.#options({}), servers: this.server.url })
    this.#ends.push(() => client.close())
    return client
  }

  /** One connection for all checks, made at the first call. */
  access(): Promise<ClusterAccess> {
    this.#access ??= this.accessTo(this.server.url, inspectionLimits)
    return this.#access
  }

  async accessTo(servers: string, limits: Partial<Limits>): Promise<ClusterAccess> {
    const access = await openCluster({
      cluster: { servers },
      clock: new SystemClock(),
      limits: limitsWith(limits),
      mintId: mintCommandId,
    })
    this.#ends.push(() => access.close())
    return access
  }

  /** Waits until the doctor has such a finding, as `verdict about: found; advice`. */
  async finds(pattern: RegExp, monitorUrl = this.server.monitorUrl): Promise<void> {
    const cluster = { ...(await this.access()), clock: new SystemClock() }
    const options = { cluster: { servers: this.server.url }, monitor: [monitorUrl] }
    let lines: string[] = []
    const look = async () => {
      const findings = await clusterFindings(cluster, options)
      lines = findings.map(({ verdict, about, found, advice }) => `${verdict} ${about}: ${found}; ${advice}`)
      return lines.find(line => pattern.test(line))
    }
    await untilCostly(look, () => lines.join('\n'))
  }

  #options(limits: Partial<Limits>) {
    const note = (fields: object, message: string): void => {
      this.log += `${message} ${JSON.stringify(fields)}\n`
    }
    return {
      actors: this.#actors,
      limits: { ...LIMITS, ...limits },
      logger: { warn: note, error: note },
    }
  }
}

/** Waits until a probe responds with such a status and text. */
export async function probed(member: Runtime, route: 'healthz' | 'readyz', pattern: RegExp): Promise<void> {
  let seen = ''
  const look = async () => {
    const response = await member.fetch(new Request(`http://localhost/${route}`))
    seen = `${response.status} ${await response.text()}`
    return pattern.test(seen) || undefined
  }
  await until(look, () => seen)
}
