/**
 * Member journals that do not match the cluster's log, and logs that lost commits which journals hold. A member detects
 * this when it opens the shard. It repairs the journal if the log is complete, and otherwise refuses the shard.
 */
import assert from 'node:assert/strict'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { JetStreamManager } from '@nats-io/jetstream'
import { LogMismatchError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { strict } from '#test/support/http-fixture.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture, totalOf } from '#test/support/repair-fixture.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { ended, until } from '#test/support/until.ts'

const JOURNAL = 'PERDURE_JOURNAL'
/** The users' wait, since on a busy machine a member takes many seconds to open and announce its journals. */
const WAIT_FOR_BOTH = { logRemadeWaitMs: limits.logRemadeWaitMs }

async function brokenIn(member: ClusterMember): Promise<LogMismatchError> {
  const error = await until(async () => member.broken.get(0))
  assert.ok(error instanceof LogMismatchError, String(error))
  return error
}

/** A journal with two sessions and a log with only the first. The server's store after both is saved as 'newest'. */
async function aheadOfLog(t: TestContext): Promise<RepairFixture> {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  await fixture.keepServer()
  await fixture.live('m1')
  await fixture.keepServer('newest')
  await fixture.restoreServer()
  return fixture
}

test('a deleted journal is rebuilt from the log', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  await rm(fixture.shard('m1'), { recursive: true, maxRetries: 20 })
  const again = await fixture.start('m1')
  assert.equal(await add(again, 's-1', 1), 6)
  assert.deepEqual([await fixture.aside('m1'), fixture.errors], [[], []])
})

test('a journal restored from an old copy catches up', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  await fixture.keep(fixture.shard('m1'))
  await fixture.live('m1')
  await fixture.bringBack(fixture.shard('m1'))
  assert.equal(await add(await fixture.start('m1'), 's-1', 1), 11)
  assert.deepEqual([await fixture.aside('m1'), fixture.errors], [[], []])
})

test('a journal of which only journal.db is an old copy is set aside and rebuilt from the log', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  const file = join(fixture.shard('m1'), 'journal.db')
  await fixture.keep(file)
  await fixture.live('m1')
  await fixture.bringBack(file)
  assert.equal(await add(await fixture.start('m1'), 's-1', 1), 11)
  assert.deepEqual(await fixture.aside('m1'), ['shard-0.set-aside-damaged'])
  assert.match(fixture.errors[0]?.message ?? '', /a damaged journal was renamed/)
})

test('a journal that diverged from the log is set aside, and its lost entries are reported', async t => {
  const fixture = await aheadOfLog(t)
  // Another member, unaware of the loss, continues from the shortened log.
  await add(await fixture.start('m2'), 's-2', 20)
  const first = await fixture.start('m1')
  const report = await until(async () => fixture.errors[0])
  assert.match(report.message, /does not match the log and was set aside/)
  const { position, agreed, given, logPosition } = report.facts as Record<string, number>
  assert.equal(given, (position ?? 0) - (agreed ?? 0))
  assert.ok(Number(given) >= 5 && Number(logPosition) >= Number(position), JSON.stringify(report.facts))
  assert.deepEqual(await fixture.aside('m1'), [`shard-0.set-aside-${position}`])
  assert.ok((await readdir(join(fixture.path('m1'), `shard-0.set-aside-${position}`))).includes('journal.db'))
  // m1 is a standby again, and takes over.
  await fixture.stop('m2')
  assert.deepEqual([await totalOf(first, 's-1'), await totalOf(first, 's-2')], [5, 20])
  assert.equal(await add(first, 's-1', 1), 6)
})

test('a log that lost acknowledged commits stops the shard until its store is restored', async t => {
  const fixture = await aheadOfLog(t)

  const first = await fixture.start('m1')
  const error = await brokenIn(first)
  assert.equal(error.kind, 'gone backwards')
  assert.match(error.message, /expected all of the journal here, up to position \d+, found entries up to \d+/)
  assert.match(error.message, /acceptLogLoss/)
  assert.deepEqual(await fixture.aside('m1'), [])
  // No other member continues from the shortened log either, although it could.
  await fixture.stop('m1')
  const second = await fixture.start('m2')
  await assert.rejects(second.actor(strict, 's-1').ask({ type: 'ADD', n: 1 }, { timeoutMs: 5_000 }), {
    code: 'Timeout',
  })
  assert.deepEqual(second.owned, [])

  await fixture.stopAll()
  await fixture.restoreServer('newest')
  assert.equal(await add(await fixture.start('m1'), 's-1', 1), 11)
})

