/** The ids of events and the values of `crypto`, across the release of a held format and across a restore. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { WRITTEN_FORMAT } from '#cluster/members/operator-settings.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type Client, defineWorkflow } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

/** Publishes all its tokens whenever it has drawn one more. */
const raffle = defineWorkflow({
  type: 'raffle',
  version: '1',
  types: { events: {} as { type: 'DRAW' }, emitted: {} as { type: 'drawn'; tokens: string[] } },
  *run({ emit, receive }) {
    for (const tokens: string[] = []; ;) {
      // biome-ignore lint/nursery/noJsRestrictedProperties: an actor's code gets recorded values
      tokens.push(crypto.randomUUID())
      emit({ type: 'drawn', tokens: [...tokens] })
      yield* receive('DRAW')
    }
  },
})

async function firstEventAfter(client: Client, after: string) {
  for await (const first of client.actor(raffle, 'r').events({ after })) return first
  throw new Error('the stream has ended')
}

test('what a held cluster has handed out stays valid after the release of its format, and after a restore', async t => {
  const cluster = await OperatedCluster.open(t, [raffle])
  const run = async (...words: string[]) => {
    const { code, stderr } = await perdure(undefined, ...words)
    assert.equal(code, 0, stderr)
  }
  const nats = ['--nats', cluster.server.url]
  await (await cluster.member('a', { shards: 2 })).stop()
  const { connection } = await cluster.access()
  const formatKey = `$KV.${namesOf().membersBucket}.${WRITTEN_FORMAT}`
  await connection.js.publish(formatKey, JSON.stringify({ written: OLDEST_WRITTEN_FORMAT }))
  await run('format', 'hold', ...nats)

  const member = (await cluster.member('a', { shards: 2 })) as ClusterMember
  const handle = member.actor(raffle, 'r')
  await handle.start()
  const held = await firstEventAfter(member, '0')
  assert.equal(held.id, '1.1')

  await run('format', 'release', ...nats)
  await until(() => member.membership.format > OLDEST_WRITTEN_FORMAT || undefined)
  await handle.send({ type: 'DRAW' })
  const released = await firstEventAfter(member, held.id)
  assert.match(released.id, /^2\.1@\d+$/)

  await run('backup', cluster.path('backup'), ...nats)
  await run('restore', cluster.path('backup'), cluster.path('restored'))
  await using restored = await createRuntime({ actors: [raffle], path: cluster.path('restored') })
  const { journal } = (restored as EmbeddedRuntime).service
  assert.deepEqual(
    journal.entries(handle.id, 0, 2).map(({ entropy }) => entropy !== undefined),
    [false, true],
  )
  assert.deepEqual(await firstEventAfter(restored, held.id), released)
  await restored.actor(raffle, 'r').send({ type: 'DRAW' })
  const { tokens } = (await firstEventAfter(restored, released.id)).event
  assert.deepEqual(tokens.slice(0, 2), released.event.tokens)
})
