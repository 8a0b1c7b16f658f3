/**
 * Members that start from checkpoints of their shards, and logs that are purged of the commits in those checkpoints. After
 * damage, loss or a kill, a shard continues where it was or reports why it cannot.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { watch } from 'node:fs'
import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { JetStreamClient, JetStreamManager } from '@nats-io/jetstream'
import { headers } from '@nats-io/transport-node'
import { type Limits, limits as usual } from '#actors/limits/limits.ts'
import { CheckpointStore } from '#cluster/checkpoints/checkpoint-store.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import type { ClusterConnection } from '#cluster/connection/connection.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { assign } from '#cluster/members/assignment.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { connect } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { parcel, strict } from '#test/support/http-fixture.ts'
import { jetstreamOf } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture, totalOf } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

const LIMITS: Partial<Limits> = {
  checkpointCheckMs: 50,
  checkpointEntriesMin: 5,
  logPurgeSpan: 1,
  commandsPurgeMs: 100,
}
const PROGRAM = new URL('../../support/strict-member.ts', import.meta.url)
const SHARD = 0
const names = namesOf()
const JOURNAL = names.journalStream
const COMMITS = names.commits(SHARD)

class Fixture {
  readonly repair: RepairFixture
  readonly connection: ClusterConnection
  readonly checkpoints: CheckpointStore
  readonly floors: LogFloors
  readonly #children: ChildProgram[] = []

  private constructor(repair: RepairFixture, connection: ClusterConnection) {
    this.repair = repair
    this.connection = connection
    const layout = { names, maxPayload: connection.maxPayload }
    this.checkpoints = new CheckpointStore({ connection, layout, clock: new SystemClock(), limits: usual })
    this.floors = new LogFloors(connection, layout)
  }

  /** Defines a test whose members are stopped before their server. */
  static test(name: string, body: (fixture: Fixture) => Promise<void>): void {
    test(name, async t => {
      const fixture = await Fixture.open(t)
      try {
        await body(fixture)
      } finally {
        await fixture.killAll()
        await fixture.repair.stopAll()
      }
    })
  }

  private static async open(t: TestContext): Promise<Fixture> {
    const repair = await RepairFixture.withShortLeases(t)
    const connection = await connectionFor(t, repair.server.url)
    return new Fixture(repair, connection)
  }

  get jsm(): JetStreamManager {
    return this.connection.jsm
  }

  get js(): JetStreamClient {
    return jetstreamOf(this.connection.nc)
  }

  start(id: string, limits: Partial<Limits> = {}): Promise<ClusterMember> {
    return this.repair.start(id, {}, { ...LIMITS, ...limits })
  }

  /** Adds 1 repeatedly until the log's floor has reached `position`. Returns the total. */
  async addUntilFloor(member: ClusterMember, position = 1): Promise<number> {
    for (;;) {
      const total = await add(member, 's-1', 1)
      await delay(5)
      if (total > 2_000) throw new Error('the floor does not rise')
      if (((await this.floors.get(SHARD))?.position ?? 0) >= position) return total
    }
  }

  /** Waits until all commits of the journal are materialized into rows, which a checkpoint does not include. */
  async settled(member: ClusterMember): Promise<void> {
    await until(async () => member.shard(SHARD)?.journal?.backlog().segments === 0 || undefined)
  }

  async makers(): Promise<readonly string[]> {
    return (await this.checkpoints.kept(SHARD)).map(one => one.member)
  }

  /** Starts a member in its own process, on the same directory as `start` uses. Resolves when it runs. */
  async spawn(id: string, limits: Partial<Limits>): Promise<void> {
    const path = this.repair.path(id)
    const cluster = { servers: this.repair.server.url, shards: 1, member: id }
    const setting = { path, cluster, limits: { ...LIMITS, ...limits } }
    const child = new ChildProgram(PROGRAM, [JSON.stringify(setting)])
    this.#children.push(child)
    await child.ready()
  }

  /** Resolves when all spawned members have exited and hold no locks. */
  async killAll(): Promise<void> {
    await Promise.all(this.#children.splice(0).map(child => child.end()))
  }

  /** Adds 1 `times` times through a separate client. */
  async send(times: number): Promise<void> {
    const client = await connect({ actors: [strict], servers: this.repair.server.url })
    for (let n = 0; n < times; n++) await client.actor(strict, 's-1').ask({ type: 'ADD', n: 1 })
    await client[Symbol.asyncDispose]()
  }

  /** The names of the shard files and directories of a member. */
  async files(id: string): Promise<readonly string[]> {
    const found = await readdir(this.repair.path(id)).catch(() => [])
    return found.filter(name => name.startsWith('shard-'))
  }

  async firstCommit(): Promise<number> {
    const found = await this.jsm.streams.getMessage(JOURNAL, {
      seq: 1,
      next_by_subj: COMMITS,
    } as Parameters<JetStreamManager['streams']['getMessage']>[1])
    return found?.seq ?? 0
  }

  /** Corrupts a chunk of a checkpoint and gives it a matching checksum header. */
  async damage(id: string): Promise<void> {
    const subject = names.checkpointChunks(SHARD, id)
    const found = await this.jsm.streams.getMessage(names.checkpointsStream, { last_by_subj: subject })
    assert.ok(found !== null)
    await this.jsm.streams.purge(names.checkpointsStream, { filter: subject })
    const data = Buffer.from(found.data)
    data.writeUInt8(data.readUInt8(data.length >> 1) ^ 0xff, data.length >> 1)
    const own = headers()
    own.set('Perdure-Chunk', '0')
    own.set('Perdure-Sha256', createHash('sha256').update(data).digest('hex'))
    await this.js.publish(subject, data, { headers: own })
  }
}

