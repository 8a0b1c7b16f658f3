/**
 * Measures from the log how long a shard has no commits under a steady load: from the last commit of a killed owner to
 * the first commit of the next owner. For three servers with three replicas: PERDURE_TAKEOVER_SERVERS=3. The times are
 * diagnostics. On an idle machine, with an ask every few milliseconds (PERDURE_TAKEOVER_EVERY_MS=8), expect a lease
 * plus half a second.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { JsMsg } from '@nats-io/jetstream'
import { Kvm, type KvWatchEntry } from '@nats-io/kv'
import type { NatsConnection } from '@nats-io/transport-node'
import { limits } from '#actors/limits/limits.ts'
import { assign } from '#cluster/members/assignment.ts'
import type { ShardRecord } from '#cluster/members/shard-table.ts'
import { connect, defineMachine } from '#runtime/index.ts'
import { CounterLoad, counterMembers } from '#test/support/counter-load.ts'
import { isSoak } from '#test/support/effort.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { connectionTo, jetstreamOf, serversFor } from '#test/support/nats/nats-fixture.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SERVERS = Number(process.env.PERDURE_TAKEOVER_SERVERS ?? 1)
const KILLS = Number(process.env.PERDURE_TAKEOVER_KILLS ?? (isSoak ? 3 : 1))
/** A member has more shards than `shardMovesMax`. */
const SHARDS = isSoak ? 24 : 15
const COUNTERS = 4 * SHARDS
/** With fewer asks, a shard's last commit lies further before the kill, which lengthens the measured pause. */
const ASK_EVERY_MS = Number(process.env.PERDURE_TAKEOVER_EVERY_MS ?? (isSoak ? 16 : 50))
const CALM_MS = 2_000
const NAME = 'takers'
const MEMBERS = ['a', 'b', 'c']

const counter = defineMachine({ machine: counterMachine, version: '1' })

interface Written {
  readonly kind: string
  readonly epoch: number
  readonly member: string
  /** By the servers' clock. */
  readonly atMs: number
}

/** Times on the servers' clock: a shard's last commit by one owner, the next owner's claim, and its first commit. */
interface Pause {
  readonly shard: number
  readonly lastMs: number
  readonly claimMs: number
  readonly firstMs: number
}

/** The claims and commits in the log, by shard, in log order. */
class LogTimes {
  readonly #shards = new Map<number, Written[]>()

  note(shard: number, written: Written): void {
    const all = this.#shards.get(shard)
    if (all === undefined) this.#shards.set(shard, [written])
    else all.push(written)
  }

  /** The member that made the shard's last commit. */
  lastBy(shard: number): string | undefined {
    return this.#shards.get(shard)?.findLast(isCommit)?.member
  }

  /**
   * The pause of a shard that `member` lost: from its last commit to the first commit of another member after
   * `sinceMs`, with the time of that member's claim. Undefined until there is such a commit.
   */
  lostBy(member: string, shard: number, sinceMs: number): Pause | undefined {
    const all = this.#shards.get(shard) ?? []
    let next = all.length
    for (let at = all.length - 1; at >= 0 && all[at]!.atMs > sinceMs; at--)
      if (isCommit(all[at]!) && all[at]!.member !== member) next = at
    const first = all[next]
    const last = all.findLast((one, at) => at < next && isCommit(one))
    if (first === undefined || last === undefined) return undefined
    const claim = all.findLast(one => one.kind === 'claim' && one.epoch === first.epoch)
    return { shard, lastMs: last.atMs, claimMs: claim?.atMs ?? 0, firstMs: first.atMs }
  }
}

function isCommit({ kind }: Written): boolean {
  return kind === 'commit'
}

/** The stored state of the cluster: the owner of each shard, when members were removed, and the log. */
class Observed {
  readonly table = new Map<number, ShardRecord & { atMs: number }>()
  readonly removed = new Map<string, number>()
  readonly log = new LogTimes()

  static async open(t: TestContext, nc: NatsConnection): Promise<Observed> {
    const observed = new Observed()
    const kvm = new Kvm(nc)
    void observed.#followShards(await (await kvm.open(`${NAME}_shards`)).watch())
    void observed.#followMembers(await (await kvm.open(`${NAME}_members`)).watch())
    const consumer = await jetstreamOf(nc).consumers.get(`${NAME.toUpperCase()}_JOURNAL`, {
      filter_subjects: [`${NAME}.j.*.*.commit`],
    })
    const messages = await consumer.consume({ callback: message => observed.#note(message) })
    t.after(() => messages.close())
    return observed
  }

  async #followShards(entries: AsyncIterable<KvWatchEntry>): Promise<void> {
    for await (const entry of entries)
      if (Number.isInteger(Number(entry.key)))
        this.table.set(Number(entry.key), { ...entry.json<ShardRecord>(), atMs: entry.created.getTime() })
  }

  async #followMembers(entries: AsyncIterable<KvWatchEntry>): Promise<void> {
    for await (const entry of entries)
      if (entry.operation !== 'PUT') this.removed.set(entry.key, entry.created.getTime())
  }

