/** What work costs a member with the default number of shards, in messages to its server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { connectCluster } from '#cluster/connection/connection.ts'
import { prepareStreams } from '#cluster/index.ts'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { NEVER_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const IN_FLIGHT = 128
const WORKFLOWS = 8 * IN_FLIGHT

const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { add: activity(async ({ input }: { input: number }) => input + 1) },
  *run({ add }, from: number) {
    let total = from
    for (let step = 0; step < 4; step++) total = yield* add(total)
    return total
  },
})

test('a workflow of four steps takes at most 3.2 messages, with 128 in flight', async t => {
  const server = await serverFor(t)
  const { path, remove } = temporaryDirectory()
  // A busy machine must not cause repetitions or takeovers.
  const limits = { leaseMs: 60_000, clusterAnswerMs: NEVER_MS, changesWaitMs: NEVER_MS }
  const runtime = await startRuntime({ actors: [order], path, cluster: { servers: server.url }, limits })
  t.after(() => runtime.stop().finally(remove))
  const received = async () => Number((await until(() => server.monitor('/varz'))).in_msgs)
  const before = await received()
  let next = 0
  const runSome = async () => {
    for (let from = next++; from < WORKFLOWS; from = next++) {
      const actor = runtime.actor(order, `o-${from}`)
      await actor.start(from)
      assert.equal(await actor.output(), from + 4)
    }
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, runSome))
  const each = ((await received()) - before) / WORKFLOWS
  assert.ok(each <= 3.2, `${each} messages for a workflow`)
})

test('a member that asks for no number of shards takes that of one which creates the cluster at the same time', async t => {
  const server = await serverFor(t)
  const limits = limitsWith(testLimits)
  const connection = await connectCluster({ servers: server.url }, 'test', limits)
  t.after(() => connection.close())
  const layouts = await Promise.all(
    [{ defaultShards: 64 }, {}].map(shape => prepareStreams(connection, undefined, shape, limits)),
  )
  assert.equal(layouts[0]!.shards, layouts[1]!.shards)
})
