/**
 * Without `checkpointHistory`, histories outlive the members that wrote them, and a history that is incomplete says so.
 */

import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Limits } from '#actors/limits/limits.ts'
import { limits as usual } from '#actors/limits/limits.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { assign } from '#cluster/members/assignment.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { defineStore } from '#runtime/index.ts'
import { perdure as call } from '#test/scenarios/cli/in-process.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { strict } from '#test/support/http-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'
import { add, RepairFixture } from '#test/support/repair-fixture.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until, untilCostly } from '#test/support/until.ts'

const ticker = defineStore({
  type: 'ticker',
  version: '1',
  create: () => undefined,
  keep: { entries: 2 },
  store: { context: { n: 0 }, on: { TICK: ({ n }: { n: number }) => ({ n: n + 1 }) } },
})
const LIMITS: Partial<Limits> = { ...UNTIL_DRAINED, retentionSweepMs: 200 }
/** Members in the order in which the shard is assigned to them. */
const [FIRST, SECOND, THIRD] = (() => {
  const ids = ['m1', 'm2', 'm3']
  const { owner, standby } = assign(
    ids.map(id => ({ id })),
    1,
  )[0]!
  return [owner!, standby!, ids.find(id => id !== owner && id !== standby)!] as const
})()

/** A cluster whose log was purged. Only the stopped member `THIRD` has the first four entries of `old` and `erased`. */
async function purged(t: TestContext, begin?: (member: ClusterMember) => Promise<void>) {
  // Before the server stops.
  t.after(() => fixture.stopAll())
  const fixture = await RepairFixture.open(t, [strict, ticker, newsroom])
  fixture.settings = { checkpointHistory: false }
  const floors = new LogFloors(await connectionFor(t, fixture.server.url), { names: namesOf() })
  const member = await fixture.start(THIRD, {}, { ...LIMITS, checkpointCheckMs: 50, checkpointEntriesMin: 5 })
  await begin?.(member)
  for (const key of ['old', 'erased']) await add(member, key, 3)
  const journal = member.shard(0)!.journal!
  // A checkpoint includes the entries that are not materialized.
  journal.materialize()
  await until(() => journal.backlog().segments === 0 || undefined)
  const { position } = journal
  await untilCostly(async () => {
    await add(member, 'filler', 3)
    return ((await floors.get(0))?.position ?? 0) > position || undefined
  })
  await fixture.stop(THIRD)
  const perdure = (...args: string[]) => call(undefined, ...args, '--nats', fixture.server.url)
  return { fixture, perdure, start: (id: string) => fixture.start(id, {}, LIMITS) }
}

async function seqsOf(history: AsyncIterable<{ seq: number }>): Promise<number[]> {
  const seqs = []
  for await (const { seq } of history) seqs.push(seq)
  return seqs
}

function isWhole(member: ClusterMember): true | undefined {
  return member.shard(0)?.journal?.historyFrom === 1 || undefined
}

/** Others may see a member only after its start has resolved. One that finds itself alone hands nothing over. */
function sees(member: ClusterMember, id: string): Promise<unknown> {
  return until(() => member.membership.members().find(other => other.id === id && !other.draining))
}

function ready(member: ClusterMember): Promise<unknown> {
  return until(async () => (await member.fetch(new Request('http://localhost/readyz'))).ok || undefined)
}

test('a cluster that lacks history is retired only once that is accepted', async t => {
  const { perdure, start } = await purged(t)
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const member = await start(FIRST)
  await ready(member)
  assert.match((await perdure('backup', path, '--retire')).stderr, /is not retired.*accept-history-loss/s)
  await add(member, 'old', 1)
  await perdure('accept-history-loss')
  const { stdout, stderr } = await perdure('backup', path, '--retire')
  assert.match(stdout, /the original is retired/)
  assert.match(stderr, /warning: the history of shard 0 before position/)
})

