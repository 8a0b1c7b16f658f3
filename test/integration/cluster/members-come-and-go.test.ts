/**
 * Members join and leave under a steady load, each in its own process: first one, then three, then two. Only the shards
 * that rendezvous hashing reassigns are moved, no ask fails, and no shard waits for a lease to expire. A stopping
 * member's shard may pass through its standby. Ask latencies are reported, but not checked: a bound would measure the
 * load on the machine.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { jetstreamManager } from '@nats-io/jetstream'
import { Kvm } from '@nats-io/kv'
import type { NatsConnection } from '@nats-io/transport-node'
import { assign } from '#cluster/members/assignment.ts'
import type { ShardRecord } from '#cluster/members/shard-table.ts'
import { connect, defineMachine } from '#runtime/index.ts'
import { CounterLoad, counterMembers } from '#test/support/counter-load.ts'
import { isSoak } from '#test/support/effort.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
import { REQUEST_TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

/** More shards move than `shardMovesMax`. */
const SHARDS = isSoak ? 16 : 8
const COUNTERS = 3 * SHARDS
const ASK_EVERY_MS = isSoak ? 20 : 60
const CALM_MS = 2_000
const NAME = 'comers'
const BUCKET = `${NAME}_shards`
/** The test counts claims, and a takeover claims again after a late reply or an overdue lease. */
const LIMITS = { ...UNTIL_DRAINED, clusterAckMs: REQUEST_TIMEOUT_MS, leaseMs: 20_000 }

const counter = defineMachine({ machine: counterMachine, version: '1' })

/** The assigned owner of each shard, given these members. */
function ownersAmong(ids: readonly string[]): readonly (string | undefined)[] {
  return assign(
    ids.map(id => ({ id })),
    SHARDS,
  ).map(shardAssignment => shardAssignment.owner)
}

function movesBetween(from: readonly string[], to: readonly string[]): number {
  const after = ownersAmong(to)
  return ownersAmong(from).filter((owner, shard) => owner !== after[shard]).length
}

/** Counts the shards of a leaving member whose next owner is not their standby, and so has to copy them first. */
function detoursWhenLeaving(leaving: string, ids: readonly string[]): number {
  const next = ownersAmong(ids.filter(id => id !== leaving))
  return assign(
    ids.map(id => ({ id })),
    SHARDS,
  ).filter(({ owner, standby }, shard) => owner === leaving && standby !== next[shard]).length
}

/** Follows the bucket of shards and counts changes of owner. */
class Table {
  readonly #records = new Map<number, ShardRecord>()
  /** How often a shard got an owner. */
  claims = 0
  /** The claims of a shard that its previous owner had not released, so that its lease had to expire first. */
  unplanned = 0

  /**
   * Waits until the only member owns all shards, and sees every write from then on. A watch would not: the bucket keeps
   * one record for each shard, so a claim can replace a release before the server has delivered it.
   */
  async follow(nc: NatsConnection): Promise<void> {
    const jsm = await jetstreamManager(nc, { timeout: REQUEST_TIMEOUT_MS })
    const bucket = await new Kvm(jsm.jetstream()).open(BUCKET)
    for (let shard = 0; shard < SHARDS; shard++)
      this.#note(shard, await until(async () => (await bucket.get(String(shard)))?.json<ShardRecord>()))
    nc.subscribe('stored.*', {
      callback: (_, message) => {
        const shard = Number(message.subject.split('.')[1])
        if (Number.isInteger(shard)) this.#note(shard, message.json<ShardRecord>())
      },
    })
    const { config } = await jsm.streams.info(`KV_${BUCKET}`)
    const republishing = { ...config, republish: { src: `$KV.${BUCKET}.>`, dest: 'stored.>' } }
    await jsm.streams.update(config.name, republishing)
  }

  #note(shard: number, record: ShardRecord): void {
    const before = this.#records.get(shard)
    this.#records.set(shard, record)
    if (record.owner === undefined || record.epoch === before?.epoch) return
    this.claims++
    if (before?.owner !== undefined) this.unplanned++
  }

  isSettledAmong(ids: readonly string[]): boolean {
    return ownersAmong(ids).every((owner, shard) => this.#records.get(shard)?.owner === owner)
  }
}

test('scaling from one member to three to two under load: minimal moves, no failed ask', async t => {
  // Created first, so that the members stop before their server.
  const members = counterMembers(t, { name: NAME, shards: SHARDS }, LIMITS)
  const server = await serverFor(t)
  await members.start('a', server.url)
  const nc = await connectionTo(t, server.url)
  const table = new Table()
  await table.follow(nc)
  const settled = async (...ids: string[]): Promise<number> => {
    const began = performance.now()
    await until(() => table.isSettledAmong(ids) || undefined)
    return Math.round(performance.now() - began)
  }
  await settled('a')
  assert.equal(table.claims, SHARDS)

  const client = await connect({ actors: [counter], servers: server.url, name: NAME, limits: testLimits })
  t.after(() => client[Symbol.asyncDispose]())
  for (let n = 0; n < COUNTERS; n++) await client.actor(counter, `c-${n}`).start({ from: 0 })
  const load = new CounterLoad(t, { counters: COUNTERS, everyMs: ASK_EVERY_MS, phase: 'one member' })
  const asking = load.run(key => client.actor(counter, key).ask({ type: 'ADD', n: 1 }))
  await delay(CALM_MS)

  load.phase = 'two come'
  await Promise.all([members.start('b', server.url), members.start('c', server.url)])
  const comingMs = await settled('a', 'b', 'c')
  const came = table.claims - SHARDS
  load.phase = 'three members'
  await delay(CALM_MS)

  load.phase = 'one goes'
  const leaving = performance.now()
  await members.end('b', 'SIGTERM')
  const leftMs = Math.round(performance.now() - leaving)
  await settled('a', 'c')
  const went = table.claims - SHARDS - came
  load.phase = 'two members'
  await delay(CALM_MS)
  load.end()
  await asking

  t.diagnostic(`two came: ${came} moves, settled ${comingMs} ms after both had joined`)
  t.diagnostic(`one left: ${went} moves in ${leftMs} ms`)
  for (const phase of load.took.keys()) t.diagnostic(load.told(phase))
  assert.deepEqual(load.failures, [])
  // The member that was seen first may have taken shards that then moved on to the other.
  const stepwise = ['b', 'c'].map(
    first => movesBetween(['a'], ['a', first]) + movesBetween(['a', first], ['a', 'b', 'c']),
  )
  assert.ok(
    came >= movesBetween(['a'], ['a', 'b', 'c']) && came <= Math.max(...stepwise),
    `${came} moves when two came: expected ${movesBetween(['a'], ['a', 'b', 'c'])} to ${Math.max(...stepwise)}`,
  )
  const direct = movesBetween(['a', 'b', 'c'], ['a', 'c'])
  const most = direct + detoursWhenLeaving('b', ['a', 'b', 'c'])
  assert.ok(went >= direct && went <= most, `${went} moves when one left: expected ${direct} to ${most}`)
  assert.equal(table.unplanned, 0, 'shards taken from owners that had not released them')
  for (const [key, count] of load.asked)
    assert.equal((await client.actor(counter, key).getSnapshot())?.context.n, count, `${key}: once each`)
})
