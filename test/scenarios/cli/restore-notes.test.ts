/** What `perdure restore` tells its operator about the time after the backup. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackupFixture } from '#test/support/bank.ts'
import { person } from '#test/support/note-taker.ts'
import { perdure } from './in-process.ts'

test('a restore names consumer groups, and a move finds the time of a last commit that was erased', async t => {
  const fixture = await BackupFixture.open(t, [person])
  const runtime = await fixture.start('data')
  for (const key of ['bob', 'ann']) await runtime.actor(person, key).send({ type: 'NOTE', text: key })
  await runtime.actor(person, 'ann').erase({ wait: true })
  const backup = fixture.path('backup')
  await fixture.stopAll()
  await perdure(fixture.path('data'), 'backup', backup, '--retire')

  const restored = await perdure(undefined, 'restore', backup, fixture.path('restored'))
  assert.match(restored.stdout, /Consumer groups may get events again under new idempotency keys.*backwards/)
  assert.match(restored.stdout, /The result is paused.*'perdure resume'/)
  const moved = await perdure(undefined, 'restore', backup, fixture.path('moved'), '--move')
  assert.match(moved.stdout, /the backup's last commit was at 2/)
  assert.doesNotMatch(moved.stdout, /paused/)
})