Fixture.test('a member with an empty disk starts from a checkpoint if the log was purged', async fixture => {
  const first = await fixture.start('m1')
  await add(first, 's-1', 10)
  await fixture.settled(first)
  const total = await fixture.addUntilFloor(first, 20)
  const floor = await fixture.floors.get(SHARD)
  assert.ok(floor !== undefined)
  // The floor is stored before the log is purged.
  await until(async () => (await fixture.firstCommit()) >= floor.log.sequence || undefined)
  await fixture.repair.stop('m1')
  const second = await fixture.start('m2')
  assert.equal(await add(second, 's-1', 1), total + 1)
  const journal = second.shard(SHARD)?.journal
  assert.ok(journal !== undefined)
  assert.deepEqual([journal.historyFrom, journal.entries('strict/s-1', 0, 1)[0]?.seq], [1, 1])
  assert.deepEqual([await fixture.repair.aside('m2'), fixture.repair.errors], [[], []])
  // The new member makes checkpoints of its later commits too, and purges the log.
  const kept = (await fixture.checkpoints.kept(SHARD))[0]?.id
  await fixture.addUntilFloor(second, journal.position)
  assert.notEqual((await fixture.checkpoints.kept(SHARD))[0]?.id, kept)
})

Fixture.test(
  'the floor is never above the oldest kept checkpoint, and two checkpoints are kept',
  async fixture => {
    const member = await fixture.start('m1')
    let floor: Awaited<ReturnType<typeof fixture.floors.get>>
    for (let n = 0; n < 60 || floor === undefined; n++) {
      assert.ok(n < 2_000, 'the floor does not rise')
      await add(member, 's-1', 1)
      // Read in this order, because both values only rise.
      floor = await fixture.floors.get(SHARD)
      const first = await fixture.firstCommit()
      const kept = await fixture.checkpoints.kept(SHARD)
      assert.ok(kept.length <= 2)
      if (first > 1 && floor === undefined) {
        // Nothing is purged before the floor is stored.
        assert.ok(((await fixture.floors.get(SHARD))?.log.sequence ?? 0) >= first)
      }
      if (floor === undefined) continue
      assert.equal(kept.length, 2)
      assert.ok(floor.log.sequence <= kept[1]!.log.sequence)
    }
  },
)

Fixture.test('a member started from a checkpoint without history reports where it begins', async fixture => {
  fixture.repair.settings = { checkpointHistory: false }
  const first = await fixture.start('m1')
  await add(first, 's-old', 3)
  await fixture.settled(first)
  await fixture.addUntilFloor(first, 10)
  await fixture.repair.stop('m1')
  const second = await fixture.start('m2')
  const old = second.actor(strict, 's-old')
  assert.equal(await totalOf(second, 's-old'), 3)
  const { historyFrom = 0 } = second.shard(SHARD)?.journal ?? {}
  await assert.rejects(second.api.history({ address: 'strict/s-old' }), {
    code: 'NotFound',
    details: { after: 0, lastSeq: 4, historyFrom },
  })
  // A follower that asks for earlier states gets the current state, then the later ones.
  const states: unknown[] = []
  const following = (async () => {
    for await (const { context } of old.changes({ afterSeq: 1 })) if (states.push(context.n) === 2) return
  })()
  await until(async () => states.length === 1 || undefined)
  await add(second, 's-old', 1)
  await following
  assert.deepEqual(states, [3, 4])
  const entries = await second.api.history({ address: 'strict/s-old', after: 4 })
  assert.deepEqual(
    entries.map(one => one.seq),
    [5],
  )
  assert.equal((await old.getSnapshot({ atSeq: 5 }))?.context.n, 4)
  const journal = second.shard(SHARD)?.journal
  assert.ok(journal !== undefined)
  const report = verifyJournal(journal, new Bindings([parcel, strict]), usual)
  assert.deepEqual(report.differences, [])
  assert.ok(report.entries > 0)
})

