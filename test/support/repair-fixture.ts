/**
 * A NATS server for one test, with members that can be stopped and restarted on their old directories. The test may
 * alter those directories in between.
 */
import { cp, mkdtemp, readdir, rename, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import { thisProcess } from '#runtime/compose.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { ClusterSettings } from '#runtime/hosts/member/compose-cluster.ts'
import type { AnyDefinition } from '#runtime/index.ts'
import {
  type NatsServer,
  type ServerOptions,
  startNatsServer,
} from '#runtime/tools/testing/nats-server/start-server.ts'
import { parcel, strict } from './http-fixture.ts'
import { joinWithParts } from './members.ts'
import { memberLimits, shortLease } from './timeouts.ts'

/** A single shard, so that a fault in it affects every actor. */
const SHARDS = 1
const LIMITS = { ...memberLimits, leaveMsMax: 500, shardRetryMs: 100, logRemadeWaitMs: 6_000 }

export interface Logged {
  readonly message: string
  readonly facts: Readonly<Record<string, unknown>>
}

export class RepairFixture {
  readonly server: NatsServer
  readonly #directory: string
  readonly #actors: readonly AnyDefinition[]
  readonly #running = new Map<string, ClusterMember>()
  #lease: Partial<Limits> = {}
  /** What every member starts with. Tests of histories that only members have turn `checkpointHistory` off here. */
  settings: Partial<ClusterSettings> = {}
  /** Errors of all members. */
  readonly errors: Logged[] = []
  readonly warnings: Logged[] = []
  /** The limits that each member runs with, by its id. */
  readonly limits = new Map<string, Limits>()

  private constructor(server: NatsServer, directory: string, actors: readonly AnyDefinition[]) {
    this.server = server
    this.#actors = actors
    this.#directory = directory
  }

  static async open(
    t: TestContext,
    actors: readonly AnyDefinition[] = [parcel, strict],
    serverOptions: ServerOptions = {},
  ): Promise<RepairFixture> {
    const directory = await mkdtemp(join(tmpdir(), 'perdure-healing-'))
    const fixture = new RepairFixture(await startNatsServer(serverOptions), directory, actors)
    t.after(async () => {
      await fixture.stopAll().finally(() => fixture.server.stop())
      await rm(directory, { recursive: true, maxRetries: 20 })
    })
    return fixture
  }

  /** For tests that wait until a lease has passed, as members do after a server has lost data. */
  static async withShortLeases(t: TestContext, actors?: readonly AnyDefinition[]): Promise<RepairFixture> {
    const fixture = await RepairFixture.open(t, actors)
    fixture.#lease = shortLease(1_500)
    return fixture
  }

  async start(
    id: string,
    settings: Partial<ClusterSettings> = {},
    limits: Partial<Limits> = {},
    { host, ...disk }: { readonly bytesMax?: number; readonly host?: string } = {},
  ): Promise<ClusterMember> {
    const path = this.path(id)
    this.limits.set(id, limitsWith({ ...LIMITS, ...this.#lease, ...limits }))
    const member = await joinWithParts({
      actors: this.#actors,
      path,
      cluster: { servers: this.server.url, shards: SHARDS, member: id, ...this.settings, ...settings },
      limits: this.limits.get(id)!,
      logger: {
        warn: (facts, message) => this.warnings.push({ facts: { ...facts }, message }),
        error: (facts, message) => this.errors.push({ facts: { ...facts }, message }),
      },
      holder: { ...thisProcess(), ...(host !== undefined && { host }) },
      ...disk,
    })
    this.#running.set(id, member)
    return member
  }

  /** Starts a member, adds five to the actor `s-1`, and stops the member. */
  async live(id: string): Promise<void> {
    await add(await this.start(id), 's-1', 5)
    await this.stop(id)
  }

  async stop(id: string): Promise<void> {
    const member = this.#running.get(id)
    this.#running.delete(id)
    await member?.stop()
  }

  async stopAll(): Promise<void> {
    for (const id of [...this.#running.keys()]) await this.stop(id)
  }

  path(id: string): string {
    return join(this.#directory, id)
  }

  /** Where a member keeps its copy of the shard. */
  shard(id: string): string {
    return join(this.path(id), 'shard-0')
  }

  /** The names of the directories that the member has set aside. */
  async aside(id: string): Promise<readonly string[]> {
    return (await readdir(this.path(id))).filter(name => name.includes('set-aside')).sort()
  }

  /** Copies a file or directory of a member as it is now. */
  async keep(path: string, as = 'kept'): Promise<void> {
    await cp(path, `${path}-${as}`, { recursive: true })
  }

  /** Restores a copy made by `keep`. */
  async bringBack(path: string, as = 'kept'): Promise<void> {
    await rm(path, { recursive: true, force: true, maxRetries: 20 })
    await rename(`${path}-${as}`, path)
  }

  async keepServer(as = 'kept'): Promise<void> {
    await this.server.kill()
    await this.keep(this.server.storeDir, as)
    await this.server.restart()
  }

  /** Restarts the server from the store that `keepServer` copied. */
  async restoreServer(as = 'kept'): Promise<void> {
    await this.server.kill()
    await this.bringBack(this.server.storeDir, as)
    await this.server.restart()
  }
}

/** Sends `times` asks that each add 1. Returns the new total. */
export async function add(member: ClusterMember, key: string, times: number): Promise<number> {
  const handle = member.actor(strict, key)
  for (let count = 0; count < times; count++) await handle.ask({ type: 'ADD', n: 1 })
  return totalOf(member, key)
}

export async function totalOf(member: ClusterMember, key: string): Promise<number> {
  return (await member.actor(strict, key).getSnapshot())?.context.n ?? 0
}
