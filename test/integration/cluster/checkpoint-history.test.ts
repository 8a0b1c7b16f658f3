/** The newest checkpoint and the log give a shard's whole journal, so that every member's directory may vanish. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { inflateRawSync } from 'node:zlib'
import { limits as usual } from '#actors/limits/limits.ts'
import { CheckpointStore } from '#cluster/checkpoints/checkpoint-store.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { SentRetention } from '#cluster/checkpoints/sent-retention.ts'
import { namesOf, shardOf } from '#cluster/connection/names.ts'
import { StreamErasure } from '#cluster/index.ts'
import { Membership } from '#cluster/members/membership.ts'
import { WRITTEN_FORMAT } from '#cluster/members/operator-settings.ts'
import { Compaction } from '#journal/compaction/compaction.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { defineStore, defineWorkflow, NonRetryableError, step } from '#runtime/index.ts'
import { perdure as call } from '#test/scenarios/cli/in-process.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { strict } from '#test/support/http-fixture.ts'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'
import { add, RepairFixture } from '#test/support/repair-fixture.ts'
import { until, untilCalls, untilCostly, untilEqual } from '#test/support/until.ts'

const names = namesOf()
const LIMITS = {
  checkpointCheckMs: 50,
  checkpointEntriesMin: 4,
  checkpointEntriesPerActor: 1,
  retentionSweepMs: 50,
  formatWaitMs: 1,
}
const OFF = { checkpointHistory: false }

let isBankDown = true
const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  *run() {
    return yield* step('pay', () => {
      if (isBankDown) throw new NonRetryableError('the bank is down')
      return 'paid'
    })
  },
})
const diary = defineStore({
  type: 'diary',
  version: '1',
  create: () => undefined,
  keep: { entries: 2 },
  store: { context: { n: 0 }, on: { WRITE: ({ n }: { n: number }, _: { text: string }) => ({ n: n + 1 }) } },
})
const visit = defineWorkflow({
  type: 'visit',
  version: '1',
  retainMs: 1_500,
  *run(_, name: string) {
    return yield* step('greet', () => name)
  },
})

async function open(t: TestContext) {
  // Before the server stops.
  t.after(() => fixture.stopAll())
  const fixture = await RepairFixture.open(t, [strict, newsroom, payout, diary, visit])
  const connection = await connectionFor(t, fixture.server.url)
  const layout = { names, maxPayload: connection.maxPayload }
  const store = new CheckpointStore({ connection, layout, clock: new SystemClock(), limits: usual })
  const floors = new LogFloors(connection, layout)
  const rounds = t.mock.method(SentRetention.prototype, 'purgeEvents').mock
  const cluster = {
    fixture,
    connection,
    kept: () => store.kept(0),
    floor: async () => (await floors.get(0))?.position ?? 0,
    start: (id: string, settings = {}, limits = {}) => fixture.start(id, settings, { ...LIMITS, ...limits }),
    perdure: async (...args: string[]) =>
      (await call(undefined, ...args, '--nats', fixture.server.url)).stdout,
    printed: (pattern: RegExp, ...args: string[]) =>
      untilCostly(async () => pattern.exec(await cluster.perdure(...args)) ?? undefined),
    afterRounds: (count: number) => untilCalls(rounds, rounds.callCount() + count),
    limitStream: (bytes: number) =>
      connection.jsm.streams.update(names.checkpointsStream, { max_bytes: bytes }),
    streamBytes: async () => (await connection.jsm.streams.info(names.checkpointsStream)).state.bytes,
    /** Makes commits until the log is purged beyond the present end of the member's journal. */
    async purge(member: ClusterMember) {
      await add(member, 'filler', 1)
      const journal = member.shard(0)!.journal!
      // A checkpoint without history includes the entries that are not materialized.
      journal.materialize()
      await untilEqual(() => journal.backlog().segments, 0)
      const { position } = journal
      await untilCostly(async () => {
        await add(member, 'filler', 5)
        return (await cluster.floor()) > position || undefined
      })
    },
    async loseDisk(id: string) {
      await fixture.stop(id)
      await rm(fixture.path(id), { recursive: true })
    },
    /** Whether a kept checkpoint has this text. */
    async isStored(text: string) {
      for (const checkpoint of await store.kept(0)) {
        const chunks: Uint8Array[] = []
        await store.read(0, checkpoint, async chunk => void chunks.push(chunk))
        if (inflateRawSync(Buffer.concat(chunks)).includes(text)) return true
      }
      return false
    },
    /** Makes the cluster one of release 2.0 that an operator holds at its format. */
    async holdAtFormat13() {
      await (await cluster.start('founder')).stop()
      const held = JSON.stringify({ written: 13, member: 'founder', at: 0, heldSince: 1 })
      await connection.js.publish(`$KV.${names.membersBucket}.${WRITTEN_FORMAT}`, held)
    },
  }
  return cluster
}

