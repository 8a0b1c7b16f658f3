/** What work costs a member with the default number of shards, in messages to its server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { connectCluster } from '#cluster/connection/connection.ts'
import { prepareStreams } from '#cluster/index.ts'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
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

test('an idle member makes at most 14 requests for each heartbeat, and none for its shards', async t => {
  const server = await serverFor(t)
  const { path, remove } = temporaryDirectory()
  // The member looks for due checkpoints ten times as often as usual, so that the test need not wait for that.
  const limits = { checkpointCheckMs: 1_000 }
  const runtime = await startRuntime({ actors: [order], path, cluster: { servers: server.url }, limits })
  t.after(() => runtime.stop().finally(remove))
  // A shard without a commit needs no checkpoint, so it would cost nothing anyway.
  await Promise.all(Array.from({ length: 32 }, (_, from) => runtime.actor(order, `o-${from}`).start(from)))
  const observer = await connectionTo(t, server.url)
  const subjects: string[] = []
  for (const subject of ['$JS.API.>', '$KV.perdure_members.>'])
    observer.subscribe(subject, { callback: (_, message) => void subjects.push(message.subject) })
  const count = (part: string) => subjects.filter(subject => subject.includes(part)).length
  // Each round of the checkpoints ends with a look at the stream of events, and the first lists every shard.
  await until(() => count('STREAM.INFO.PERDURE_EVENTS') >= 4 || undefined)
  subjects.length = 0
  await until(() => count('$KV.') >= 4 || undefined)
  assert.ok(count('$JS.API.') <= 4 * 14, subjects.join('\n'))
  t.diagnostic(`${count('$JS.API.')} requests during 4 heartbeats`)
  assert.equal(count('STREAM.MSG.GET.PERDURE_IMAGES'), 0)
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