Fixture.test(
  'a damaged checkpoint is reported and skipped, and the previous checkpoint is used',
  async fixture => {
    const total = await fixture.addUntilFloor(await fixture.start('m1'), 20)
    await fixture.repair.stop('m1')
    const [newest, older] = await fixture.checkpoints.kept(SHARD)
    assert.ok(newest !== undefined && older !== undefined)
    await fixture.damage(newest.id)
    const second = await fixture.start('m2')
    assert.equal(await add(second, 's-1', 1), total + 1)
    assert.equal(second.shard(SHARD)?.journal?.historyFrom, older.historyFrom)
    const report = fixture.repair.errors.find(one => one.message === 'an unusable checkpoint was skipped')
    assert.equal(report?.facts.checkpoint, newest.id)
  },
)

Fixture.test('a checkpoint that finishes after a newer checkpoint is not stored', async fixture => {
  const member = await fixture.start('m1')
  await fixture.addUntilFloor(member)
  await fixture.repair.stop('m1')
  const kept = await fixture.checkpoints.kept(SHARD)
  const [newest, older] = kept
  assert.ok(newest !== undefined && older !== undefined)
  const late = { metadata: older, member: 'late', before: older.sequence }
  assert.equal(
    await fixture.checkpoints.store(SHARD, late, async () => assert.fail('nothing is sent')),
    false,
  )
  assert.deepEqual(await fixture.checkpoints.kept(SHARD), kept)
})

Fixture.test(
  'without a usable checkpoint the shard is refused, and the error names both checkpoints',
  async fixture => {
    await fixture.addUntilFloor(await fixture.start('m1'), 20)
    await fixture.repair.stop('m1')
    const [newest, older] = await fixture.checkpoints.kept(SHARD)
    assert.ok(newest !== undefined && older !== undefined)
    await fixture.damage(newest.id)
    await fixture.jsm.streams.purge(names.checkpointsStream, {
      filter: names.checkpointChunks(SHARD, older.id),
    })
    const second = await fixture.start('m2')
    const error = await until(async () => second.broken.get(SHARD) as Error | undefined)
    assert.match(error.message, /purged: expected the log from its beginning, or a checkpoint/)
    assert.ok(error.message.includes(newest.id) && error.message.includes(older.id), error.message)
    assert.match(error.message, /in the log: entries \d+ to \d+/)
    // The member that still has its journal can continue.
    await fixture.repair.stop('m2')
    assert.ok((await add(await fixture.start('m1'), 's-1', 1)) > 20)
  },
)

Fixture.test(
  'a standby that lags behind the floor takes a checkpoint; its journal is set aside',
  async fixture => {
    const first = await fixture.start('m1')
    const lagging = await fixture.start('m2')
    await add(first, 's-1', 3)
    // Until it has followed the log, it has no journal to set aside.
    await until(() => lagging.shard(SHARD)?.journal?.position || undefined)
    await fixture.repair.stop('m2')
    const total = await fixture.addUntilFloor(first, 20)
    const second = await fixture.start('m2')
    await until(
      async () =>
        second.shard(SHARD)?.journal?.position === first.shard(SHARD)?.journal?.position || undefined,
    )
    await fixture.repair.stop('m1')
    assert.equal(await totalOf(second, 's-1'), total)
    assert.equal(await add(second, 's-1', 1), total + 1)
    assert.match(Object(fixture.repair.errors[0]?.facts).aside, /shard-0\.set-aside-\d+$/)
    assert.match(fixture.repair.errors[0]?.message ?? '', /the shard was restored from a checkpoint/)
    assert.equal(typeof Object(fixture.repair.errors[0]?.facts).checkpoint, 'number')
  },
)

