/** A large log is purged without a filter as far as every shard allows, and with filters while one holds it back. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import type { LogPosition } from '#actors/ports/journal.ts'
import { CheckpointStore } from '#cluster/checkpoints/checkpoint-store.ts'
import { type LogFloor, LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { LogPurge, type LogPurgeDeps } from '#cluster/checkpoints/log-purge.ts'
import { SentRetention } from '#cluster/checkpoints/sent-retention.ts'
import { namesOf, shardOf } from '#cluster/connection/names.ts'
import { defineMachine } from '#runtime/index.ts'
import { commitsOf, connectionFor, memberFor } from '#test/support/cluster-log.ts'
import { tally, tillOf } from '#test/support/faults/till.ts'
import { owningAll } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { breakFirstFile, fillFirstFile } from '#test/support/nats/unreadable-stream.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { until, untilEqual } from '#test/support/until.ts'

const names = namesOf()
const SHARDS = 2
const ROUNDS = 6

/** A log in which two shards commit in turn. In each of `ROUNDS` rounds, the messages on `subjects` come first. */
async function logWith(t: TestContext, ...subjects: string[]) {
  const server = await serverFor(t)
  const limits = { largeLogBytesMin: 1, clusterLagMsMax: 1 }
  const member = await memberFor(t, server.url, 'm1', { shape: { shards: SHARDS }, limits })
  const floors = new LogFloors(member.connection, member.layout)
  const shards = [(await member.log.claim(0, 1, undefined))!, (await member.log.claim(1, 1, undefined))!]
  const makers = shards.map(() => commitsOf('order/o-1'))
  const rounds: { others: number[]; commits: LogPosition[] }[] = []
  while (rounds.length < ROUNDS) {
    const others: number[] = []
    for (const subject of subjects) others.push((await member.connection.js.publish(subject, 'x')).seq)
    rounds.push({
      others,
      commits: [await shards[0]!.append(makers[0]!()), await shards[1]!.append(makers[1]!())],
    })
  }
  return {
    server,
    member,
    shards,
    makers,
    /** The sequence of the message on the first of `subjects` in a round. */
    otherIn: (round: number) => rounds[round]!.others[0]!,
    commitIn: (round: number, shard: number) => rounds[round]!.commits[shard]!,
    async storeFloor(shard: number, round: number, fields: Partial<LogFloor> = {}): Promise<void> {
      const log = rounds[round]!.commits[shard]!
      await floors.store(shard, {
        log,
        position: round,
        at: Date.now(),
        member: 'm1',
        sendsRead: 0,
        ...fields,
      })
    },
    /** Returns the sequence with which the log begins afterwards. */
    async purge(eventsCopied = 0, deps: Partial<LogPurgeDeps> = {}): Promise<number> {
      const never = async () => false
      const purge = new LogPurge({ ...member, floors, isFetched: never, isNeededByBackup: never, ...deps })
      await purge.purge((await purge.largeLog())!, await purge.readFloors(), eventsCopied)
      return (await purge.largeLog())!.first
    },
  }
}

test('the log is purged up to the lowest floor, once every shard has a floor', async t => {
  const { storeFloor, purge, commitIn } = await logWith(t)
  await storeFloor(0, 4)
  assert.equal(await purge(), 1)
  await storeFloor(1, 2)
  assert.equal(await purge(), commitIn(2, 1).sequence)
})

test('the message that a shard has read last stays, with all later ones', async t => {
  const { storeFloor, purge, otherIn } = await logWith(t, names.sent(1, 0, 1))
  await storeFloor(0, 4)
  await storeFloor(1, 3)
  assert.equal(await purge(), 1, 'the shard has read none of its messages')
  await storeFloor(1, 4, { sendsRead: otherIn(2) })
  assert.equal(await purge(), otherIn(2))
})

test('a read position after the floor, as release 1.6 stores it, keeps all messages to its shard', async t => {
  const { storeFloor, purge, otherIn } = await logWith(t, names.sent(1, 0, 1))
  await storeFloor(0, 5)
  // The log has lost the message.
  await storeFloor(1, 3, { sendsRead: 1_000 })
  assert.equal(await purge(), 1)
  // The log has the message, but may have lost the commit that has read it.
  await storeFloor(1, 4, { sendsRead: otherIn(5) })
  assert.equal(await purge(), 1)
})

test('a purge with a filter keeps the message to which a shard has gone back since the last round', async t => {
  const { member, otherIn } = await logWith(t, names.sent(1, 0, 1))
  const sent = new SentRetention(member.connection, member.layout)
  for (const round of [4, 2])
    await sent.purgeSent(new Map([[1, { inbox: 'sends', sequence: otherIn(round), hash: '' }]]), 1)
  const query = { seq: 1, next_by_subj: names.sentTo(1) }
  assert.equal((await member.connection.jsm.streams.getMessage(names.journalStream, query))?.seq, otherIn(2))
})