async function seqsOfOld(member: ClusterMember): Promise<number[]> {
  return (await Array.fromAsync(member.actor(strict, 'old').history())).map(({ seq }) => seq)
}

/** Gives the desk a history that cannot be compressed below 120 KB. */
async function publishRandomStories(member: ClusterMember, desk: string): Promise<void> {
  for (let n = 0; n < 40; n++) {
    const text = hash('shake256', String(n), { outputLength: 3_000 })
    await publish(member, desk, { type: 'story', n, text })
  }
}

test('after an erasure and the loss of every disk, histories, retries and unexported events are whole', async t => {
  const { fixture, start, perdure, loseDisk, isStored } = await open(t)
  const a = await start('a', {}, { checkpointEntriesMin: usual.checkpointEntriesMin })
  await add(a, 'old', 3)
  await a.consumerGroup('readers', newsroom, { from: 'start' })
  await publish(a, 'desk', 1, 2)
  await a.actor(payout, 'p-1').start()
  await assert.rejects(a.actor(payout, 'p-1').output(), /the bank is down/)
  await a.actor(diary, 'erased').send({ type: 'WRITE', text: 'a secret' })
  await a.actor(diary, 'erased').erase({ wait: true })
  assert.equal(await isStored('a secret'), false)
  await loseDisk('a')
  assert.deepEqual(JSON.parse(await perdure('backup', fixture.path('backup'), '--json')).warnings, [])

  const b = await start('b')
  assert.deepEqual(await seqsOfOld(b), [1, 2, 3, 4])
  assert.equal((await b.actor(strict, 'old').getSnapshot({ atSeq: 2 }))?.context.n, 1)
  assert.equal(await b.actor(diary, 'erased').getSnapshot(), undefined)
  isBankDown = false
  await b.actor(payout, 'p-1').retry()
  assert.equal(await b.actor(payout, 'p-1').output(), 'paid')
  const read: unknown[] = []
  await using _ = (await b.consumerGroup('readers', newsroom)).consume(({ event }) => void read.push(event))
  await untilEqual(() => read.length, 2)
  assert.match(await perdure('doctor'), /^good +histories in NATS/m)
  assert.equal(await perdure('problems'), 'no problems\n')
  assert.deepEqual(
    [...fixture.warnings, ...fixture.errors].filter(({ message }) => /histor/.test(message)),
    [],
  )
})

test('a member that takes the shard over during an erasure stores no checkpoint with the erased entries', async t => {
  // The new owner's journal would compact itself, but need not finish before its checkpoint.
  t.mock.method(Compaction.prototype, 'runIfDue', () => {})
  const { start, isStored } = await open(t)
  const limits = { checkpointEntriesMin: usual.checkpointEntriesMin, ...UNTIL_DRAINED }
  const a = await start('a', {}, limits)
  await a.actor(diary, 'erased').send({ type: 'WRITE', text: 'a secret' })
  // The padding comes after all members have cleaned their journals. The new member then reads the secret from the log.
  const { pad } = StreamErasure.prototype
  const successor = Promise.withResolvers<ClusterMember>()
  t.mock.method(
    StreamErasure.prototype,
    'pad',
    async function (this: StreamErasure, ...given: Parameters<typeof pad>) {
      const b = await start('b', {}, limits)
      await untilEqual(() => a.membership.members().length, 2)
      await a.drain()
      await untilEqual(() => b.owned, [0])
      successor.resolve(b)
      return pad.apply(this, given)
    },
  )
  const purges = t.mock.method(StreamErasure.prototype, 'purge').mock
  // The caller may be told that the shard has moved, but the erasure goes on.
  await a
    .actor(diary, 'erased')
    .erase({ wait: true })
    .catch(error => assert.match(error.message, /moved to another member/))
  await untilCalls(purges, 1)
  const { journal } = (await successor.promise).shard(0)!
  assert.deepEqual([await isStored('a secret'), journal!.hasErasure], [false, false])
})

test('what keep and retainMs have deleted leaves the checkpoints of an idle shard, and then uploads end', async t => {
  const { start, purge, isStored, kept, afterRounds } = await open(t)
  const a = await start('a', {}, { retentionEraseMs: 300 })
  await a.actor(diary, 'd').send({ type: 'WRITE', text: 'pruned text' })
  await purge(a)
  await a.actor(visit, 'v').start('expired text')
  await purge(a)
  assert.equal(await isStored('pruned text'), true)
  await a.stop()
  // From now on, only deletions make a checkpoint due.
  const again = await start('a', {}, { retentionEraseMs: 300, checkpointEntriesMin: 1e6 })
  for (let n = 0; n < 12; n++) await again.actor(diary, 'd').send({ type: 'WRITE', text: 'later' })
  const isGone = async (text: string) => (await isStored(text).catch(() => true)) === false || undefined
  for (const text of ['pruned text', 'expired text']) await untilCostly(() => isGone(text))
  await until(async () => {
    const [before] = await kept()
    await afterRounds(20)
    return (await kept())[0]?.id === before?.id || undefined
  })
})

