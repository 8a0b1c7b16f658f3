/**
 * Without `checkpointHistory`: while only a stopped member may have the history of a shard, the shard's log is not
 * purged.
 */
import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { SentRetention } from '#cluster/checkpoints/sent-retention.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { type ClusterConnection, ClusterMetadata } from '#cluster/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { PerdureError } from '#runtime/index.ts'
import { perdure as call } from '#test/scenarios/cli/in-process.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { strict } from '#test/support/http-fixture.ts'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { add, RepairFixture } from '#test/support/repair-fixture.ts'
import { until, untilCalls, untilCostly, untilEqual } from '#test/support/until.ts'

const LIMITS = {
  ...UNTIL_DRAINED,
  checkpointCheckMs: 50,
  checkpointEntriesMin: 1,
  checkpointEntriesPerActor: 1,
  journalFullRetryMs: 50,
}
const ADVICE =
  /no running member has the whole history of shard 0, but member a may have it.*accept-history-loss/
const MIB = 1024 ** 2

/** A cluster whose log was purged, so that only the stopped member `a` has the first entries of the actor `old`. */
async function afterStopOfA(t: TestContext, { account }: { readonly account?: string } = {}) {
  // Before the server stops.
  t.after(() => fixture.stopAll())
  const config = `accounts { A { jetstream: { ${account} }, users: [{ user: a, password: a }] } }\nno_auth_user: a`
  const fixture = await RepairFixture.open(t, [strict], account === undefined ? {} : { config })
  fixture.settings = { checkpointHistory: false }
  const connection = await connectionFor(t, fixture.server.url)
  const floors = new LogFloors(connection, { names: namesOf() })
  const floor = async () => (await floors.get(0))?.position ?? 0
  const rounds = t.mock.method(SentRetention.prototype, 'purgeEvents').mock
  const cluster = {
    fixture,
    connection,
    floor,
    start: (id: string) => fixture.start(id, {}, LIMITS),
    perdure: (...args: string[]) => call(undefined, ...args, '--nats', fixture.server.url),
    /** Makes commits until the log is purged beyond the present end of the member's journal. */
    async purge(member: ClusterMember) {
      await add(member, 'filler', 1)
      const { position } = await until(() => member.shard(0)?.journal)
      await untilCostly(async () => {
        await add(member, 'filler', 3)
        return (await floor()) > position || undefined
      })
    },
    /** Makes commits for as many rounds of checkpoints as would lead to a purge. */
    async assertHeld(member: ClusterMember) {
      const before = await floor()
      for (let round = 1; round <= 5; round++) {
        await add(member, 'filler', 5)
        await untilCalls(rounds, rounds.callCount() + 2)
      }
      assert.equal(await floor(), before)
    },
  }
  const a = await cluster.start('a')
  await add(a, 'old', 3)
  a.shard(0)!.journal!.materialize()
  await until(() => a.shard(0)!.journal!.backlog().segments === 0 || undefined)
  await cluster.purge(a)
  await fixture.stop('a')
  return cluster
}

async function entriesOfOld(member: ClusterMember): Promise<number> {
  let entries = 0
  for await (const _ of member.actor(strict, 'old').history()) entries++
  return entries
}

test('the log is kept, a problem names the member, and an erasure succeeds only after its return', async t => {
  const { start, perdure, assertHeld, purge } = await afterStopOfA(t)
  const b = await start('b')
  await assertHeld(b)
  await untilCostly(async () => ADVICE.test((await perdure('problems')).stdout) || undefined)
  await add(b, 'customer', 1)
  const erase = () => b.actor(strict, 'customer').erase({ wait: true })
  const discarded = t.mock.method(b.historyKeeper, 'discardCopies').mock
  await assert.rejects(erase(), { code: 'Unavailable', message: ADVICE })
  // The step that discards fetched copies, and sets journals aside, could destroy the history too.
  assert.equal(discarded.callCount(), 0)

  await start('a')
  await untilCostly(() => erase().then(() => true as const))
  await untilEqual(() => entriesOfOld(b), 4)
  assert.equal((await perdure('problems')).stdout, 'no problems\n')
  await purge(b)
})

