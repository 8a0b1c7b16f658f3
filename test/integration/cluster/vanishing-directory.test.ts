/** What a member does in production if its directory will vanish. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import type { ClusterSettings } from '#runtime/hosts/member/compose-cluster.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { strict } from '#test/support/http-fixture.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'

const skip = process.platform !== 'linux' && 'needs a directory in memory'

test('it creates a cluster only if told to, and lists checkpoints without history', { skip }, async t => {
  const { url } = await serverFor(t)
  const memory = mkdtempSync('/dev/shm/perdure-')
  t.after(() => rmSync(memory, { recursive: true }))
  const start = (settings: Partial<ClusterSettings>) =>
    startRuntime({
      actors: [strict],
      path: mkdtempSync(`${memory}/member-`),
      cluster: { servers: url, shards: 1, ...settings },
    })
  const problemsWith = async (settings: Partial<ClusterSettings>) => {
    await using _ = await start(settings)
    return (await perdure(undefined, 'problems', '--nats', url)).stdout
  }
  process.env.NODE_ENV = 'production'
  await assert.rejects(start({}), { code: 'ClusterRefused', message: /PERDURE_CREATE_CLUSTER=true/ })
  await assert.rejects(start({ create: 'yes' as never }), /cluster.create.*true or false/)
  assert.equal(await problemsWith({ create: true }), 'no problems\n')
  assert.match(await problemsWith({ checkpointHistory: false }), /checkpoints of shard 0 lack the history/)
  process.env.NODE_ENV = 'test'
  assert.equal(await problemsWith({}), 'no problems\n')
})