test('deletions make at most one checkpoint due in a day', async t => {
  const { fixture, start, purge, kept, afterRounds } = await open(t)
  await purge(await start('a'))
  await fixture.stop('a')
  const a = await start('a', {}, { checkpointEntriesMin: 1e6 })
  const before = await kept()
  await a.actor(strict, 'filler').erase()
  await afterRounds(5)
  assert.deepEqual(await kept(), before)
})

test('the interval between checkpoints grows with the history, also across a restart', async t => {
  const { fixture, start, kept, afterRounds } = await open(t)
  const limits = { checkpointEntriesMin: 100, checkpointEntriesPerActor: usual.checkpointEntriesPerActor }
  const a = await start('a', {}, { checkpointEntriesMin: 1e6 })
  await Promise.all(Array.from({ length: 400 }, () => a.actor(strict, 'old').send({ type: 'ADD', n: 1 })))
  a.shard(0)!.journal!.materialize()
  await untilEqual(() => a.shard(0)!.journal!.backlog().segments, 0)
  await fixture.stop('a')
  const again = await start('a', {}, limits)
  const first = await until(async () => (await kept())[0])
  const send = (count: number) =>
    Promise.all(Array.from({ length: count }, () => again.actor(strict, 'old').send({ type: 'ADD', n: 1 })))
  await send(190)
  await afterRounds(3)
  assert.deepEqual([first.entries, (await kept()).length], [401, 1])
  await send(20)
  await untilEqual(async () => (await kept()).length, 2)
})

test('if a checkpoint does not fit, the purge waits, and a problem names the room', async t => {
  const { fixture, start, purge, floor, kept, perdure, printed, limitStream, streamBytes } = await open(t)
  await purge(await start('a'))
  await fixture.stop('a')
  await add(await start('a', {}, { checkpointEntriesMin: 1e6 }), 'filler', 20)
  await fixture.stop('a')
  await limitStream((await streamBytes()) + 100)
  const before = await kept()
  await start('a')
  const problem = /do not fit into NATS, so the log is not purged. They need at least ([\d,]+)/
  const neededBytes = Number((await printed(problem, 'problems'))[1]!.replaceAll(',', ''))
  assert.match(
    await perdure('doctor'),
    /^bad +histories in NATS +the next checkpoints of shard 0 do not fit/m,
  )
  assert.deepEqual(await kept(), before)
  assert.ok((await floor()) <= before[1]!.position)
  // A message takes a little more than its data.
  await limitStream((await streamBytes()) + neededBytes + 2_000)
  await printed(/^no problems/, 'problems')
  await untilEqual(floor, before[0]!.position)
})

test('an upload that NATS refuses leaves no chunks, and a new cluster never falls back', async t => {
  const { start, kept, floor, printed, limitStream, streamBytes, afterRounds } = await open(t)
  const a = await start('a', {}, { checkpointChunkBytes: 16 })
  // The checkpoint's own bytes fit, but not with the headers of so many chunks.
  await limitStream(20_000)
  await add(a, 'old', 10)
  await printed(/do not fit into NATS, so the log is not purged/, 'problems')
  await afterRounds(1)
  await untilEqual(streamBytes, 0)
  assert.deepEqual([await kept(), await floor()], [[], 0])
})

test('under a hold, doctor names the room, and after it an idle shard gets its history into NATS', async t => {
  const { start, purge, kept, perdure, printed, holdAtFormat13, loseDisk } = await open(t)
  await holdAtFormat13()
  const a = await start('a')
  await add(a, 'old', 3)
  await purge(a)
  assert.ok((await kept()).every(({ historyFrom }) => historyFrom > 1))
  assert.match(
    await perdure('doctor'),
    /histories in NATS +from format 14, they will take about [\d,]+ bytes/,
  )
  await perdure('format', 'release')
  await printed(/^good +histories in NATS/m, 'doctor')
  await loseDisk('a')
  assert.deepEqual(await seqsOfOld(await start('b')), [1, 2, 3, 4])
})

