/** Actors of 100 KB in a cluster: the log stores only differences, and a member that reads it gets the full state. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { crc32 } from 'node:zlib'
import { LogMismatchError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { openDatabase } from '#journal/files/database.ts'
import { openJournal } from '#journal/index.ts'
import { wholeRecord } from '#journal/sqlite/tables/record-chunks.ts'
import { connectionFor, memberFor } from '#test/support/cluster-log.ts'
import { archive } from '#test/support/faulty-actors.ts'
import { FaultyMembers } from '#test/support/faulty-members.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { openForTest } from '#test/support/journal-files.ts'
import { owningAll } from '#test/support/members.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

interface Archive {
  ask(event: {
    type: 'WRITE'
    page: number
    text: string
  }): Promise<{ readonly snapshot: { readonly context: { readonly written: number } } }>
  getSnapshot(): Promise<{ readonly context: { readonly pages: readonly string[] } } | undefined>
}

/** Writes `times` pages, starting at page `first`. Returns the actor's total number of writes. */
async function write(handle: Archive, first: number, times: number): Promise<number> {
  let written = 0
  for (let page = first; page < first + times; page++) {
    const { snapshot } = await handle.ask({ type: 'WRITE', page, text: `page ${page}` })
    written = snapshot.context.written
  }
  return written
}

/** Returns a function that reads the size of the log's stream in bytes. */
async function logBytes(t: TestContext, servers: string, name: string): Promise<() => Promise<number>> {
  const manager = await managerOf(await connectionTo(t, servers))
  return async () => (await manager.streams.info(`${name.toUpperCase()}_JOURNAL`)).state.bytes
}

test('a command adds only its changes to the log, and killing members loses nothing', async t => {
  const members = await FaultyMembers.on(t, { name: 'large', shards: 1 })
  const bytes = await logBytes(t, members.server.url, 'large')
  await members.start('m0')
  const client = await members.client()
  const handle = client.actor(archive, 'a-1')
  const atFirst = await bytes()
  assert.equal(await write(handle, 0, 1), 1)
  const whole = (await bytes()) - atFirst
  assert.equal(await write(handle, 1, 29), 30)
  const each = Math.round(((await bytes()) - atFirst - whole) / 29)
  t.diagnostic(`bytes of the log: ${whole} for the first command, ${each} for each of the next 29`)
  assert.ok(whole > 50_000 && each < 5_000, `${whole}, ${each}`)

  // m1 starts from the log and becomes the owner.
  await members.start('m1')
  await members.end('m0', 'SIGKILL')
  assert.equal(await write(handle, 30, 30), 60)
  // m0 was down meanwhile, and continues from its own journal.
  await members.start('m0')
  await members.end('m1', 'SIGKILL')
  assert.equal(await write(handle, 60, 30), 90)
  const { pages } = (await handle.getSnapshot())!.context
  assert.deepEqual(
    pages.slice(0, 90),
    Array.from({ length: 90 }, (_, page) => `page ${page}`),
  )
  assert.ok(pages.slice(90).every(page => page.length > 500))
  await members.stop()
  const journal = openJournal({ path: members.journal('m0', 0), readOnly: true })
  assert.equal(journal.verifyChain(), journal.position)
  assert.equal(journal.entries('archive/a-1', 0, 200).length, 91)
  journal.close()
})

/** Two members: the permanent owner of the shard, and a standby whose journal the test modifies. */
class Standing {
  readonly fixture: RepairFixture
  readonly owner: string
  readonly standby: string
  readonly handle: Archive
  readonly #limits: Partial<Limits>
  #written = 0

  private constructor(
    fixture: RepairFixture,
    owner: string,
    standby: string,
    handle: Archive,
    limits: Partial<Limits>,
  ) {
    this.fixture = fixture
    this.owner = owner
    this.standby = standby
    this.handle = handle
    this.#limits = limits
  }

  static async begin(t: TestContext, limits: Partial<Limits> = {}): Promise<Standing> {
    const fixture = await RepairFixture.open(t, [archive])
    const start = (id: string) => fixture.start(id, {}, limits)
    const members = { m1: await start('m1'), m2: await start('m2') }
    await owningAll(members.m1, members.m2)
    const owner = members.m1.owned.length === 1 ? 'm1' : 'm2'
    const handle = members[owner].actor(archive, 'a-1')
    return new Standing(fixture, owner, owner === 'm1' ? 'm2' : 'm1', handle, limits)
  }

  /** Writes until the start of the log has been purged. */
  async writeUntilFloor(t: TestContext): Promise<void> {
    const connection = await connectionFor(t, this.fixture.server.url)
    const floors = new LogFloors(connection, { names: namesOf() })
    await until(async () => {
      this.#written = await write(this.handle, 99, 1)
      return ((await floors.get(0))?.position ?? 0) > 1 || undefined
    })
  }