Fixture.test(
  'the standby makes the checkpoints, and without history in them, the log is purged only once it has made some',
  async fixture => {
    fixture.repair.settings = { checkpointHistory: false }
    const { owner: owning, standby } = assign([{ id: 'm1' }, { id: 'm2' }], 1)[SHARD]!
    assert.ok(owning !== undefined && standby !== undefined)
    // The owner makes checkpoints itself only after a delay. At first the standby is configured to make none.
    const owner = await fixture.start(owning, { checkpointOverdueFactor: 3 })
    await fixture.start(standby, { checkpointEntriesMin: 1_000_000 })
    // With a third checkpoint, the owner has also decided whether the first two let it purge the log.
    await until(async () => {
      await add(owner, 's-1', 5)
      const [, older] = await fixture.checkpoints.kept(SHARD)
      return older?.before || undefined
    })
    assert.deepEqual(await fixture.makers(), [owning, owning])
    assert.equal(await fixture.floors.get(SHARD), undefined)
    await fixture.repair.stop(standby)
    await fixture.repair.stop(owning)
    const again = await fixture.start(owning, { checkpointOverdueFactor: 1_000_000 })
    await fixture.start(standby)
    const position = await until(() => again.shard(SHARD)?.journal?.position)
    // The floor can get there only through new checkpoints, and the owner now makes none.
    await fixture.addUntilFloor(again, position + 1)
    assert.ok((await fixture.makers()).includes(standby))
  },
)

Fixture.test(
  'a member that is killed while it makes a checkpoint cleans up at its next start',
  async fixture => {
    // So slow that the upload does not get beyond the first chunk.
    await fixture.spawn('m1', { checkpointBytesPerSecond: 1, checkpointChunkBytes: 500 })
    await fixture.send(12)
    const chunks = async () => {
      const info = await fixture.jsm.streams.info(names.checkpointsStream, {
        subjects_filter: names.checkpointChunks(SHARD, '*'),
      })
      return Object.keys(info.state.subjects ?? {})
    }
    const begun = await until(async () => (await chunks())[0])
    await fixture.killAll()
    assert.deepEqual(await fixture.checkpoints.kept(SHARD), [])
    assert.ok((await fixture.files('m1')).includes('shard-0.image'))
    const again = await fixture.start('m1')
    assert.ok((await fixture.addUntilFloor(again, 20)) > 20)
    assert.ok(!(await chunks()).includes(begun))
    await fixture.repair.stop('m1')
    assert.deepEqual(await fixture.files('m1'), ['shard-0'])
  },
)

Fixture.test('a member that is killed while it loads a checkpoint starts over', async fixture => {
  const total = await fixture.addUntilFloor(await fixture.start('m1'), 20)
  await fixture.repair.stop('m1')
  // The directory exists only while the checkpoint is loaded, so polling for it may miss it.
  const path = fixture.repair.path('m2')
  await mkdir(path, { mode: 0o700 })
  const seen = new Set<string | null>()
  const watcher = watch(path, (_, name) => void seen.add(name))
  const starting = fixture.spawn('m2', {}).catch(() => undefined)
  await until(() => seen.has('shard-0.beginning') || undefined).finally(() => watcher.close())
  await fixture.killAll()
  await starting
  const again = await fixture.start('m2')
  assert.equal(await add(again, 's-1', 1), total + 1)
  // Stop it first: a running member has temporary files for the checkpoints that it makes.
  await fixture.repair.stop('m2')
  assert.deepEqual(await fixture.files('m2'), ['shard-0'])
})

Fixture.test('a member deletes the unfinished checkpoints that a killed process has left', async fixture => {
  await fixture.repair.live('m1')
  const path = fixture.repair.path('m1')
  // A kill has left these files of a shard that the member never opens again. No erasure would reach them.
  await mkdir(join(path, 'shard-1.beginning'))
  for (const name of ['beginning/checkpoint', 'image', 'image.db', 'image.db-wal'])
    await writeFile(join(path, `shard-1.${name}`), 'the state of an actor')
  await mkdir(join(path, 'shard-1.set-aside-damaged'))
  assert.equal(await add(await fixture.repair.start('m1'), 's-1', 1), 6)
  await fixture.repair.stop('m1')
  assert.deepEqual((await fixture.files('m1')).toSorted(), ['shard-0', 'shard-1.set-aside-damaged'])
})
