/** Members on three servers: the leader of their buckets is killed, and no member loses a shard. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { ShardOwner, tenuresOf, until } from '#test/support/cluster-member.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { until as untilFound } from '#test/support/until.ts'

const SHARDS = 16

test('no member loses a shard when the leader of the members or shards bucket is killed', async t => {
  const servers = await startNatsCluster()
  const owners: ShardOwner[] = []
  t.after(async () => {
    await Promise.all(owners.map(owner => owner.leave(0)))
    await servers.stop()
  })
  const nc = await connectionTo(t, servers.urls)
  const setting = { cluster: { servers: servers.urls }, shards: SHARDS, replicas: 3, foundedMs: Date.now() }
  for (const id of ['a', 'b']) owners.push(await ShardOwner.join({ ...setting, id }))
  const isSettled = (): boolean =>
    owners.every(one => one.owned.length === one.membership.wanted().own.size) &&
    owners.reduce((sum, one) => sum + one.owned.length, 0) === SHARDS
  await until('both own what they are meant to', isSettled)
  const before = owners.map(one => [...one.membership.epochs].sort((a, b) => a[0] - b[0]))

  const jsm = await managerOf(nc)
  for (const bucket of ['KV_perdure_members', 'KV_perdure_shards']) {
    // After the first kill, this bucket may still be electing its leader.
    const leader = await untilFound(async () => (await jsm.streams.info(bucket)).cluster?.leader || undefined)
    const named = await Promise.all(
      servers.servers.map(async one => ({
        one,
        name: (await untilFound(() => one.monitor('/varz'))).server_name,
      })),
    )
    const found = named.find(({ name }) => name === leader)?.one
    assert.ok(found !== undefined, `${bucket} is led by ${leader}`)
    await found.kill()
    const killed = performance.now()
    // After a lease, any member that was considered dead would have been removed.
    await new Promise(resolve => setTimeout(resolve, limits.leaseMs * 1.5))
    await until('both own again what they did', isSettled)
    t.diagnostic(
      `${bucket}: settled ${Math.round(performance.now() - killed)} ms after its leader was killed`,
    )
    await found.restart()
    await servers.ready()
  }
  assert.deepEqual(
    owners.map(one => [...one.membership.epochs].sort((a, b) => a[0] - b[0])),
    before,
  )
  tenuresOf(owners.flatMap(one => one.samples))
})
