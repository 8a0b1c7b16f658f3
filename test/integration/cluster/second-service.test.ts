/** Two services on one NATS account, neither of which names its cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { perdure } from '#test/scenarios/cli/terminal.ts'
import { parcel, strict } from '#test/support/http-fixture.ts'
import { newsroom } from '#test/support/newsroom.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'

test('a new member with no type in common is refused, unless it names the cluster', async t => {
  const fixture = await RepairFixture.open(t, [strict])
  const servers = fixture.server.url
  await fixture.start('shop')
  const path = fixture.path('news')
  const join = async (actors: Parameters<typeof runningMember>[1], name?: string, more = {}) =>
    (await runningMember(t, actors, { servers, ...(name && { name }) }, undefined, more)).stop()
  const message = /run the actor types strict, and this member has none.*--cluster-name/
  await assert.rejects(join([newsroom], undefined, { path }), { code: 'ClusterRefused', message })
  // The refusal has left the directory new.
  const module = fileURLToPath(new URL('../../support/newsroom.ts', import.meta.url))
  assert.match((await perdure(path, 'run', module, '--nats', servers)).stderr, message)

  await join([parcel, strict])
  await join([newsroom], 'perdure', { path })
  await join([newsroom], undefined, { path })
})