  /** Stops the standby, modifies the record in its journal, then commits a command on top of the unmodified state. */
  async change(
    how: (record: Buffer, checksum: number) => { record: Buffer; checksum: number },
  ): Promise<void> {
    this.#written = await write(this.handle, 0, 3)
    await until(async () => {
      await this.fixture.stop(this.standby)
      const journal = openForTest(this.fixture.shard(this.standby))
      journal.materialize()
      const seq = journal.stateOf('archive/a-1')?.seq
      journal.close()
      if (seq === this.#written + 1) return true
      await this.fixture.start(this.standby, {}, this.#limits)
      return undefined
    })
    const db = openDatabase(join(this.fixture.shard(this.standby), 'journal.db'), {})
    const row = db.prepare(`SELECT ${wholeRecord(db)} AS record, checksum FROM actor`).get() as {
      record: Buffer
      checksum: number
    }
    const { record, checksum } = how(row.record, row.checksum)
    db.prepare('UPDATE actor SET record = ?, checksum = ?').run(record, checksum)
    db.close()
    await write(this.handle, 3, 1)
  }

  /** Restarts the standby and checks that it repairs its journal and takes over. Returns the reported reason. */
  async healed(how = /was set aside; the shard is read again from the log/): Promise<string> {
    const standby = await this.fixture.start(this.standby, {}, this.#limits)
    const found = await until(async () => this.fixture.errors[0])
    assert.match(found.message, how, JSON.stringify(found))
    assert.equal((await this.fixture.aside(this.standby)).length, 1)
    await this.fixture.stop(this.owner)
    const handle = standby.actor(archive, 'a-1')
    assert.equal(await write(handle, 4, 1), this.#written + 2)
    const { pages } = (await handle.getSnapshot())!.context
    assert.deepEqual(pages.slice(0, 5), ['page 0', 'page 1', 'page 2', 'page 3', 'page 4'])
    return `${found.facts.reason}`
  }
}

test('a copy whose state differs from the committed state is set aside and rebuilt from the log', async t => {
  const standing = await Standing.begin(t)
  await standing.change(record => {
    const other = Buffer.from(record)
    other.writeUInt8(other.readUInt8(other.length - 5_000) ^ 1, other.length - 5_000)
    return { record: other, checksum: crc32(other) }
  })
  assert.match(
    await standing.healed(),
    /another state: expected the state of archive\/a-1 after its entry 4 with the digest [0-9a-f]{32}, .* position 5, found one after its entry 4 with the digest [0-9a-f]{32}/,
  )
})

test('a damaged copy is rebuilt from a checkpoint if the start of the log was purged', async t => {
  const limits = { checkpointCheckMs: 50, checkpointEntriesMin: 5, logPurgeSpan: 1, commandsPurgeMs: 100 }
  const standing = await Standing.begin(t, limits)
  await standing.writeUntilFloor(t)
  await standing.change((record, checksum) => ({ record, checksum: checksum ^ 1 }))
  const reason = await standing.healed(/purged from the log; the shard was restored from a checkpoint/)
  assert.match(reason, /another state: .* found no intact state/)
})

test('a copy whose state is damaged is set aside and rebuilt from the log', async t => {
  const standing = await Standing.begin(t)
  await standing.change((record, checksum) => ({ record, checksum: checksum ^ 1 }))
  assert.match(await standing.healed(), /another state: .* found no intact state/)
})

test('a patch to a state that the log never held stops the shard; only one copy is set aside', async t => {
  const fixture = await RepairFixture.open(t, [archive])
  const { log } = await memberFor(t, fixture.server.url, 'm0', { shape: { shards: 1 } })
  const owned = await log.claim(0, 1, undefined)
  const maker = new CommitMaker()
  const state = (mark: number) => new Uint8Array(50_000).map((_, at) => (at * at + mark * +(at === 9)) % 251)
  const commit = (mark: number) => maker.make([{ address: 'archive/a-1', record: { state: state(mark) } }])
  await owned?.append(commit(1))
  await owned?.append(commit(2), () => ({ seq: 1, state: state(3) }))
  const member = await fixture.start('m1')
  const error = await until(async () => member.broken.get(0))
  assert.ok(error instanceof LogMismatchError && error.kind === 'another state', String(error))
  assert.deepEqual(
    [error.details.shard, error.details.address, error.details.position],
    [0, 'archive/a-1', 2],
  )
  assert.deepEqual(await fixture.aside('m1'), ['shard-0.set-aside-1'])
})
