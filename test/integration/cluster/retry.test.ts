/** A retry reaches started actors in other shards, and a failed actor keeps what a client of the cluster has sent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, defineWorkflow, each, starts } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Outside, retryAll } from '#test/support/retry-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { testLimits } from '#test/support/timeouts.ts'

test('a failed actor is resumed with the actors that it has started, and gets the events that were sent to it', async t => {
  const outside = new Outside()
  const parcel = defineWorkflow({
    type: 'parcel',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act, key }) {
      yield* act(`charge ${key}`)
      yield* act(`ship ${key}`)
    },
  })
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'NOTE'; text: string } },
    actors: { parcels: each(starts(parcel)) },
    *run({ parcels, receive }) {
      const results = yield* parcels(keys.map(key => ({ key, input: undefined })))
      if (results.some(({ status }) => status === 'rejected')) throw new Error('not all parcels were shipped')
      return (yield* receive('NOTE')).text
    },
  })
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: 4 }
  await runningMember(t, [order, parcel], { ...cluster, member: 'a' })
  const client = await connect({
    authorize: () => true,
    ...cluster,
    actors: [order, parcel],
    limits: testLimits,
  })
  t.after(() => client.close().finally(() => server.stop()))
  for (const key of keys.slice(1)) outside.down.add(`ship ${key}`)
  const handle = client.actor(order, 'o')
  await handle.start(undefined, { until: 'done' })
  await assert.rejects(handle.ask({ type: 'NOTE', text: 'asked' }), {
    code: 'NotHandled',
    message: /has ended/,
  })
  await handle.send({ type: 'NOTE', text: 'sent' })
  outside.repair()
  assert.deepEqual(await retryAll(client, order), { applied: 1, left: 0, reason: undefined })
  assert.equal(await handle.output(), 'sent')
  assert.deepEqual(outside.done, [...keys.map(key => `charge ${key}`), ...keys.map(key => `ship ${key}`)])
  assert.ok(keys.every(key => outside.keysOf(`charge ${key}`).length === 1))
})
