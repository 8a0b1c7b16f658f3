/** The identity in idempotency keys is that of the whole cluster, and moves with its backups. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Runtime } from '../../../runtime/index.js'
import type { ClusterMember } from '../../../runtime/member/cluster-member.js'
import { BackupWorld, report } from '../../support/bank.js'
import { connectionTo, managerOf, serverFor } from '../../support/nats/nats-world.js'
import { until } from '../../support/until.js'
import { keysOf, wallet } from '../../support/wallet.js'

const WALLETS = ['a', 'b', 'c', 'd', 'e', 'f']

const payAll = (runtime: Runtime, to: string) =>
  Promise.all(WALLETS.map(key => keysOf(runtime, 'pay', to, key)))

test('the same call has the same key on every member, and after a restore to a cluster or a directory', async t => {
  const world = await BackupWorld.open(t, [wallet])
  const { url: servers } = await serverFor(t)
  const members = [
    await world.start('m1', { cluster: { servers, shards: 4, member: 'm1' } }),
    await world.start('m2', { cluster: { servers, member: 'm2' } }),
  ]
  await until(() => members.every(one => (one as ClusterMember).owned.length > 0) || undefined)
  await payAll(members[0]!, 'eve')
  await report('backup', world.path('backup'), '--nats', servers)
  const keys = await payAll(members[0]!, 'ann')
  await world.stopAll()

  await report('restore', world.path('backup'), '--nats', servers, '--cluster-name', 'copy', '--shards', '2')
  const copy = await world.start('copy', { cluster: { servers, name: 'copy' } })
  await report('backup', world.path('second backup'), '--nats', servers, '--cluster-name', 'copy')
  assert.deepEqual(await payAll(copy, 'ann'), keys)

  await report('restore', world.path('second backup'), world.path('directory'))
  assert.deepEqual(await payAll(await world.start('directory'), 'ann'), keys)
  await world.stopAll()
  assert.ok(world.verify('copy') > 0)
})

test('a data directory takes its keys into a cluster, which keeps them if NATS loses its data; other clusters have others', async t => {
  const world = await BackupWorld.open(t, [wallet])
  const { url: servers } = await serverFor(t)
  const embedded = await world.start('embedded')
  const first = await keysOf(embedded, 'pay', 'eve')
  await embedded.backup(world.path('backup'))
  await report('restore', world.path('backup'), '--nats', servers, '--shards', '1')
  const member = await world.start('member', { cluster: { servers } })
  assert.deepEqual(await keysOf(member, 'pay', 'ann'), await keysOf(embedded, 'pay', 'ann'))

  await member.stop()
  const jsm = await managerOf(await connectionTo(t, servers))
  for (const name of await jsm.streams.names().next()) await jsm.streams.delete(name)
  const recovered = await world.start('member', {
    cluster: { servers, acceptLogLoss: true },
    limits: { logRemadeWaitMs: 1 },
  })
  assert.deepEqual(await keysOf(recovered, 'pay', 'bob'), await keysOf(embedded, 'pay', 'bob'))

  const firstIn = async (name: string) =>
    keysOf(await world.start(name, { cluster: { servers, name, shards: 1 } }), 'pay', 'eve')
  assert.equal(new Set([...first, ...(await firstIn('one')), ...(await firstIn('other'))]).size, 3)
})
