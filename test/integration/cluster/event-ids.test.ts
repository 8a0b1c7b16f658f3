/** The ids of events and the values of `crypto`, across a restore. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, defineWorkflow } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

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

test('what a cluster has handed out stays valid after a restore', async t => {
  const cluster = await OperatedCluster.open(t, [raffle])
  const run = async (...words: string[]) => {
    const { code, stderr } = await perdure(undefined, ...words)
    assert.equal(code, 0, stderr)
  }
  const nats = ['--nats', cluster.server.url]
  const member = await cluster.member('a', { shards: 2 })
  const handle = member.actor(raffle, 'r')
  await handle.start()
  const first = await firstEventAfter(member, '0')
  await handle.send({ type: 'DRAW' })
  const second = await firstEventAfter(member, first.id)
  assert.match(second.id, /^2\.1@\d+$/)

  await run('backup', cluster.path('backup'), ...nats)
  await run('restore', cluster.path('backup'), cluster.path('restored'))
  await using restored = await createRuntime({ actors: [raffle], path: cluster.path('restored') })
  assert.deepEqual(await firstEventAfter(restored, first.id), second)
  // A reader may have stored an id from before format 13, which has no position.
  assert.deepEqual(await firstEventAfter(restored, '1.1'), second)
  await restored.actor(raffle, 'r').send({ type: 'DRAW' })
  const { tokens } = (await firstEventAfter(restored, second.id)).event
  assert.deepEqual(tokens.slice(0, 2), second.event.tokens)
})
