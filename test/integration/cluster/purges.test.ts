/** What the purges of commands, commits, checkpoints and erasures must leave in the streams, each tried alone. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { headers } from '@nats-io/transport-node'
import type { InboxPosition } from '#actors/model/commit.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { CheckpointMetadata } from '#actors/ports/checkpoint.ts'
import { CheckpointStore } from '#cluster/checkpoints/checkpoint-store.ts'
import { type LogFloor, LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { StreamErasure } from '#cluster/erasure.ts'
import { CommandsRetention } from '#cluster/inbox/commands-retention.ts'
import { HEADER } from '#cluster/log/log-message.ts'
import { memberFor } from '#test/support/cluster-log.ts'
import { keysIn } from '#test/support/nats/inbox-fixture.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture } from '#test/support/repair-fixture.ts'
import { until, untilEqual } from '#test/support/until.ts'

const SHARDS = 4

async function setUp(t: TestContext) {
  const { url } = await serverFor(t)
  const member = await memberFor(t, url, 'm1', {
    shape: { shards: SHARDS },
    limits: { commandsPurgeSpan: 1 },
  })
  const { connection, jsm } = member
  return {
    ...member,
    names: member.layout.names,
    publish: async (subject: string) => (await connection.js.publish(subject, 'x')).seq,
    /** The sequences of the messages that a stream still has. */
    async sequencesIn(stream: string): Promise<number[]> {
      const { last_seq: last } = (await jsm.streams.info(stream)).state
      const sequences: number[] = []
      for (let seq = 1; seq <= last; seq++)
        if (await jsm.streams.getMessage(stream, { seq })) sequences.push(seq)
      return sequences
    },
  }
}

/** Stores three rounds of commands, so that shard 0 has the sequences 1, 5 and 9, shard 1 has 2, 6 and 10, and so on. */
async function withCommands(t: TestContext) {
  const fixture = await setUp(t)
  for (let n = 0; n < 3 * SHARDS; n++)
    await fixture.publish(fixture.names.command(`order/${keysIn(n % SHARDS).next().value}`))
  const retention = new CommandsRetention(fixture)
  const positionAt = (sequence: number): InboxPosition => ({ inbox: 'commands', sequence, hash: 'h' })
  return {
    /** Runs a round in which the shards from 0 on have read up to these sequences. Returns the sequences that are left. */
    async purgeRound(...readUpTo: number[]): Promise<number[]> {
      await retention.forget(new Map(readUpTo.map((sequence, shard) => [shard, positionAt(sequence)])))
      return fixture.sequencesIn(fixture.names.commandsStream)
    },
  }
}

test("commands are purged one round after they were read, and only before their own shard's position", async t => {
  const { purgeRound } = await withCommands(t)
  assert.equal((await purgeRound(9, 6, 3, 12)).length, 12)
  assert.deepEqual(await purgeRound(9, 10, 11, 12), [3, 6, 7, 9, 10, 11, 12])
})

test('a member purges no command of a shard that it does not own', async t => {
  const { purgeRound } = await withCommands(t)
  await purgeRound(9, 10)
  assert.deepEqual(await purgeRound(9, 10), [3, 4, 7, 8, 9, 10, 11, 12])
})

test("raising a floor purges only the shard's own commits before it", async t => {
  const { connection, layout, names, publish, sequencesIn } = await setUp(t)
  await publish(names.commit(1, 0))
  const others = [await publish(names.sent(1, 0, 1)), await publish(names.commit(1, 1))]
  const sequence = await publish(names.commit(1, 0))
  const floor = { log: { incarnation: 1, sequence, hash: 'h' }, position: 2, at: 0, member: 'm1' }
  assert.equal(await new LogFloors(connection, layout).raise(0, floor), true)
  assert.deepEqual(await sequencesIn(names.journalStream), [...others, sequence])
})

function floorAt(incarnation: number, sequence: number): LogFloor {
  return { log: { incarnation, sequence, hash: 'h' }, position: sequence, at: 0, member: 'm1' }
}

test('a floor never falls, even if a higher one is stored while it is being raised', async t => {
  const { connection, layout } = await setUp(t)
  const floors = new LogFloors(connection, layout)
  const request = connection.nc.request.bind(connection.nc)
  let isOvertaken = false
  t.mock.method(connection.nc, 'request', async (...args: Parameters<typeof request>) => {
    // A subject with this prefix writes to a bucket. So the lower floor's member has read the old floor by now.
    if (args[0].startsWith('$KV.') && !isOvertaken) {
      isOvertaken = true
      await floors.raise(0, floorAt(1, 5))
    }
    return request(...args)
  })
  assert.equal(await floors.raise(0, floorAt(1, 3)), false)
  assert.equal(await floors.raise(0, floorAt(1, 4)), false)
  assert.deepEqual(await floors.get(0), floorAt(1, 5))
})

test('a floor from a lost log neither holds back nor purges the log that replaced it', async t => {
  const { connection, layout, names, publish, sequencesIn } = await setUp(t)
  const floors = new LogFloors(connection, layout)
  await floors.raise(0, floorAt(1, 100))
  // The sequences of a recreated log begin at 1 again.
  for (let n = 0; n < 3; n++) await publish(names.commit(2, 0))
  assert.equal(await floors.raise(0, floorAt(2, 2)), true)
  assert.equal(await floors.raise(0, floorAt(1, 200)), false)
  assert.deepEqual(await sequencesIn(names.journalStream), [2, 3])
})

const METADATA: CheckpointMetadata = {
  position: 1,
  commits: 1,
  historyFrom: 1,
  actors: 1,
  schema: 1,
  chain: 'c',
  bytes: 1,
  journalBytes: 1,
  journalSha256: 's',
  log: { incarnation: 1, sequence: 1, hash: 'h' },
}

