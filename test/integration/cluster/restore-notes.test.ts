/** What `perdure restore` tells its operator about the time of a cluster's backup. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { BackupFixture, report } from '#test/support/bank.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { person } from '#test/support/note-taker.ts'

test("a restore finds the time of a cluster's last commit, although that commit has erased the last actor", async t => {
  const fixture = await BackupFixture.open(t, [person])
  const { url } = await serverFor(t)
  const member = await fixture.start('member', { cluster: { servers: url, shards: 2 } })
  await member.actor(person, 'ann').send({ type: 'NOTE', text: 'a note' })
  const erasedAfter = Date.now()
  await member.actor(person, 'ann').erase({ wait: true })
  const backup = fixture.path('backup')
  await report('backup', backup, '--nats', url, '--retire')

  const moved = await perdure(undefined, 'restore', backup, fixture.path('moved'), '--move')
  assert.match(moved.stdout, /the backup's last commit was at 2/)
  const { at } = await report('restore', backup, '--nats', url, '--cluster-name', 'second')
  assert.ok(at >= erasedAfter, `${at} is before the erasure`)
})