test('a floor without a read position, as release 1.5 stores it, prevents the purge', async t => {
  const { storeFloor, purge } = await logWith(t)
  await storeFloor(0, 4)
  await storeFloor(1, 4, { sendsRead: undefined })
  assert.equal(await purge(), 1)
})

test('events that are not copied yet stay, with the last copied one', async t => {
  const { storeFloor, purge, otherIn } = await logWith(t, names.published(1, 0, 'order/o-1', 'PAID'))
  await storeFloor(0, 4)
  await storeFloor(1, 4)
  assert.equal(await purge(0), 1)
  assert.equal(await purge(otherIn(2)), otherIn(2))
})

for (const [what, subject] of [
  ['a message to a shard', names.sent(1, 0, 1)],
  ['an event', names.published(1, 0, 'order/o-1', 'PAID')],
] as const)
  test(`${what} that the server cannot read prevents the purge`, async t => {
    const { server, member, shards, makers, storeFloor, purge } = await logWith(t, subject)
    await fillFirstFile(member.connection.nc, `${names.name}.j.padding`)
    for (const shard of [0, 1])
      await storeFloor(shard, 5, { log: await shards[shard]!.append(makers[shard]!()) })
    // Its consumer would keep the file in the server's cache.
    await member.jsm.streams.update(names.eventsStream, { sources: [] })
    await breakFirstFile(server, member.connection.nc, names.journalStream)
    await assert.rejects(purge(), /cannot read it/)
  })

test('a backup or a fetched journal prevents the purge', async t => {
  const { storeFloor, purge, commitIn } = await logWith(t)
  await storeFloor(0, 4)
  await storeFloor(1, 4)
  assert.equal(await purge(0, { isNeededByBackup: async () => true }), 1)
  assert.equal(await purge(0, { isFetched: async shard => shard === 1 }), 1)
  assert.equal(await purge(), commitIn(4, 0).sequence)
})

test('a floor whose commit the log has lost prevents the purge', async t => {
  const { storeFloor, purge, commitIn } = await logWith(t)
  await storeFloor(0, 2)
  await storeFloor(1, 3, { log: { ...commitIn(3, 1), hash: 'of-a-lost-commit' } })
  assert.equal(await purge(), 1)
  await storeFloor(1, 4, { log: { ...commitIn(4, 1), sequence: 1_000 } })
  assert.equal(await purge(), 1)
})

const LIMITS = {
  checkpointCheckMs: 50,
  checkpointEntriesMin: 20,
  // With the default, the log would keep at least a third of a shard's commits.
  checkpointEntriesPerActor: 1,
  logPurgeSpan: 1,
  largeLogBytesMin: 1,
}

/** Returns a key of that type whose actor is in the shard. */
function keyIn(type: string, shard: number): string {
  for (let n = 0; ; n++) if (shardOf(`${type}/k-${n}`, SHARDS) === shard) return `k-${n}`
}

/** Two members, and the filters of all purges of the log that they request. */
async function clusterFor(t: TestContext, exportEvents = true) {
  const till = defineMachine({
    machine: tillOf().machine,
    version: '1',
    create: () => undefined,
    exportEvents,
  })
  const fixture = await RepairFixture.open(t, [till, tally])
  const connection = await connectionFor(t, fixture.server.url)
  const { nc, jsm } = connection
  const filters: (string | undefined)[] = []
  nc.subscribe(`$JS.API.STREAM.PURGE.${names.journalStream}`, {
    callback: (_, request) => void filters.push(request.json<{ filter?: string }>().filter),
  })
  const start = (id: string) => fixture.start(id, { shards: SHARDS }, LIMITS)
  const members = [await start('m1'), await start('m2')]
  await owningAll(...members)
  const told = [0, 0]
  const heardOn = (member: (typeof members)[number]) =>
    Promise.all(
      told.map(async (_, shard) => {
        return (await member.actor(tally, keyIn(tally.type, shard)).getSnapshot())?.context.heard ?? 0
      }),
    )
  return {
    filters,
    streams: jsm.streams,
    floors: new LogFloors(connection, { names }),
    logState: async () => (await jsm.streams.info(names.journalStream)).state,
    /** Has a till in one shard send a message to a tally in another, or in the same. */
    async tell(from: number, to: number): Promise<void> {
      await members[0]!.actor(till, keyIn(till.type, from)).ask({ type: 'ADD', tally: keyIn(tally.type, to) })
      told[to]!++
    },
    async assertEmptyMemberTakesOver(): Promise<void> {
      await fixture.stopAll()
      for (const id of ['m1', 'm2']) await rm(fixture.path(id), { recursive: true, maxRetries: 20 })
      const member = await start('m3')
      await untilEqual(() => heardOn(member), told)
      assert.deepEqual(fixture.errors, [])
    },
  }
}

