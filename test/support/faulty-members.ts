/** Members in child processes (faulty-member.ts), each restarted when it is killed, as by a supervisor. */
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { Kvm } from '@nats-io/kv'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { type ClusterApi, clusterApi } from '#runtime/api/nats/cluster-api.ts'
import { type ClusterAccess, openCluster } from '#runtime/api/nats/connect-cluster.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { type Client, connect } from '#runtime/index.ts'
import {
  type NatsServer,
  type ServerOptions,
  startNatsServer,
} from '#runtime/tools/testing/nats-server/start-server.ts'
import { ChildProgram } from './child-program.ts'
import { archive, counter, dice, ticker, unborn, worker } from './faulty-actors.ts'
import { connectionTo, jetstreamOf } from './nats/nats-fixture.ts'
import { memberLimits, shortLease, testLimits } from './timeouts.ts'

const PROGRAM = new URL('./faulty-member.ts', import.meta.url)

/** A short lease, so that tests do not wait long for a failover. */
const SHORT = { ...testLimits, ...shortLease(1_200), leaseMarginMs: 150 }

export interface Fleet {
  readonly name: string
  readonly shards: number
  readonly limits?: Partial<Limits>
  readonly isBundled?: boolean
  /** The key of a killed member is removed at once, so that no short lease is needed. */
  readonly removesDead?: boolean
}

type Env = Readonly<Record<string, string>>

export class FaultyMembers {
  readonly directory = mkdtempSync(join(tmpdir(), 'perdure-faulty-'))
  /** The members that died unexpectedly, in order. */
  readonly deaths: string[] = []
  readonly server: NatsServer
  readonly #fleet: Fleet
  readonly #closes: (() => Promise<void>)[] = []
  readonly #children = new Map<string, ChildProgram>()
  #isStopping = false
  #removeKey: ((member: string) => Promise<void>) | undefined

  private constructor(server: NatsServer, fleet: Fleet) {
    this.server = server
    this.#fleet = fleet
  }

  /** Starts a server for the members. Everything is stopped when the test ends. */
  static async on(
    t: Pick<TestContext, 'after'>,
    fleet: Fleet,
    server: ServerOptions = {},
  ): Promise<FaultyMembers> {
    const members = new FaultyMembers(await startNatsServer(server), fleet)
    t.after(async () => {
      await Promise.all(members.#closes.map(close => close()))
      await members.stop('SIGKILL')
      await members.server.stop()
      rmSync(members.directory, { recursive: true, force: true, maxRetries: 5 })
    })
    if (fleet.removesDead) {
      const js = jetstreamOf(await connectionTo(t, members.server.url))
      members.#removeKey = async member =>
        (await new Kvm(js).open(namesOf(fleet.name).membersBucket)).purge(member)
    }
    return members
  }

  /** Resolves once the member has joined, or has died before joining. */
  async start(member: string, env: Env = {}): Promise<ChildProcess> {
    const { limits = {}, name, shards, isBundled, removesDead } = this.#fleet
    const options = {
      path: join(this.directory, member),
      limits: { ...(removesDead ? memberLimits : SHORT), ...limits },
      cluster: { servers: this.server.url, name, shards, member },
    }
    const child = new ChildProgram(PROGRAM, [JSON.stringify(options)], { env, isBundled })
    this.#children.set(member, child)
    child.process.once('exit', (_, signal) => {
      if (this.#isStopping || this.#children.get(member) !== child) return
      this.deaths.push(member)
      if (signal === 'SIGKILL') void this.#restart(member, child, env)
    })
    await child.ready().catch(() => {})
    return child.process
  }

  async #restart(member: string, killed: ChildProgram, env: Env): Promise<void> {
    if (this.#removeKey !== undefined) await this.#removeKey(member)
    if (this.#children.get(member) === killed) await this.start(member, env)
  }

  child(member: string): ChildProcess {
    return this.#children.get(member)!.process
  }

  /** Ends a member without restarting it. */
  async end(member: string, signal: NodeJS.Signals): Promise<void> {
    const child = this.#children.get(member)!
    this.#children.delete(member)
    await child.end(signal)
  }

  /** Ends all members without restarting them. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.#isStopping = true
    await Promise.all([...this.#children.keys()].map(member => this.end(member, signal)))
    this.#isStopping = false
  }

  /** Where a member keeps a shard. */
  journal(member: string, shard: number): string {
    return join(this.directory, member, `shard-${shard}`)
  }

  async client(limits: Partial<Limits> = {}): Promise<Client> {
    const client = await connect({
      actors: [archive, counter, dice, ticker, unborn, worker],
      servers: this.server.url,
      name: this.#fleet.name,
      limits: { ...testLimits, ...limits },
    })
    this.#closes.push(async () => client[Symbol.asyncDispose]())
    return client
  }

  async reach(): Promise<{ api: ClusterApi; reach: ClusterAccess }> {
    const limits = limitsWith(testLimits)
    const reach = await openCluster({
      cluster: { servers: this.server.url, name: this.#fleet.name },
      clock: new SystemClock(),
      limits,
      mintId: mintCommandId,
    })
    this.#closes.push(() => reach.close())
    return { reach, api: clusterApi(reach.client, { limits, mintId: mintCommandId }) }
  }
}