for (const when of ['after purges', 'before its first checkpoint'])
  test(`a shard that is upgraded ${when} purges as before until its history fits`, async t => {
    const { start, purge, kept, perdure, printed, holdAtFormat13, limitStream, connection } = await open(t)
    await holdAtFormat13()
    const isYoung = when !== 'after purges'
    const held = await start('a', {}, isYoung ? { checkpointEntriesMin: 1e6 } : {})
    await publishRandomStories(held, 'desk')
    held.shard(0)!.journal!.materialize()
    await untilEqual(() => held.shard(0)!.journal!.backlog().segments, 0)
    if (!isYoung) await purge(held)
    await held.stop()
    await limitStream(250_000)
    await perdure('format', 'release')
    const a = await start('a')
    await printed(/do not fit into NATS, so only the members' directories have the history/, 'problems')
    await purge(a)
    assert.ok((await kept()).every(({ entries }) => entries === undefined))
    await connection.jsm.streams.update(names.checkpointsStream, { max_bytes: -1 })
    await printed(/^no problems/, 'problems')
    assert.equal((await kept())[0]?.historyFrom, 1)
  })

test('no shard of an upgraded cluster uses up the room, if the histories of all shards do not fit', async t => {
  const { start, kept, perdure, printed, holdAtFormat13, limitStream, fixture } = await open(t)
  fixture.settings = { shards: 2 }
  await holdAtFormat13()
  const held = await start('a')
  const desks = [0, 1].map(shard => [...'abcdefgh'].find(key => shardOf(`newsroom/${key}`, 2) === shard)!)
  for (const desk of desks) await publishRandomStories(held, desk)
  for (const { journal } of held.shards) {
    journal!.materialize()
    await untilEqual(() => journal!.backlog().segments, 0)
  }
  await held.actor(strict, 'nobody').erase({ wait: true })
  // Each history takes about 140 KB, so three checkpoints of one shard would fit.
  await limitStream(600_000)
  await perdure('format', 'release')
  const problem = /shards [01], [01] do not fit .* They need at least ([\d,]+)/
  const neededBytes = Number((await printed(problem, 'problems'))[1]!.replaceAll(',', ''))
  assert.equal((await kept())[0]?.entries, undefined)
  assert.ok(neededBytes < 900_000, String(neededBytes))
  await limitStream(neededBytes + 100_000)
  await printed(/^good +histories in NATS/m, 'doctor')
})

test('a member of 2.0 that tries to join an upgraded cluster does not take the history out of checkpoints', async t => {
  const { start, purge, kept } = await open(t)
  const a = await start('a')
  await add(a, 'old', 3)
  // Until such a member finds that it is refused, its heartbeat lowers the format that the others may write.
  t.mock.getter(Membership.prototype, 'format', () => 13)
  await purge(a)
  assert.ok((await kept()).every(({ entries }) => entries !== undefined))
})

test('the log is not purged up to a checkpoint without history once the newest has it', async t => {
  const { fixture, start, purge, kept, floor, afterRounds } = await open(t)
  await purge(await start('a', OFF))
  await fixture.stop('a')
  const before = await floor()
  await start('a', { checkpointHistory: true }, { checkpointEntriesMin: 1e6 })
  await untilEqual(async () => (await kept()).map(({ historyFrom }) => historyFrom === 1), [true, false])
  await afterRounds(3)
  assert.ok((await kept())[1]!.position > before)
  assert.equal(await floor(), before)
})

test('a member with a shorter history stores no checkpoint, and fetches the history from the newest', async t => {
  const { fixture, start, purge, kept, loseDisk, afterRounds } = await open(t)
  const a = await start('a', OFF)
  await add(a, 'old', 3)
  await purge(a)
  await fixture.stop('a')
  await add(await start('short', {}, { checkpointEntriesMin: 1e6 }), 'filler', 1)
  await fixture.stop('short')
  await start('a', { checkpointHistory: true }, { checkpointEntriesMin: 1e6 })
  await untilEqual(async () => (await kept())[0]?.historyFrom, 1)
  await loseDisk('a')

  const reads = t.mock.method(CheckpointStore.prototype, 'read', () => Promise.reject(new Error('slow'))).mock
  const [before] = await kept()
  const short = await start('short')
  await add(short, 'filler', 30)
  await afterRounds(3)
  assert.deepEqual((await kept())[0], before)
  reads.restore()
  await untilEqual(() => seqsOfOld(short), [1, 2, 3, 4])
})

test('the setting stays for members that do not name it, and an accepted loss counts as whole', async t => {
  const { start, purge, kept, perdure, printed, loseDisk, fixture } = await open(t)
  await (await start('a', OFF)).stop()
  await purge(await start('a'))
  assert.ok((await kept()).every(({ entries }) => entries === undefined))
  assert.match(
    await perdure('doctor'),
    /^note +histories in NATS +none, since cluster.checkpointHistory is off/m,
  )
  await loseDisk('a')
  const b = await start('b', { checkpointHistory: true })
  await printed(/^accepted/, 'accept-history-loss')
  await add(b, 'old', 3)
  await purge(b)
  assert.match(await perdure('doctor'), /^good +histories in NATS/m)
  await loseDisk('b')
  assert.deepEqual(await seqsOfOld(await start('c')), [1, 2, 3, 4])
  assert.deepEqual(fixture.errors, [])
})