test('a history that no member has is an error, until a former member comes back with it', async t => {
  const { fixture, perdure, start } = await purged(t)
  const [owner, standby] = [await start(FIRST), await start(SECOND)]
  await Promise.all([ready(owner), ready(standby)])
  await add(owner, 'old', 1)
  const old = owner.actor(strict, 'old')
  const lost = { code: 'NotFound', message: /entries 1 to 4 are not .* begins at entry 5/ }
  await assert.rejects(seqsOf(old.history()), lost)
  await assert.rejects(old.events({ after: '0' })[Symbol.asyncIterator]().next(), lost)
  assert.deepEqual(await seqsOf(old.history({ afterSeq: 4 })), [5])
  const [doctor, history, exported] = await Promise.all([
    perdure('doctor'),
    perdure('history', 'strict/old'),
    perdure('export', 'strict/old'),
  ])
  assert.match(doctor.stdout, /bad +history +no running member has the whole history of shards 0 \(begins at/)
  assert.match(history.stderr, lost.message)
  assert.equal(JSON.parse(exported.stdout).seq, 5)
  assert.match(exported.stderr, /the history of strict\/old begins at entry 5/)
  assert.ok([doctor, history, exported].every(({ code }) => code !== 0))
  const verified = () => verifyJournal(owner.shard(0)!.journal!, new Bindings([strict, ticker]), usual)
  assert.ok(verified().incomplete!.actors >= 2)

  const searched = await perdure('mentions', 'old')
  assert.equal(searched.code, 3)
  assert.match(searched.stdout, /^strict\/old +state +key/m)
  assert.match(searched.stderr, /not read: shard 0, the history before position \d+/)

  assert.match((await perdure('accept-history-loss')).stdout, /^accepted: the history of shard 0 begins at/)
  assert.match(
    String((await owner.mentions(['old'])).acceptedLosses),
    /^shard 0, the history before position/,
  )
  const content = await perdure('doctor')
  assert.match(content.stdout, /note +history +the loss of earlier entries was accepted for shards 0/)
  assert.equal(content.code, 0, content.stdout)

  // The former member's journal knows nothing of this erasure and this pruning.
  await owner.actor(strict, 'erased').erase()
  const ticks = owner.actor(ticker, 't')
  const [oldest = 0] = await until(async () => {
    await Promise.all(Array.from({ length: 50 }, () => ticks.send({ type: 'TICK' })))
    const seqs = await seqsOf(ticks.history())
    return seqs[0] === 1 ? undefined : seqs
  })
  assert.ok((await seqsOf(ticks.history()))[0]! >= oldest)
  const former = await start(THIRD)
  await until(() => isWhole(owner) && isWhole(standby))
  assert.equal(await add(owner, 'old', 1), 5)
  assert.deepEqual(await seqsOf(old.history()), [1, 2, 3, 4, 5, 6])
  for (const member of [owner, standby]) {
    await member.shard(0)!.followedToEnd()
    const journal = member.shard(0)!.journal!
    assert.deepEqual(journal.entries('strict/erased', 0, 10), [])
    assert.ok(journal.entries('ticker/t', 0, 1)[0]!.seq >= oldest)
  }
  const { differences, incomplete } = verified()
  assert.deepEqual([differences, incomplete], [[], undefined])
  await until(() => former.shards.length === 0 || undefined)
  assert.deepEqual(fixture.errors, [])
})

test('readiness, drain and a stop wait for the history', async t => {
  const { fixture, perdure, start } = await purged(t)
  await start(THIRD)
  const second = await start(SECOND)
  await ready(second)
  assert.ok(isWhole(second))
  await fixture.stop(THIRD)
  await rm(fixture.path(THIRD), { recursive: true })

  const first = await start(FIRST)
  await sees(second, FIRST)
  assert.equal((await second.drain()).drained, true)
  assert.ok(isWhole(first))
  await fixture.stop(SECOND)

  const third = await start(THIRD)
  await sees(first, THIRD)
  await fixture.stop(FIRST)
  assert.ok(isWhole(third))
  assert.deepEqual(await seqsOf(third.actor(strict, 'old').history()), [1, 2, 3, 4])
  const { code, stdout } = await perdure('export', 'strict/old')
  assert.deepEqual([code, stdout.trim().split('\n').length], [0, 4])
})

test('a stop whose drain has run out of time still sends the only copy of a history', async t => {
  const { fixture } = await purged(t)
  const holder = await fixture.start(THIRD, {}, { ...LIMITS, leaveMsMax: 0 })
  await ready(holder)
  const obstacle = join(fixture.path(THIRD), 'transfers')
  await writeFile(obstacle, '')
  const other = await fixture.start(SECOND, {}, { ...LIMITS, shardRetryMs: 1_000 })
  await until(() => fixture.warnings.find(({ message }) => /could not be fetched/.test(message)))
  await Promise.all([fixture.stop(THIRD), rm(obstacle)])
  await until(() => isWhole(other))
})

test('the doctor is bad and drain fails while a history cannot be copied', async t => {
  const { fixture, perdure, start } = await purged(t)
  const holder = await fixture.start(THIRD, {}, { ...LIMITS, leaveMsMax: 500 })
  await ready(holder)
  // The member cannot make the copy that it sends.
  await writeFile(join(fixture.path(THIRD), 'transfers'), '')
  const other = await fixture.start(SECOND, {}, { ...LIMITS, shardRetryMs: 10 })
  await ready(other)
  assert.ok(fixture.warnings.some(({ message }) => /history of a shard could not be fetched/.test(message)))
  assert.match(
    (await perdure('doctor')).stdout,
    /bad +history +only one member has the whole history of shards 0/,
  )
  const drain = await perdure('drain', THIRD)
  assert.deepEqual(
    [drain.code, /no other member has the histories of shards 0/.test(drain.stdout)],
    [1, true],
  )
  assert.ok(isWhole(holder))

  await rm(join(fixture.path(THIRD), 'transfers'))
  await fixture.stop(SECOND)
  const again = await start(SECOND)
  await until(() => isWhole(again) && (holder.shards.length === 0 || undefined))
})

for (const isLost of [false, true])
  test(`a consumer group ${isLost ? 'is told of a history that is lost' : 'waits for the member that has a history'}`, async t => {
    const { fixture, start } = await purged(t, async member => {
      await member.consumerGroup('readers', newsroom, { events: ['story'] })
      await publish(member, 'a', 1)
    })
    const { streams } = (await connectionFor(t, fixture.server.url)).slow.jsm
    await until(async () => (await streams.info('PERDURE_EVENTS')).state.messages > 0 || undefined)
    await streams.purge('PERDURE_EVENTS')
    const member = await fixture.start(FIRST, {}, { ...LIMITS, historyAwayMsMax: isLost ? 1 : TIMEOUT_MS })
    await ready(member)
    await until(() => member.owned.length > 0 || undefined)
    await publish(member, 'a', 2)
    const group = await member.consumerGroup('readers', newsroom, { events: ['story'] })
    const got: number[] = []
    await using _ = group.consume(({ event }) => got.push((event as { n: number }).n), {
      leaseMs: TIMEOUT_MS,
    })
    if (!isLost) await start(THIRD)
    await until(() => got.includes(2) || undefined)
    assert.deepEqual([got, (await group.status()).missed?.length], isLost ? [[2], 1] : [[1, 2], undefined])
  })

test('a consumer group waits for a history that a member has, however often its transfer fails', async t => {
  const { fixture, start } = await purged(t, async member => {
    await member.consumerGroup('readers', newsroom)
    await publish(member, 'a', 1)
  })
  await ready(await start(THIRD))
  const obstacle = join(fixture.path(THIRD), 'transfers')
  await writeFile(obstacle, '')
  const member = await fixture.start(FIRST, {}, { ...LIMITS, shardRetryMs: 10, historyAwayMsMax: 1 })
  await until(() => member.owned.length > 0 || undefined)
  await publish(member, 'a', 2)
  const group = await member.consumerGroup('readers', newsroom)
  const got: number[] = []
  await using _ = group.consume(({ event }) => got.push((event as { n: number }).n), { leaseMs: TIMEOUT_MS })
  const failures = () => fixture.warnings.filter(({ message }) => /could not be fetched/.test(message)).length
  const before = failures()
  await until(() => failures() > before || undefined)
  await rm(obstacle)
  await until(() => got.includes(2) || undefined)
  assert.deepEqual([got, (await group.status()).missed], [[1, 2], undefined])
})

test("a group that is created 'from: start' waits for the member that has a history", async t => {
  const { fixture, start } = await purged(t, async member => void (await publish(member, 'a', 1)))
  const member = await fixture.start(FIRST, {}, { ...LIMITS, historyAwayMsMax: TIMEOUT_MS })
  await ready(member)
  await publish(member, 'a', 2)
  const group = await member.consumerGroup('readers', newsroom, { from: 'start' })
  await start(THIRD)
  const got: number[] = []
  await using _ = group.consume(({ event }) => got.push((event as { n: number }).n), { leaseMs: TIMEOUT_MS })
  await until(() => got.includes(2) || undefined)
  assert.deepEqual(got, [1, 2])
})
