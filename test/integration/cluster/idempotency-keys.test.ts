/** The identity in idempotency keys is that of the whole cluster, and moves with its backups. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { Runtime } from '#runtime/index.ts'
import { BackupFixture, report } from '#test/support/bank.ts'
import { owningAll } from '#test/support/deployments.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { keysOf, wallet } from '#test/support/wallet.ts'

const WALLETS = ['a', 'b', 'c', 'd', 'e', 'f']

const payAll = (runtime: Runtime, to: string) =>
  Promise.all(WALLETS.map(key => keysOf(runtime, 'pay', to, key)))

test('the same call has the same key on every member, and after a restore to a cluster or a directory', async t => {
  const fixture = await BackupFixture.open(t, [wallet])
  const { url: servers } = await serverFor(t)
  const members = [
    await fixture.start('m1', { cluster: { servers, shards: 4, member: 'm1' } }),
    await fixture.start('m2', { cluster: { servers, member: 'm2' } }),
  ]
  await owningAll(...(members as ClusterMember[]))
  await payAll(members[0]!, 'eve')
  await report('backup', fixture.path('backup'), '--nats', servers)
  const keys = await payAll(members[0]!, 'ann')
  await fixture.stopAll()

  await restoreAndResume(fixture.path('backup'), '--nats', servers, '--cluster-name', 'copy', '--shards', '2')
  const copy = await fixture.start('copy', { cluster: { servers, name: 'copy' } })
  await report('backup', fixture.path('second backup'), '--nats', servers, '--cluster-name', 'copy')
  assert.deepEqual(await payAll(copy, 'ann'), keys)

  await restoreAndResume(fixture.path('second backup'), fixture.path('directory'))
  assert.deepEqual(await payAll(await fixture.start('directory'), 'ann'), keys)
  await fixture.stopAll()
  assert.ok(fixture.verify('copy') > 0)
})

test('a data directory takes its keys into a cluster, which keeps them if NATS loses its data; other clusters have others', async t => {
  const fixture = await BackupFixture.open(t, [wallet])
  const { url: servers } = await serverFor(t)
  const embedded = await fixture.start('embedded')
  const first = await keysOf(embedded, 'pay', 'eve')
  await embedded.backup(fixture.path('backup'))
  await restoreAndResume(fixture.path('backup'), '--nats', servers, '--shards', '1')
  const member = await fixture.start('member', { cluster: { servers } })
  assert.deepEqual(await keysOf(member, 'pay', 'ann'), await keysOf(embedded, 'pay', 'ann'))

  await member.stop()
  const jsm = await managerOf(await connectionTo(t, servers))
  for (const name of await jsm.streams.names().next()) await jsm.streams.delete(name)
  const recovered = await fixture.start('member', {
    cluster: { servers, acceptLogLoss: true },
    limits: { logRemadeWaitMs: 1 },
  })
  assert.deepEqual(await keysOf(recovered, 'pay', 'bob'), await keysOf(embedded, 'pay', 'bob'))

  const firstIn = async (name: string) =>
    keysOf(await fixture.start(name, { cluster: { servers, name, shards: 1 } }), 'pay', 'eve')
  assert.equal(new Set([...first, ...(await firstIn('one')), ...(await firstIn('other'))]).size, 3)
})