// Without the export, the log has one event, which is the notice that the others are omitted.
for (const exportEvents of [true, false])
  test(`equally busy shards are purged without a filter, with exportEvents: ${exportEvents}`, async t => {
    const { tell, filters, assertEmptyMemberTakesOver } = await clusterFor(t, exportEvents)
    // A member that stalls may hold the purge back for a while, so only three purges in a row must lack a filter.
    await until(async () => {
      await tell(0, 1)
      await tell(1, 0)
      return (filters.length >= 3 && filters.slice(-3).every(filter => filter === undefined)) || undefined
    })
    await assertEmptyMemberTakesOver()
  })

test('while an idle shard holds the purge back, the commits and events of the other are purged', async t => {
  const { tell, filters, logState, assertEmptyMemberTakesOver } = await clusterFor(t)
  await tell(0, 1)
  await until(async () => {
    await tell(0, 0)
    const { messages, last_seq: written } = await logState()
    return messages < written / 4 || undefined
  })
  assert.ok(filters.includes(names.commits(0)) && filters.includes(names.publishedOfAll))
  assert.ok(!filters.includes(undefined))
  await assertEmptyMemberTakesOver()
})

test('a lack of space purges the commits below a stored floor, even if no further checkpoint fits', async t => {
  const { tell, streams, floors, logState } = await clusterFor(t)
  const floor = await until(async () => {
    await tell(0, 0)
    return await floors.get(0)
  })
  const { state: checkpoints } = await streams.info(names.checkpointsStream)
  await streams.update(names.checkpointsStream, { max_bytes: checkpoints.bytes })
  await streams.update(names.journalStream, { max_bytes: 2 * (await logState()).bytes })
  const firstCommit = { seq: 1, next_by_subj: names.commits(0) }
  await until(async () => {
    const first = await streams.getMessage(names.journalStream, firstCommit)
    return first!.seq >= floor.log.sequence || undefined
  })
})

test('the purge keeps the message to which a stopped shard goes back when the log loses its later reading', async t => {
  const till = defineMachine({
    machine: tillOf().machine,
    version: '1',
    create: () => undefined,
    exportEvents: false,
  })
  const fixture = await RepairFixture.open(t, [till, tally])
  // The log counts as small here, so the member itself makes no purge without a filter.
  const { checkpointCheckMs, checkpointEntriesMin } = LIMITS
  const member = await fixture.start('m1', { shards: SHARDS }, { checkpointCheckMs, checkpointEntriesMin })
  const limits = { largeLogBytesMin: 1, clusterLagMsMax: 1 }
  const outside = await memberFor(t, fixture.server.url, 'outside', { shape: { shards: SHARDS }, limits })
  const { nc, jsm } = outside.connection
  const floors = new LogFloors(outside.connection, outside.layout)
  const checkpoints = new CheckpointStore(outside)
  const tallyIn = (shard: number) => keyIn(tally.type, shard)
  const tell = (from: number, to: number) =>
    member.actor(till, keyIn(till.type, from)).ask({ type: 'ADD', tally: tallyIn(to) })
  const sendToSecondShard = async () => {
    const heard = async () => (await member.actor(tally, tallyIn(1)).getSnapshot())?.context.heard ?? 0
    const before = await heard()
    await tell(0, 1)
    await untilEqual(heard, before + 1)
    return (await jsm.streams.getMessage(names.journalStream, { last_by_subj: names.sentTo(1) }))!.seq
  }
  const workUntil = <Found>(shard: number, find: () => Promise<Found | undefined>) =>
    until(async () => (await find()) ?? void (await tell(shard, shard)))

  // Earlier commits make the purge worth its cost.
  await workUntil(0, () => floors.get(0))
  const earlier = await sendToSecondShard()
  await workUntil(0, async () => ((await floors.get(0))?.log.sequence ?? 0) > earlier || undefined)
  await workUntil(1, async () => (await checkpoints.kept(1))[0])
  const later = await sendToSecondShard()
  // The member asks for this stream in each round of its purging, so it has long known the later position by now.
  for await (const _ of nc.subscribe(`$JS.API.STREAM.INFO.${names.eventsStream}`, { max: 3 }));
  await workUntil(1, () => floors.get(1))
  await fixture.stopAll()

  // The log loses everything after the later message, including the commit in which the shard has read it.
  const { last_seq: last } = (await jsm.streams.info(names.journalStream)).state
  for (let seq = later + 1; seq <= last; seq++)
    await jsm.streams.deleteMessage(names.journalStream, seq, false)
  const never = async () => false
  const purge = new LogPurge({ ...outside, floors, isFetched: never, isNeededByBackup: never })
  await purge.purge((await purge.largeLog())!, await purge.readFloors(), later)
  assert.equal((await purge.largeLog())!.first, earlier)
})
