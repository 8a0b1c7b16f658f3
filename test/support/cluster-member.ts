/**
 * A minimal member that only owns shards. It drives its membership as a runtime does, and samples the shards it owns,
 * so that the samples of several members can be compared afterwards.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import { type ClusterConnection, connectCluster } from '#cluster/connection/connection.ts'
import type { ClusterOptions } from '#cluster/connection/connection-settings.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { Membership } from '#cluster/members/membership.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import {
  type NatsServer,
  type ServerOptions,
  startNatsServer,
} from '#runtime/tools/testing/nats-server/start-server.ts'
import { testLimits } from './timeouts.ts'
import { untilTrue } from './until.ts'

export interface OwnerSetting {
  readonly id: string
  readonly host?: string
  readonly cluster: ClusterOptions
  /** Connection options for the heartbeats, if they take a different route. */
  readonly heartbeats?: ClusterOptions
  readonly shards: number
  readonly replicas?: number
  readonly limits?: Partial<Limits>
  readonly foundedMs?: number
  /** How long a shard takes to be drained. */
  readonly drainMs?: number
  readonly clock?: SystemClock
  /** The newest format it reads. */
  readonly format?: number
}

/** The shards and epochs that a member believed it owned at one instant of the machine's monotonic clock. */
export interface OwnSample {
  readonly member: string
  readonly atNs: bigint
  readonly owned: readonly (readonly [shard: number, epoch: number])[]
}

export class ShardOwner {
  readonly membership: Membership
  readonly samples: OwnSample[] = []
  readonly warnings: string[] = []
  /** The number of shards handed over to other members. */
  released = 0
  /** Shards with which it has not caught up. */
  readonly behind = new Set<number>()
  readonly #setting: OwnerSetting
  readonly #connection: ClusterConnection
  readonly #busy = new Set<number>()
  readonly #timer: NodeJS.Timeout

  private constructor(setting: OwnerSetting, connection: ClusterConnection) {
    const { id, cluster, shards, foundedMs, format } = setting
    this.#setting = setting
    this.#connection = connection
    this.membership = new Membership({
      connection,
      cluster: setting.heartbeats ?? cluster,
      names: namesOf(cluster.name),
      shards,
      replicas: setting.replicas ?? 1,
      clock: setting.clock ?? new SystemClock(),
      limits: limitsWith({ ...testLimits, ...setting.limits }),
      about: {
        id,
        program: 'test',
        host: setting.host ?? 'here',
        pid: process.pid,
        versions: {},
        ...(format === undefined ? {} : { format }),
      },
      ...(foundedMs === undefined ? {} : { foundedMs }),
      onWarning: message => this.warnings.push(message),
    })
    this.#timer = setInterval(() => this.sample(), 4)
    this.#timer.unref()
  }

  static async join(setting: OwnerSetting): Promise<ShardOwner> {
    const connection = await connectCluster(setting.cluster, setting.id, limitsWith(testLimits))
    const owner = new ShardOwner(setting, connection)
    const { membership } = owner
    membership.onChange(() => owner.#act())
    try {
      await membership.join()
    } catch (error) {
      await owner.leave()
      throw error
    }
    owner.#act()
    return owner
  }

  /** The shards it owns right now. */
  get owned(): number[] {
    const { epochs } = this.membership
    return [...epochs].filter(([shard, epoch]) => this.membership.owns(shard, epoch)).map(([shard]) => shard)
  }

  sample(): void {
    const atNs = process.hrtime.bigint()
    const owned = [...this.membership.epochs].filter(([shard, epoch]) => this.membership.owns(shard, epoch))
    this.samples.push({ member: this.membership.id, atNs, owned })
  }

  async leave(patienceMs?: number): Promise<void> {
    await this.membership.leave(patienceMs)
    clearInterval(this.#timer)
    await this.#connection.close()
  }

  #act(): void {
    const { membership } = this
    for (const shard of membership.claimable())
      if (!this.behind.has(shard)) this.#once(shard, () => membership.claim(shard))
    for (const shard of membership.wanted().own)
      if (!membership.epochs.has(shard) && !this.behind.has(shard)) membership.ready(shard)
    for (const { shard, to } of membership.handOvers())
      this.#once(shard, async () => {
        await delay(this.#setting.drainMs ?? 0)
        // A shard may be owned for less than the time between two samples.
        this.sample()
        this.released++
        await membership.release(shard, { to })
      })
  }

