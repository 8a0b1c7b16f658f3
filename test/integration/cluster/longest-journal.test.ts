/** After the log was lost, members agree on the longest journal, in whatever order their requests arrive. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LostTails } from '#cluster/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { ShardRepair } from '#runtime/hosts/member/repair/shard-repair.ts'
import { MemberShard } from '#runtime/hosts/member/shards/member-shard.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

const accepting = { acceptLogLoss: true }

/** The journal of `short` counts to 5, that of `long` to 10, and the servers have lost everything. */
async function afterLoss(t: test.TestContext): Promise<RepairFixture> {
  const fixture = await RepairFixture.open(t)
  await fixture.live('short')
  await fixture.live('long')
  const jsm = await managerOf(await connectionTo(t, fixture.server.url))
  for (const name of await jsm.streams.names().next()) await jsm.streams.delete(name)
  return fixture
}

test('a shorter journal is still refused after the member with the longest failed to take over', async t => {
  const fixture = await afterLoss(t)
  const { own } = MemberShard.prototype
  const failing = t.mock.method(MemberShard.prototype, 'own', async () => false)
  const limits = { logRemadeWaitMs: 1 }
  await fixture.start('long', accepting, limits)
  await until(async () => failing.mock.callCount() > 0 || undefined)
  await fixture.stop('long')
  failing.mock.mockImplementation(own)
  const checks = t.mock.method(ShardRepair.prototype, 'assertComplete')
  const short = await fixture.start('short', accepting, limits)
  const { result } = await until(async () => checks.mock.calls[0])
  await assert.rejects(result!, /the journal of member 'long' holds/)
  await fixture.start('long', accepting, limits)
  assert.equal(await add(short, 's-1', 1), 11)
})

test('of journals with the same position, one with a further dead letter is the longest', async t => {
  const fixture = await RepairFixture.open(t)
  const connection = await connectionTo(t, fixture.server.url)
  const hasLetter = (member: ClusterMember) =>
    until(() => member.shard(0)?.journal?.countDeadLetters() === 1 || undefined)
  await fixture.live('short')
  const long = await fixture.start('long')
  connection.publish('perdure.cmd.strict.s-1', 'no event')
  await hasLetter(long)
  await hasLetter(await fixture.start('same'))
  await fixture.stopAll()
  const jsm = await managerOf(connection)
  for (const name of await jsm.streams.names().next()) await jsm.streams.delete(name)
  await fixture.start('long', accepting, { logRemadeWaitMs: 600_000 })
  await fixture.stop('long')
  const limits = { logRemadeWaitMs: 1 }
  const checks = t.mock.method(ShardRepair.prototype, 'assertComplete')
  const short = await fixture.start('short', accepting, limits)
  const { result } = await until(async () => checks.mock.calls[0])
  await assert.rejects(result!, /the journal of member 'long' holds/)
  await fixture.start('long', accepting, limits)
  await hasLetter(short)
  await fixture.stop('short')
  const same = await fixture.start('same', accepting, limits)
  await until(() => (same.shard(0)?.journal?.logPosition?.incarnation ?? 1) > 1 || undefined)
  assert.deepEqual(await fixture.aside('same'), [])
})

test('a failed announcement is retried, and of concurrent announcements the longest is kept', async t => {
  const fixture = await afterLoss(t)
  const notes = t.mock.method(LostTails.prototype, 'note')
  notes.mock.mockImplementationOnce(() => Promise.reject(new Error('timeout')))
  await fixture.start('long', accepting, { logRemadeWaitMs: 600_000 })
  const tails = (await until(async () => notes.mock.calls[0])).this as LostTails
  await Promise.all([1, 2, 3].map(position => tails.note(1, { member: 'm', position, logPosition: 0 })))
  assert.equal((await tails.get(1))?.position, 3)
  assert.equal((await until(() => tails.get(0))).member, 'long')
})
