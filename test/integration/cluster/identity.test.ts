/** After NATS has lost its data, or with the wrong directory, no actor begins again from nothing. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { shardOf } from '#cluster/index.ts'
import { assign } from '#cluster/members/assignment.ts'
import { shardsOf } from '#cluster/streams/stream-plans.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { createRuntime } from '#runtime/index.ts'
import { strict } from '#test/support/http-fixture.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture, totalOf } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

const accepting = { acceptLogLoss: true }
/** Members that start later than this are late. */
const noWait = { logRemadeWaitMs: 1 }
const two = { shards: 2 }

const keyIn = (shard: number, shards: number) =>
  Array.from({ length: 999 }, (_, n) => `s-${n}`).find(
    key => shardOf(`${strict.type}/${key}`, shards) === shard,
  )!

async function open(t: TestContext) {
  const fixture = await RepairFixture.withShortLeases(t)
  const jsm = await managerOf(await connectionTo(t, fixture.server.url))
  const streams = () => jsm.streams.names().next()
  const lose = async (which = /./) => {
    for (const name of await streams()) if (which.test(name)) await jsm.streams.delete(name)
  }
  const file = (id: string) => join(fixture.path(id), 'cluster.json')
  return {
    fixture,
    jsm,
    streams,
    lose,
    identityOf: async (id: string) => JSON.parse(await readFile(file(id), 'utf8')).cluster,
    /** Leaves directories and streams as a release without identities wrote them. */
    forgetIdentity: async (...ids: string[]) => {
      for (const id of ids) await rm(file(id))
      await jsm.streams.purge('KV_perdure_shards', { filter: '$KV.perdure_shards.cluster' })
    },
    /** Resolves once a member has refused to take a shard for that reason. */
    refusal: (reason: RegExp) =>
      until(async () => fixture.warnings.find(({ facts }) => reason.test(JSON.stringify(facts)))),
  }
}

const owning = (member: ClusterMember, shards: number) =>
  until(async () => member.owned.length === shards || undefined)

test('after NATS lost its data a member is refused and creates nothing, with or without an identity', async t => {
  const { fixture, streams, lose, forgetIdentity } = await open(t)
  await fixture.live('m1')
  await fixture.live('old')
  await forgetIdentity('old')
  await lose()
  for (const id of ['m1', 'old'])
    await assert.rejects(fixture.start(id), {
      code: 'StreamMismatch',
      message: /PERDURE_JOURNAL is missing, and .* has run before.*--accept-log-loss/,
    })
  assert.deepEqual(await streams(), [])
})

test('a new member creates no log where other streams show that the cluster has run', async t => {
  const { fixture, lose } = await open(t)
  await fixture.live('m1')
  await lose(/_JOURNAL|_shards/)
  await assert.rejects(fixture.start('new'), {
    code: 'StreamMismatch',
    message: /the servers hold .*PERDURE_EVENTS/,
  })
})

test('journals are not given up for a cluster that a new member created after the loss', async t => {
  const { fixture, lose, forgetIdentity, identityOf } = await open(t)
  await fixture.live('m1')
  await fixture.live('old')
  const identity = await identityOf('m1')
  await forgetIdentity('old')
  await lose()
  await add(await fixture.start('new'), 's-1', 20)
  for (const [id, settings] of [
    ['m1', {}],
    ['m1', accepting],
    ['old', accepting],
  ] as const) {
    await assert.rejects(fixture.start(id, settings, { clusterLagMsMax: 1 }), {
      code: 'StreamMismatch',
      message: /belongs to .*, but the servers hold cluster 'perdure' with id \w+/,
    })
    assert.deepEqual(await fixture.aside(id), [])
  }
  // What the message says to do. A directory without an identity comes first.
  await fixture.stop('new')
  await lose()
  const old = await fixture.start('old', accepting, noWait)
  assert.equal(await add(old, 's-1', 1), 11)
  await fixture.stop('old')
  assert.notEqual(await identityOf('old'), await identityOf('new'))
  assert.equal(await identityOf('m1'), identity)
})