  #once(shard: number, act: () => Promise<unknown>): void {
    if (this.#busy.has(shard)) return
    this.#busy.add(shard)
    act()
      .catch((error: unknown) => this.warnings.push(String(error)))
      .finally(() => this.#busy.delete(shard))
  }
}

/** A NATS server and the members of one new cluster on it. All are stopped when the test ends. */
export class OwnersFixture {
  readonly server: NatsServer
  readonly owners: ShardOwner[] = []
  readonly #setting: Omit<OwnerSetting, 'id' | 'cluster'>

  private constructor(server: NatsServer, setting: Omit<OwnerSetting, 'id' | 'cluster'>) {
    this.server = server
    this.#setting = { foundedMs: Date.now(), ...setting }
  }

  static async open(
    t: Pick<TestContext, 'after'>,
    setting: Omit<OwnerSetting, 'id' | 'cluster'>,
    options: ServerOptions = {},
  ): Promise<OwnersFixture> {
    const fixture = new OwnersFixture(await startNatsServer(options), setting)
    t.after(async () => {
      await Promise.all(fixture.owners.map(owner => owner.leave(0)))
      await fixture.server.stop()
    })
    return fixture
  }

  async join(id: string, more: Partial<OwnerSetting> = {}): Promise<ShardOwner> {
    const cluster = { servers: this.server.url }
    const owner = await ShardOwner.join({ cluster, ...this.#setting, ...more, id })
    this.owners.push(owner)
    return owner
  }

  /** The samples of all members, including a new one from each. */
  get samples(): OwnSample[] {
    for (const owner of this.owners) owner.sample()
    return this.owners.flatMap(owner => owner.samples)
  }

  get warnings(): string[] {
    return this.owners.flatMap(owner => owner.warnings)
  }
}

/** The period in which a member owned one epoch of a shard, according to the samples. */
export interface Tenure {
  readonly shard: number
  readonly epoch: number
  readonly member: string
  readonly fromNs: bigint
  toNs: bigint
}

/** @throws AssertionError if two members owned a shard at once, or an epoch had two owners or came out of order. */
export function tenuresOf(samples: readonly OwnSample[]): Tenure[] {
  const tenures = new Map<string, Tenure>()
  for (const { member, atNs, owned } of samples)
    for (const [shard, epoch] of owned) {
      const reign = tenures.get(`${shard}.${epoch}`)
      if (reign === undefined)
        tenures.set(`${shard}.${epoch}`, { shard, epoch, member, fromNs: atNs, toNs: atNs })
      else {
        assert.equal(member, reign.member, `epoch ${epoch} of shard ${shard} had two owners`)
        reign.toNs = atNs
      }
    }
  const ordered = [...tenures.values()].sort((a, b) => a.shard - b.shard || a.epoch - b.epoch)
  for (const [index, reign] of ordered.entries()) {
    const before = ordered[index - 1]
    if (before?.shard !== reign.shard) continue
    assert.ok(
      before.toNs < reign.fromNs,
      `shard ${reign.shard}: ${before.member} owned epoch ${before.epoch} until ${before.toNs}, ` +
        `${reign.member} owned epoch ${reign.epoch} from ${reign.fromNs}`,
    )
  }
  return ordered
}

/** The gaps in which a shard had no owner, in ms. */
export function gapsMs(tenures: readonly Tenure[]): number[] {
  return tenures.flatMap((reign, index) => {
    const before = tenures[index - 1]
    return before?.shard === reign.shard ? [Number(reign.fromNs - before.toNs) / 1e6] : []
  })
}

/** Polls until the condition holds. */
export function until(what: string, holds: () => boolean): Promise<void> {
  return untilTrue(`this to hold: ${what}`, holds, () => `${holds} was false`)
}
