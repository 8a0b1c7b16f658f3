/** What a member does in production if its directory will vanish. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { ClusterSettings } from '#runtime/hosts/member/compose-cluster.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { strict } from '#test/support/http-fixture.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add } from '#test/support/repair-fixture.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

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

test('it lists a shard whose history has yet to reach a checkpoint', { skip }, async t => {
  const { url } = await serverFor(t)
  const path = mkdtempSync('/dev/shm/perdure-')
  t.after(() => rmSync(path, { recursive: true }))
  const start = async (checkpointHistory: boolean) =>
    (await startRuntime({
      actors: [strict],
      path,
      cluster: { servers: url, shards: 1, create: true, checkpointHistory },
      limits: { checkpointCheckMs: NEVER_MS },
    })) as ClusterMember
  const problems = async () => (await perdure(undefined, 'problems', '--nats', url)).stdout
  /** No checkpoint is due in this test, but an erasure with `wait` makes one. */
  const makeCheckpoint = (member: ClusterMember) => member.actor(strict, 'nobody').erase({ wait: true })
  process.env.NODE_ENV = 'production'
  {
    await using member = await start(false)
    await add(member, 'old', 3)
    const journal = member.shard(0)!.journal!
    // A checkpoint without history includes the entries that are not materialized.
    journal.materialize()
    await untilEqual(() => journal.backlog().segments, 0)
    await makeCheckpoint(member)
  }
  await using member = await start(true)
  assert.match(await problems(), /shard 0 lack the history.*until the next checkpoints are stored/)
  await makeCheckpoint(member)
  assert.equal(await problems(), 'no problems\n')
})
