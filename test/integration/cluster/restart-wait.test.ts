/** The members wait for one that restarts, instead of copying the histories of its shards. */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { SentRetention } from '#cluster/checkpoints/sent-retention.ts'
import { assign } from '#cluster/members/assignment.ts'
import { shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { strict } from '#test/support/http-fixture.ts'
import { CHECKPOINTS_OFTEN, keyIn, RestartingCluster, SHARDS } from '#test/support/restarting-cluster.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { until, untilCalls, untilEqual } from '#test/support/until.ts'

test('a rolling deploy opens no further shard, and the doctor names the price', async t => {
  const cluster = await RestartingCluster.open(t)
  const journals = () => cluster.ids.map(id => shardsIn(cluster.fixture.path(id)))
  const before = journals()
  const assigned = SHARDS.map(shard => cluster.member('a').membership.assignedTo(shard))
  const doctor = () => perdure(undefined, 'doctor', '--nats', cluster.fixture.server.url)
  for (const id of cluster.ids) {
    await cluster.stop(id)
    await cluster.assertServes()
    assert.deepEqual(cluster.awaited(), [id, id])
    assert.deepEqual(
      SHARDS.map(shard => cluster.running.find(({ owned }) => owned.includes(shard))?.membership.id),
      assigned.map(([owner, standby]) => (owner === id ? standby : owner)),
    )
    const { code, stdout } = await doctor()
    const single = SHARDS.filter(shard => assigned[shard]!.includes(id)).join(', ')
    assert.match(
      stdout,
      new RegExp(`poor +member ${id} +is restarting.* shards ${single} have only one live copy`),
    )
    assert.equal(code, 0, stdout)
    assert.deepEqual(journals(), before)
    await cluster.start(id)
    await cluster.untilWhole()
  }
  assert.doesNotMatch((await doctor()).stdout, /restarting/)
  assert.deepEqual([journals(), cluster.fixture.errors], [before, []])
})

test('a member that does not return is replaced after the wait', async t => {
  const cluster = await RestartingCluster.open(t, { memberRestartMsMax: 2_000 })
  await cluster.stop('c')
  await cluster.untilWhole()
  const warnings = cluster.fixture.warnings.filter(({ message }) => /member c has not returned/.test(message))
  assert.equal(warnings.length, 2)
})

test('nobody waits for a member that was drained, has a new name or an empty disk, or has the default limit', async t => {
  const cluster = await RestartingCluster.open(t)
  const stopUnawaited = async (id: string) => {
    await cluster.untilWhole()
    await cluster.stop(id)
    assert.deepEqual(cluster.awaited(), [undefined, undefined])
    // The stop has waited for the new copies.
    assert.ok(cluster.isCopiedTwice())
  }
  const announcements = t.mock.method(cluster.member('c').membership, 'announceRestart').mock
  await cluster.member('c').drain()
  await stopUnawaited('c')
  assert.equal(announcements.callCount(), 0)
  await cluster.start('c', { memberRestartMsMax: limits.memberRestartMsMax })
  await stopUnawaited('c')
  await cluster.start('c', {}, 'renamed')
  await stopUnawaited('c')
  rmSync(cluster.fixture.path('c'), { recursive: true })
  await cluster.start('c')
  await stopUnawaited('c')
})

test('nobody waits for a member that has the only copy of a history', async t => {
  const cluster = await RestartingCluster.open(t)
  await Promise.all([cluster.member('b').drain(), cluster.member('c').drain()])
  await Promise.all([cluster.stop('b'), cluster.stop('c')])
  await cluster.untilWhole()
  const allowCopies = blockCopies(cluster)
  await cluster.start('d')
  await until(
    () =>
      cluster.member('d').shards.filter(({ journal }) => journal?.position).length === SHARDS.length ||
      undefined,
  )
  const stopped = cluster.stop('a')
  await cluster.assertServes()
  await until(() => cluster.member('d').owned.length === SHARDS.length || undefined)
  assert.deepEqual(cluster.awaited(), [undefined])
  allowCopies()
  await stopped
  await cluster.untilWhole()
})

test('in a stop without a wait, activities run while the next owners still fetch the histories', async t => {
  const cluster = await RestartingCluster.open(t, { memberRestartMsMax: 0 })
  const allowCopies = blockCopies(cluster)
  const { owned } = cluster.member('c')
  const stopped = cluster.stop('c')
  await cluster.assertServes()
  const isFetchedByNextOwner = (number: number) => {
    const next = cluster.running.find(({ membership }) => membership.wanted().own.has(number))
    const shard = next?.shard(number)
    return shard !== undefined && !shard.isOwned && next!.historyKeeper.isFetching(shard)
  }
  await until(() => owned.some(isFetchedByNextOwner) || undefined)
  allowCopies()
  await stopped
  await cluster.untilWhole()
})

for (const returning of ['b', 'c'])
  test(`after a kill during the wait, all shards serve, and the ${returning === 'b' ? 'killed' : 'awaited'} member brings the histories back`, async t => {
    const cluster = await RestartingCluster.open(t, CHECKPOINTS_OFTEN, 'b')
    await cluster.stop('c')
    await untilEqual(() => cluster.awaited(), ['c'])
    await cluster.child!.end('SIGKILL')
    await cluster.assertServes()
    assert.deepEqual(cluster.awaited(), [undefined])
    assert.ok(cluster.member('a').shards.some(({ journal }) => journal!.historyFrom > 1))
    // These rounds make checkpoints, and would purge the commits that the absent members have yet to read.
    const rounds = t.mock.method(SentRetention.prototype, 'purgeEvents').mock
    for (let count = 1; count <= 4; count++) {
      await cluster.assertServes()
      await untilCalls(rounds, rounds.callCount() + 2)
    }
    await cluster.start(returning)
    await cluster.untilWhole()
  })

test('an erasure with `wait` ends the wait, and the returning member replaces its journals', async t => {
  const cluster = await RestartingCluster.open(t)
  // The end of the wait moves this shard from its standby to another member.
  const nextOwners = assign([{ id: 'a' }, { id: 'b' }], SHARDS.length)
  const { owned, membership } = cluster.member('c')
  const moving = owned.find(shard => membership.assignedTo(shard)[1] !== nextOwners[shard]!.owner)!
  const key = keyIn(moving, 'secret-person')
  const handle = cluster.member('a').actor(strict, key)
  await handle.ask({ type: 'ADD', n: 1 })
  await cluster.stop('c')
  await untilEqual(() => cluster.awaited(), ['c', 'c'])
  const filesOf = (id: string) => filesWith(cluster.fixture.path(id), key)
  assert.notDeepEqual(filesOf('c'), [])
  await handle.erase({ wait: true })
  await untilEqual(() => cluster.awaited(), [undefined, undefined])
  await cluster.untilWhole()
  assert.deepEqual(['a', 'b'].flatMap(filesOf), [])
  await cluster.start('c')
  await cluster.untilWhole()
  await untilEqual(() => filesOf('c'), [])
})

test('a log that is short of space ends the wait', async t => {
  const cluster = await RestartingCluster.open(t, { checkpointCheckMs: 50 })
  await cluster.stop('c')
  await untilEqual(() => cluster.awaited(), ['c', 'c'])
  const { streams } = cluster.connection.jsm
  const { config, state } = await streams.info('PERDURE_JOURNAL')
  await streams.update(config.name, { ...config, max_bytes: 2 * state.bytes })
  await untilEqual(() => cluster.awaited(), [undefined, undefined])
})

/** Keeps the running members from making the copies that they send. Returns a function that lets them again. */
function blockCopies({ ids, fixture }: RestartingCluster): () => void {
  const obstacles = ids.map(id => join(fixture.path(id), 'transfers'))
  for (const path of obstacles) {
    rmSync(path, { recursive: true, force: true })
    writeFileSync(path, '')
  }
  return () => {
    for (const path of obstacles) rmSync(path)
  }
}