  #note({ subject, headers, info }: JsMsg): void {
    this.log.note(Number(subject.split('.')[3]), {
      kind: headers?.get('Perdure-Kind') ?? '',
      epoch: Number(headers?.get('Perdure-Epoch')),
      member: headers?.get('Perdure-Member') ?? '',
      atMs: info.timestampNanos / 1e6,
    })
  }

  ownedBy(member: string): number[] {
    return [...this.table].filter(([, record]) => record.owner === member).map(([shard]) => shard)
  }

  /** Waits until every shard has its assigned owner. */
  async settled(): Promise<void> {
    const seats = assign(
      MEMBERS.map(id => ({ id })),
      SHARDS,
    )
    await until(
      () =>
        seats.every((shardAssignment, shard) => this.table.get(shard)?.owner === shardAssignment.owner) ||
        undefined,
      () => JSON.stringify([...this.table].map(([shard, { owner }]) => [shard, owner])),
    )
  }

  /** Waits until a member has made the last commit of each of its shards, and returns these shards. */
  async busy(member: string): Promise<number[]> {
    return await until(
      () => {
        const shards = this.ownedBy(member)
        return shards.length > 0 && shards.every(shard => this.log.lastBy(shard) === member)
          ? shards
          : undefined
      },
      () =>
        this.ownedBy(member)
          .map(shard => `shard ${shard}: last commit by ${this.log.lastBy(shard)}`)
          .join('\n'),
    )
  }

  /** Waits until other members have committed to these shards of a killed member, and returns the pauses. */
  async takenFrom(member: string, shards: readonly number[], killedMs: number): Promise<Pause[]> {
    const pauseOf = (shard: number) => this.log.lostBy(member, shard, killedMs)
    return await until(
      () => {
        const pauses = shards.flatMap(shard => pauseOf(shard) ?? [])
        return pauses.length === shards.length ? pauses : undefined
      },
      () =>
        shards
          .filter(shard => pauseOf(shard) === undefined)
          .map(shard => `shard ${shard}: ${JSON.stringify(this.table.get(shard))}`)
          .join('\n'),
    )
  }

  /** A summary of the takeover, with times in ms after the kill. */
  told(member: string, taken: readonly Pause[], killedMs: number): string {
    const span = (from: number[]) => `${Math.round(Math.min(...from))}–${Math.round(Math.max(...from))}`
    return (
      `kill of ${member} with ${taken.length} shards, ms after it: ` +
      `removed ${(this.removed.get(member) ?? 0) - killedMs}, ` +
      `table ${span(taken.map(({ shard }) => (this.table.get(shard)?.atMs ?? 0) - killedMs))}, ` +
      `claim ${span(taken.map(one => one.claimMs - killedMs))}, ` +
      `first commit ${span(taken.map(one => one.firstMs - killedMs))}; pauses ${span(taken.map(lengthOf))}`
    )
  }
}

function lengthOf({ firstMs, lastMs }: Pause): number {
  return firstMs - lastMs
}

test('owners killed under load: others commit to their shards, and every ask is applied once', async t => {
  const shape = { name: NAME, shards: SHARDS, ...(SERVERS > 1 ? { replicas: SERVERS } : {}) }
  const members = counterMembers(t, shape)
  const servers = await serversFor(t, SERVERS)
  for (const member of MEMBERS) await members.start(member, servers)
  const observed = await Observed.open(t, await connectionTo(t, servers))
  await observed.settled()

  const client = await connect({ actors: [counter], servers, name: NAME, limits: testLimits })
  t.after(() => client[Symbol.asyncDispose]())
  for (let n = 0; n < COUNTERS; n++) await client.actor(counter, `c-${n}`).start({ from: 0 })
  const load = new CounterLoad(t, { counters: COUNTERS, everyMs: ASK_EVERY_MS, phase: 'calm' })
  const asking = load.run(key =>
    client.actor(counter, key).ask({ type: 'ADD', n: 1 }, { timeoutMs: TIMEOUT_MS }),
  )
  const pauses: number[] = []
  for (let kill = 0; kill < KILLS; kill++) {
    load.phase = 'calm'
    await delay(CALM_MS)
    const member = MEMBERS[kill % MEMBERS.length]!
    const owned = await observed.busy(member)
    load.phase = `kill ${kill}`
    const killedMs = Date.now()
    await members.end(member, 'SIGKILL')
    const taken = await observed.takenFrom(member, owned, killedMs)
    pauses.push(...taken.map(lengthOf))
    t.diagnostic(observed.told(member, taken, killedMs))
    load.phase = 'comes back'
    await members.start(member, servers)
    await observed.settled()
  }
  load.end()
  await asking
  for (const phase of load.took.keys()) t.diagnostic(load.told(phase))
  const worst = Math.max(...pauses)
  t.diagnostic(`longest pause of ${pauses.length}: ${Math.round(worst)} ms (term ${limits.leaseMs} ms)`)
  assert.deepEqual(load.failures, [])
  for (const [key, count] of load.asked)
    assert.equal((await client.actor(counter, key).getSnapshot())?.context.n, count, `${key}: once each`)
})