test('an erasure waits for a history that is being fetched', async t => {
  const { fixture, start } = await afterStopOfA(t)
  await start('a')
  const obstacle = join(fixture.path('a'), 'transfers')
  await writeFile(obstacle, '')
  const b = await fixture.start('b', {}, { ...LIMITS, shardRetryMs: 1_000 })
  await until(() => fixture.warnings.find(({ message }) => /could not be fetched/.test(message)))
  const stopped = fixture.stop('a')
  await until(() => b.owned.length > 0 || undefined)
  await add(b, 'customer', 1)
  const asked = t.mock.method(b.historyKeeper, 'isFetching').mock
  let isErased = false
  const erased = b.actor(strict, 'customer').erase({ wait: true })
  erased.then(() => (isErased = true)).catch(() => {})
  await untilCalls(asked, 100)
  assert.equal(isErased, false)
  await rm(obstacle)
  await Promise.all([stopped, erased.catch(() => {})])
  await untilEqual(() => entriesOfOld(b), 4)
})

for (const full of ['log', 'account'])
  test(`work is refused once the ${full} is full, until the loss is accepted`, async t => {
    const account = `max_file: ${20 * MIB}, max_bytes_required: ${full === 'log'}`
    const { connection, start, perdure, floor, assertHeld } = await afterStopOfA(t, { account })
    const b = await start('b')
    await assertHeld(b)
    const ask = (id: string) =>
      b.actor(strict, 'filler').ask({ type: 'ADD', n: 1 }, { id: id.padEnd(200, '.'), timeoutMs: 20_000 })
    for (let count = 0; count < 100; count++) await ask(`before-${count}`)
    const before = await floor()
    const { jsm, js } = connection
    if (full === 'log') {
      const { state } = await jsm.streams.info('PERDURE_JOURNAL')
      await jsm.streams.update('PERDURE_JOURNAL', { max_bytes: state.bytes + 4_000 })
    } else {
      await jsm.streams.add({ name: 'FILLER', subjects: ['filler'] })
      for (const bytes of [1_000_000, 100_000, 10_000, 100, 1])
        while (await js.publish('filler', 'x'.repeat(bytes)).catch(() => undefined));
    }
    let count = 0
    await until(() =>
      ask(`late-${count++}`).then(
        () => undefined,
        error => (error instanceof PerdureError && error.code === 'JournalFull') || undefined,
      ),
    )
    assert.equal(await floor(), before)
    const { stdout, stderr } = await perdure('accept-history-loss')
    assert.match(stdout + stderr, /^accepted: the history of shard 0/)
    await untilCostly(() => ask('after'))
    await until(async () => (await floor()) > before || undefined)
    // The full account may still have no room for a checkpoint, which is a problem of its own.
    assert.doesNotMatch((await perdure('problems')).stdout, ADVICE)
  })

test('a member that returns with an empty disk holds nothing back', async t => {
  const { fixture, start, perdure, purge } = await afterStopOfA(t)
  await rm(fixture.path('a'), { recursive: true })
  await purge(await start('a'))
  assert.equal((await perdure('problems')).stdout, 'no problems\n')
})

test('a stopped member whose journal the log no longer continues holds nothing back', async t => {
  const { fixture, start, purge } = await afterStopOfA(t)
  await start('a')
  const b = await start('b')
  await untilEqual(() => b.shard(0)?.journal?.historyFrom, 1)
  await fixture.stop('a')
  await purge(b)
  await purge(b)
  await fixture.stop('b')
  await rm(fixture.path('b'), { recursive: true })
  const again = await start('b')
  await purge(again)
  await again.actor(strict, 'filler').erase({ wait: true })
})

/** Removes what release 1.7 does not store. */
async function forgetHolders(connection: ClusterConnection): Promise<void> {
  const metadata = new ClusterMetadata(connection, namesOf())
  await metadata.delete('history-holders')
  await metadata.update<object>('floor.0', floor => ({ ...floor, areHoldersRecorded: undefined }))
}

test('the log is kept for a member of release 1.7, which has not recorded its histories', async t => {
  const { connection, start, perdure, assertHeld } = await afterStopOfA(t)
  await forgetHolders(connection)
  await assertHeld(await start('b'))
  await untilCostly(
    async () => /a former member may have it/.test((await perdure('problems')).stdout) || undefined,
  )
})

test('a history that a purge of release 1.7 has destroyed holds nothing back', async t => {
  const { fixture, connection, start, purge } = await afterStopOfA(t)
  await rm(fixture.path('a'), { recursive: true })
  await purge(await start('a'))
  await fixture.stop('a')
  await forgetHolders(connection)
  await purge(await start('a'))
})
