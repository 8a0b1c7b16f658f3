/** A batch in a cluster: a client starts it, it covers all shards, and it continues when its owner leaves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setup } from 'xstate'
import { shardOf } from '#cluster/connection/names.ts'
import { BATCH_TYPE } from '#runtime/features/batches/batch-workflow.ts'
import { activity, connect, defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { gate } from '#test/support/engine-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SHARDS = 4
const ACTORS = 250
const counter = defineStore({
  type: 'counter',
  version: '1',
  store: { context: { count: 0 }, on: { ADD: ({ count }: { count: number }) => ({ count: count + 1 }) } },
})

let isDown = true
const work = activity(
  async () => {
    if (isDown) throw new Error('the service is down')
  },
  { retry: { initialMs: 3_600_000, maxMs: 3_600_000 } },
)
const job = defineMachine({
  version: '1',
  machine: setup({ actors: { work } }).createMachine({
    id: 'job',
    initial: 'working',
    states: { working: { invoke: { src: 'work', onDone: 'worked' } }, worked: {} },
  }),
})

test('a batch reaches each actor once across a change of owner, and retries on all shards', async t => {
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: SHARDS, name: 'counting' }
  const members = await Promise.all(
    ['a', 'b'].map(member => runningMember(t, [counter, job], { ...cluster, member })),
  )
  const client = await connect({ ...cluster, actors: [counter, job], limits: testLimits })
  t.after(async () => {
    await client.close()
    await server.stop()
  })
  const handles = Array.from({ length: ACTORS }, (_, n) => client.actor(counter, `c-${n}`))
  await Promise.all(handles.map(handle => handle.start(undefined)))

  const batch = await client.batch('add', counter, {}, { send: { type: 'ADD' } })
  await batch.waitFor(({ context }) => context.matched > 0)
  const shard = shardOf(`${BATCH_TYPE}/add`, SHARDS)
  // During a hand-over the shard has no owner.
  const owner = await until(() => members.find(member => member.owned.includes(shard)))
  await owner.stop()
  assert.deepEqual(await batch.output(), { matched: ACTORS, applied: ACTORS, skipped: 0, failed: 0 })
  const states = await Promise.all(handles.map(handle => handle.getSnapshot()))
  assert.deepEqual(new Set(states.map(state => state?.context.count)), new Set([1]))

  const jobs = Array.from({ length: 2 * SHARDS }, (_, n) => client.actor(job, `j-${n}`))
  await Promise.all(jobs.map(handle => handle.start(undefined)))
  await until(async () => (await client.count(job, { retrying: true })) === jobs.length || undefined)
  isDown = false
  const retried = await client.batch('up-again', job, {}, { retry: true })
  assert.deepEqual(await retried.output(), {
    matched: jobs.length,
    applied: jobs.length,
    skipped: 0,
    failed: 0,
  })
  await Promise.all(jobs.map(handle => handle.waitFor('worked')))
})

test('a batch skips actors on all shards that leave its query after they were found', async t => {
  const [reached, changed] = [gate(), gate()]
  let checks = 0
  // The first check is that of the batch's start. The others hold up its order.
  const validate = async (value: unknown) => {
    if (checks++ > 0) {
      reached.open()
      await changed.opened
    }
    return { value }
  }
  const ticket = defineWorkflow({
    type: 'ticket',
    version: '1',
    schemas: { events: { EXPIRE: { '~standard': { version: 1, vendor: 'test', validate } } } } as never,
    types: { events: {} as { type: 'EXPIRE' } },
    *run({ receive }) {
      yield* receive('EXPIRE')
    },
  })
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: SHARDS, name: 'skipping' }
  await Promise.all(['a', 'b'].map(member => runningMember(t, [ticket], { ...cluster, member })))
  const client = await connect({ ...cluster, actors: [ticket], limits: testLimits })
  t.after(async () => {
    await client.close()
    await server.stop()
  })
  const tickets = Array.from({ length: 20 }, (_, n) => client.actor(ticket, `t-${n}`))
  await Promise.all(tickets.map(handle => handle.start()))
  const batch = await client.batch('expire', ticket, {}, { send: { type: 'EXPIRE' } })
  await reached.opened
  await Promise.all(tickets.slice(0, 8).map(handle => handle.terminate('solved')))
  changed.open()
  assert.deepEqual(await batch.output(), { matched: 20, applied: 12, skipped: 8, failed: 0 })
})