async function withCheckpoints(t: TestContext) {
  const fixture = await setUp(t)
  const checkpoints = new CheckpointStore(fixture)
  return {
    ...fixture,
    checkpoints,
    /** Stores a checkpoint of one chunk. `meanwhile` runs after the check that it follows the newest one. */
    async store(member: string, meanwhile?: () => Promise<unknown>): Promise<boolean> {
      const before = (await checkpoints.kept(0))[0]?.sequence ?? 0
      return checkpoints.store(0, { metadata: METADATA, member, before }, async () => {
        await meanwhile?.()
        return new Uint8Array(1)
      })
    },
    makersOfComplete: async () =>
      (await checkpoints.complete(0, await checkpoints.kept(0))).map(({ member }) => member),
  }
}

test('a checkpoint that another one overtakes while its chunks are sent is not stored', async t => {
  const { store, makersOfComplete } = await withCheckpoints(t)
  await store('first')
  assert.equal(await store('slow', () => store('fast')), false)
  assert.deepEqual(await makersOfComplete(), ['fast', 'first'])
})

test('dropping old checkpoints leaves the chunks of a checkpoint in progress', async t => {
  const { connection, checkpoints, names, store, publish, sequencesIn } = await withCheckpoints(t)
  // Another member sees the new manifest and sends its first chunk, before the old checkpoints are dropped.
  const { streams } = connection.slow.jsm
  const purge = streams.purge.bind(streams)
  let chunk = 0
  t.mock.method(streams, 'purge').mock.mockImplementationOnce(async (...request) => {
    const [newest] = await checkpoints.kept(0)
    chunk = await publish(names.checkpointChunks(0, `${newest!.sequence}-next`))
    return purge(...request)
  })
  await store('first')
  assert.equal((await sequencesIn(names.checkpointsStream)).at(-1), chunk)
})

test('a checkpoint that has lost a chunk does not count as complete', async t => {
  const { jsm, checkpoints, names, store, makersOfComplete } = await withCheckpoints(t)
  await store('older')
  await store('newer')
  const [, older] = await checkpoints.kept(0)
  await jsm.streams.purge(names.checkpointsStream, { filter: names.checkpointChunks(0, older!.id) })
  assert.deepEqual(await makersOfComplete(), ['newer'])
})

test('the log is not purged up to a checkpoint that ends with a commit which the log does not hold', async t => {
  const fixture = await RepairFixture.open(t)
  await add(await fixture.start('m1', {}, { checkpointCheckMs: 50 }), 's-1', 3)
  const other = await memberFor(t, fixture.server.url, 'm2', { shape: { shards: 1 } })
  const checkpoints = new CheckpointStore(other)
  const last = (await other.log.last(0))!
  // The older checkpoint is from before the log lost its newest commits, so no member could start from it.
  for (const log of [{ ...last, hash: 'of-a-lost-commit' }, last]) {
    const before = (await checkpoints.kept(0))[0]?.sequence ?? 0
    const checkpoint = { metadata: { ...METADATA, log }, member: 'm2', before }
    await checkpoints.store(0, checkpoint, async () => new Uint8Array(1))
  }
  const floors = new LogFloors(other.connection, other.layout)
  const refusal = () =>
    fixture.warnings.find(({ facts }) => JSON.stringify(facts).includes('of-a-lost-commit'))
  await until(async () => refusal() ?? (await floors.get(0)))
  assert.equal(await floors.get(0), undefined)
  assert.ok(await other.jsm.streams.getMessage(other.layout.names.journalStream, { seq: 1 }))
})

test('an erasure purges each stream up to its padding, and leaves what was stored later', async t => {
  const { connection, layout, names, publish, sequencesIn } = await setUp(t)
  for (const subject of [names.command('order/o-1'), names.commit(1, 0), names.checkpointChunks(0, '0-a')])
    for (let n = 0; n < 3; n++) await publish(subject)
  const marks = { commands: 2, journal: 2, [STORED_NAME.checkpoints]: 2, event: 0 }
  await new StreamErasure(connection, layout).purge(marks)
  for (const stream of [names.commandsStream, names.journalStream, names.checkpointsStream])
    assert.deepEqual(await sequencesIn(stream), [3], stream)
})

test('an erasure leaves the events of a new actor under the same key', async t => {
  const { connection, layout, names, sequencesIn } = await setUp(t)
  for (const position of [1, 2, 3]) {
    const fields = headers()
    fields.set(HEADER.position, `${position}`)
    await connection.js.publish(names.published(1, 0, 'order/o-1', 'PAID'), '{}', { headers: fields })
  }
  await untilEqual(() => sequencesIn(names.eventsStream), [1, 2, 3])
  const erasure = new StreamErasure(connection, layout)
  await erasure.eraseEvents('order/o-1', 2, await erasure.lastEvent())
  assert.deepEqual(await sequencesIn(names.eventsStream), [3])
})

test("an erasure purges from the log only its actor's events, and only up to its mark", async t => {
  const { connection, layout, names, publish, sequencesIn } = await setUp(t)
  const eventOf = (address: string) => publish(names.published(1, 0, address, 'PAID'))
  const others = [await publish(names.commit(1, 0)), await eventOf('order/o-2')]
  const mark = { event: await eventOf('order/o-1') }
  const later = await eventOf('order/o-1')
  await untilEqual(() => sequencesIn(names.eventsStream), [1, 2, 3])
  await new StreamErasure(connection, layout).eraseEvents('order/o-1', 1, mark)
  assert.deepEqual(await sequencesIn(names.journalStream), [...others, later])
})
