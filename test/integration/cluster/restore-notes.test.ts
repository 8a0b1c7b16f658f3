/** What `perdure restore` tells its operator about a cluster's backup, and about the steps that follow. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { connectCluster } from '#cluster/index.ts'
import { defineStore } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { BackupFixture, report } from '#test/support/bank.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { person } from '#test/support/note-taker.ts'

const folder = defineStore({
  type: 'folder',
  version: '1',
  create: () => undefined,
  store: { context: { files: [] as Blob[] }, on: { PUT: (_, { files }: { files: Blob[] }) => ({ files }) } },
})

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

test('a restore stores several blobs at a time, and a resume directly after it says that a member must run', async t => {
  const fixture = await BackupFixture.open(t, [folder])
  const { url } = await serverFor(t)
  const texts = Array.from({ length: 20 }, (_, number) => `file ${number}`)
  const original = await fixture.start('original', {})
  await original.actor(folder, 'f').send({ type: 'PUT', files: texts.map(text => new Blob([text])) })
  const backup = fixture.path('backup')
  await original.backup(backup)

  const { nc } = await connectCluster({ servers: url }, 'observer', limits)
  t.after(() => nc.close())
  // A blob is stored as its chunks, and then its description.
  const kinds: string[] = []
  nc.subscribe('$O.>', { callback: (_, { subject }) => void kinds.push(subject.split('.')[2]!) })
  await nc.flush()
  assert.match(
    (await perdure(undefined, 'restore', backup, '--nats', url)).stdout,
    /A member must run before/,
  )
  assert.match(kinds.join(''), /^[^M]*CC/)

  const { code, stderr } = await perdure(undefined, 'resume', '--nats', url)
  assert.notEqual(code, 0)
  assert.match(stderr, /a member of the cluster must run first/)
  const member = await fixture.start('member', { cluster: { servers: url } })
  const { files } = (await member.actor(folder, 'f').getSnapshot())!.context
  assert.deepEqual(await Promise.all(files.map(file => file.text())), texts)
})