test('the directory of another cluster is refused, and disturbs neither', async t => {
  const { fixture } = await open(t)
  await add(await fixture.start('other', { name: 'other' }), 's-1', 7)
  await fixture.stop('other')
  await fixture.live('m1')
  await assert.rejects(fixture.start('other', accepting), {
    code: 'StreamMismatch',
    message: /belongs to cluster 'other' with id \w+, but the servers hold cluster 'perdure'/,
  })
  assert.equal(await add(await fixture.start('m1'), 's-1', 1), 6)
  assert.equal(await add(await fixture.start('other', { name: 'other' }), 's-1', 1), 8)
})

test('directories and streams without an identity get one, which outlives the bucket and the log', async t => {
  const { fixture, lose, forgetIdentity, identityOf } = await open(t)
  await fixture.live('m1')
  await fixture.live('m2')
  await forgetIdentity('m1', 'm2')
  await fixture.live('m1')
  const identity = await identityOf('m1')
  assert.match(identity, /^\w{16}$/)
  await lose()
  await fixture.start('m2', accepting, { logRemadeWaitMs: 600_000 })
  assert.equal(await add(await fixture.start('m1', accepting, noWait), 's-1', 1), 16)
  await fixture.stopAll()
  await lose(/_shards/)
  await fixture.live('m1')
  await fixture.start('new')
  assert.deepEqual([await identityOf('m1'), await identityOf('new')], [identity, identity])
})

test('a shard waits for a late member with its journal, however late', async t => {
  const { fixture, lose, refusal } = await open(t)
  await fixture.live('m1')
  await lose()
  const empty = await fixture.start('new', accepting, noWait)
  await refusal(/shard 0 cannot start empty.*--accept-shard-loss/)
  assert.deepEqual(empty.owned, [])
  await fixture.start('m1', accepting, noWait)
  assert.equal(await add(empty, 's-1', 1), 6)
  assert.deepEqual(await fixture.aside('m1'), [])
})

test('a member without a copy that ran through the loss does not start the shard in the new log', async t => {
  const { fixture, lose, refusal } = await open(t)
  const ids = ['m1', 'm2', 'm3']
  const { owner, standby } = assign(
    ids.map(id => ({ id })),
    1,
  )[0]!
  await add(await fixture.start(owner!), 's-1', 5)
  await fixture.start(standby!)
  const third = await fixture.start(ids.find(id => id !== owner && id !== standby)!)
  await lose(/_JOURNAL/)
  await fixture.stop(standby!)
  await fixture.stop(owner!)
  // Its name makes it the standby.
  await fixture.start(owner!, { ...accepting, member: 'm7' }, { logRemadeWaitMs: 600_000 })
  await refusal(/was deleted or recreated since this member started/)
  assert.deepEqual(third.owned, [])
})

test('an empty journal proves that a shard had no actors only when all members are back', async t => {
  const { fixture, lose, refusal } = await open(t)
  const founder = await fixture.start('m1', two)
  await owning(founder, 2)
  const second = await fixture.start('m2', two)
  await until(async () => founder.membership.members().length === 2 || undefined)
  await fixture.stop('m1')
  await add(second, keyIn(0, 2), 5)
  await fixture.stop('m2')
  await lose()
  // The number of shards comes from the directory.
  const settings = { ...accepting, shards: undefined }
  const first = await fixture.start('m1', settings, noWait)
  for (const shard of [0, 1]) await refusal(new RegExp(`shard ${shard} cannot start empty.*not back.*: m2`))
  await fixture.start('m2', settings, noWait)
  assert.deepEqual([await add(first, keyIn(0, 2), 1), await add(first, keyIn(1, 2), 1)], [6, 1])
})

test('a shard continues on the member with its journal, although others are assigned to it', async t => {
  const { fixture, lose } = await open(t)
  const shards = 4
  const keys = Array.from({ length: shards }, (_, shard) => keyIn(shard, shards))
  const before = await fixture.start('m1', { shards })
  for (const key of keys) await add(before, key, 1)
  await fixture.stop('m1')
  await lose()
  for (const id of ['new-1', 'new-2']) await fixture.start(id, { ...accepting, shards }, noWait)
  // Under this name it is neither owner nor standby of some shard.
  const member = await fixture.start('m1', { ...accepting, shards, member: 'renamed' }, noWait)
  const { own, standby } = member.membership.wanted()
  assert.ok(own.size + standby.size < shards)
  for (const key of keys) assert.equal(await add(member, key, 1), 2)
})