test('the error for lost commits names the way that keeps them', async t => {
  const fixture = await aheadOfLog(t)
  const { message } = await brokenIn(await fixture.start('m1'))
  assert.match(
    message,
    /to continue from the longest journal, stop all members, delete the streams, and start/,
  )
  await fixture.stop('m1')
  await removeStreams(await managerOf(await connectionTo(t, fixture.server.url)), /^PERDURE_/)
  assert.equal(
    await add(await fixture.start('m1', { acceptLogLoss: true }, { logRemadeWaitMs: 1 }), 's-1', 1),
    11,
  )
})

test('acceptLogLoss continues without the lost commits and sets aside the journal with them', async t => {
  const fixture = await aheadOfLog(t)
  await brokenIn(await fixture.start('m1'))
  await fixture.stop('m1')
  const accepting = await fixture.start('m1', { acceptLogLoss: true })
  assert.equal(await add(accepting, 's-1', 1), 6)
  assert.equal((await fixture.aside('m1')).length, 1)
  const report = fixture.errors.find(one => one.message.includes('set aside'))
  assert.ok(Number(report?.facts.given) >= 5, JSON.stringify(fixture.errors))
  // From then on the log works without the option.
  await fixture.stop('m1')
  assert.equal(await add(await fixture.start('m2'), 's-1', 1), 7)
})

test('a running member detects that the log lost its newest commits', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  const member = await fixture.start('m1')
  await add(member, 's-1', 5)
  await fixture.keepServer()
  await add(member, 's-1', 5)
  await fixture.restoreServer()
  void add(member, 's-1', 1).catch(() => {})
  const { kind } = await brokenIn(member)
  assert.equal(kind, 'gone backwards')
  assert.deepEqual([member.owned, await fixture.aside('m1')], [[], []])
})

test('a deleted and recreated log is refused by running and by starting members', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  const member = await fixture.start('m1')
  await add(member, 's-1', 5)
  const jsm = await managerOf(await connectionTo(t, fixture.server.url))
  const { config } = await jsm.streams.info(JOURNAL)
  await jsm.streams.delete(JOURNAL)
  await jsm.streams.add(config)
  void add(member, 's-1', 1).catch(() => {})
  const { kind } = await brokenIn(member)
  assert.equal(kind, 'another stream')
  await assert.rejects(fixture.start('m2'), {
    code: 'StreamMismatch',
    message: /it was deleted and recreated, or restored from another backup/,
  })
  assert.deepEqual(await fixture.aside('m1'), [])
})

test('after a purge a lagging member and an empty member are refused; the owner continues', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  const owner = await fixture.start('m1')
  await add(owner, 's-1', 5)
  const second = await fixture.start('m2')
  await until(async () => second.shard(0)?.journal?.logPosition)
  await fixture.stop('m2')
  await add(owner, 's-1', 5)
  const jsm = await managerOf(await connectionTo(t, fixture.server.url))
  const { state } = await jsm.streams.info(JOURNAL)
  await jsm.streams.purge(JOURNAL, { seq: state.last_seq })
  for (const id of ['m2', 'm3']) {
    const error = await brokenIn(await fixture.start(id))
    assert.equal(error.kind, 'purged')
    assert.deepEqual(await fixture.aside(id), [])
  }
  assert.equal(await add(owner, 's-1', 1), 11)
})

test('a lost command stream stops the shard; acceptLogLoss reads the new stream from its start', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  await removeStreams(await managerOf(await connectionTo(t, fixture.server.url)), /_COMMANDS$/)
  const error = await brokenIn(await fixture.start('m1'))
  assert.equal(error.details.stream, 'PERDURE_COMMANDS')
  assert.match(error.message, /start with cluster\.acceptLogLoss/)
  await fixture.stop('m1')
  assert.equal(await add(await fixture.start('m1', { acceptLogLoss: true }), 's-1', 1), 6)
  assert.deepEqual(await fixture.aside('m1'), [])
  assert.match(fixture.errors.at(-1)?.message ?? '', /continues from the journal on this member/)
  // The option is needed for one start only.
  await fixture.stop('m1')
  assert.equal(await add(await fixture.start('m1'), 's-1', 1), 7)
})

test('a second member on a directory is refused, and the error names the process that holds it', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  const member = await fixture.start('m1')
  await assert.rejects(fixture.start('m1', { member: 'm2' }), {
    code: 'DirectoryHeld',
    message: new RegExp(`/m1 is in use by .*process ${process.pid} `),
  })
  assert.equal(await add(member, 's-1', 1), 1)
  await fixture.stop('m1')
  assert.equal(await add(await fixture.start('m1'), 's-1', 1), 2)
})

async function removeStreams(jsm: JetStreamManager, prefix: RegExp): Promise<void> {
  for await (const { config } of jsm.streams.list())
    if (prefix.test(config.name)) await jsm.streams.delete(config.name)
}

test('after all streams are lost, an empty member leaves shards to the member with journals', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  await removeStreams(await managerOf(await connectionTo(t, fixture.server.url)), /./)
  const accepting = { acceptLogLoss: true }
  const empty = await fixture.start('m2', accepting)
  await fixture.start('m1', accepting)
  assert.equal(await add(empty, 's-1', 1), 6)
  assert.deepEqual(await fixture.aside('m1'), [])
})

test('each of many shards continues from its longest journal, whichever member starts first', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  const keys = Array.from({ length: 16 }, (_, n) => `s-${n}`)
  const all = { shards: 8 }
  const addToAll = async (member: ClusterMember) => {
    for (const key of keys) await add(member, key, 1)
  }
  await fixture.start('m2', all)
  const first = await fixture.start('m1', all)
  await until(async () => first.owned.length > 0 || undefined)
  await addToAll(first)
  await fixture.stop('m2')
  await addToAll(first)
  await fixture.stop('m1')
  await removeStreams(await managerOf(await connectionTo(t, fixture.server.url)), /./)
  const accepting = { ...all, acceptLogLoss: true }
  const behind = await fixture.start('m2', accepting, WAIT_FOR_BOTH)
  await fixture.start('m1', accepting, WAIT_FOR_BOTH)
  for (const key of keys) assert.equal(await add(behind, key, 1), 3, key)
  assert.deepEqual(await fixture.aside('m1'), [])
})

test('a member that waits for members with longer journals can be stopped at once', async t => {
  const fixture = await RepairFixture.withShortLeases(t)
  await fixture.live('m1')
  await removeStreams(await managerOf(await connectionTo(t, fixture.server.url)), /./)
  const member = await fixture.start('m1', { acceptLogLoss: true }, { logRemadeWaitMs: NEVER_MS })
  // It is a standby, and may not own the shard yet.
  await until(async () => member.shard(0))
  await ended(fixture.stop('m1'))
})

for (const [what, streams] of [
  ['a log', /_JOURNAL$/],
  ['all of the servers', /./],
] as const)
  test(`after losing ${what}, acceptLogLoss continues from the longest journal`, async t => {
    const fixture = await RepairFixture.withShortLeases(t)
    await add(await fixture.start('m1'), 's-1', 5)
    await fixture.start('m2')
    await until(async () => (await readdir(fixture.path('m2'))).includes('shard-0') || undefined)
    await fixture.stop('m2')
    await fixture.stop('m1')
    await fixture.live('m1')
    const jsm = await managerOf(await connectionTo(t, fixture.server.url))
    await removeStreams(jsm, streams)
    const accepting = { acceptLogLoss: true }
    const [first] = await Promise.all(['m1', 'm2'].map(id => fixture.start(id, accepting, WAIT_FOR_BOTH)))
    assert.ok(first)
    assert.equal(await add(first, 's-1', 1), 11)
    assert.deepEqual(await fixture.aside('m1'), [])
    // The option is needed for one start only.
    await fixture.stopAll()
    const again = await fixture.start('m1')
    assert.equal(await add(again, 's-1', 1), 12)
    // The commits that the lagging member lacks are not in the new log, but in its first checkpoint.
    const lagging = await fixture.start('m2')
    await until(() => lagging.shard(0)?.journal?.position === again.shard(0)?.journal?.position || undefined)
    assert.deepEqual([...lagging.broken], [])
  })