test('a shard whose journal is gone too starts empty with acceptShardLoss, and a journal found later is kept', async t => {
  const { fixture, lose, refusal } = await open(t)
  await fixture.live('late')
  await fixture.live('m1')
  await rm(fixture.shard('m1'), { recursive: true })
  await lose()
  await fixture.start('m1', accepting, noWait)
  await refusal(/journal of the shard is missing/)
  await fixture.stop('m1')
  assert.equal(await add(await fixture.start('m1', { acceptShardLoss: true }, noWait), 's-1', 9), 9)
  assert.match(fixture.errors[0]?.message ?? '', /a shard starts empty/)
  const late = await fixture.start('late', accepting, noWait)
  assert.match(String(await until(async () => late.broken.get(0))), /a shard that was started empty/)
  assert.deepEqual(await fixture.aside('late'), [])
})

test('a journal is kept when the servers went back to before its first commit and the shard began again', async t => {
  const { fixture } = await open(t)
  await owning(await fixture.start('m1'), 1)
  await fixture.stop('m1')
  await fixture.keepServer()
  await fixture.live('m1')
  await fixture.restoreServer()
  await add(await fixture.start('new'), 's-1', 9)
  const member = await fixture.start('m1', accepting)
  assert.match(String(await until(async () => member.broken.get(0))), /a shard that was started empty/)
  assert.deepEqual(await fixture.aside('m1'), [])
})

test('a shard whose log was purged entirely cannot start empty on a new member', async t => {
  const { fixture, jsm, refusal } = await open(t)
  await fixture.live('m1')
  await jsm.streams.purge('PERDURE_JOURNAL')
  const member = await fixture.start('new')
  await refusal(/PERDURE_JOURNAL was purged/)
  assert.deepEqual(member.owned, [])
})

test('journals do not continue with another number of shards', async t => {
  const { fixture, streams, lose, forgetIdentity } = await open(t)
  for (const id of ['m1', 'old']) {
    await add(await fixture.start(id, two), keyIn(1, 2), 1)
    await fixture.stop(id)
  }
  await forgetIdentity('old')
  await lose()
  for (const id of ['m1', 'old'])
    await assert.rejects(fixture.start(id, { ...accepting, shards: 1 }), {
      code: 'StreamMismatch',
      message: /shards, not 1: start with the --shards/,
    })
  assert.deepEqual(await streams(), [])
})

test('a cluster with the former default of shards keeps it when its streams are lost', async t => {
  const { fixture, lose, jsm, forgetIdentity } = await open(t)
  const unsaid = { ...accepting, shards: undefined }
  const first = await fixture.start('old', { shards: 64 })
  await add(first, keyIn(20, 64), 1)
  await fixture.stop('old')
  await forgetIdentity('old')
  // The other streams show the number to a new member; a directory shows it when all are lost.
  for (const [id, lost] of [
    ['new', /_COMMANDS/],
    ['old', /./],
  ] as const) {
    await lose(lost)
    await fixture.start(id, unsaid)
    await fixture.stop(id)
    assert.equal(shardsOf(await jsm.streams.info('PERDURE_COMMANDS')), 64)
  }
})

test('adding or removing `cluster` is refused on a directory with actors, and only there', async t => {
  const { fixture } = await open(t)
  const embedded = (id: string) => createRuntime({ actors: [strict], path: fixture.path(id) })
  const runtime = await embedded('alone')
  await runtime.actor(strict, 's-1').ask({ type: 'ADD', n: 1 })
  await runtime.stop()
  await assert.rejects(fixture.start('alone'), {
    code: 'InvalidDefinition',
    message: /holds the journal of an embedded runtime.*start without 'cluster'/,
    details: { path: fixture.path('alone'), directoryKind: 'embedded' },
  })
  await owning(await fixture.start('unused'), 1)
  await fixture.stop('unused')
  await (await embedded('unused')).stop()
  assert.equal(await totalOf(await fixture.start('unused'), 's-1'), 0)
  await fixture.stop('unused')
  await fixture.live('m1')
  await assert.rejects(embedded('m1'), {
    code: 'InvalidDefinition',
    message: /directory of a cluster's member.*start with 'cluster'/,
    details: { path: fixture.path('m1'), directoryKind: 'member' },
  })
  assert.equal(existsSync(join(fixture.path('m1'), 'journal.db')), false)
})
