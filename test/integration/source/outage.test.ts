/** A source whose real servers are behind links that fail. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { sourceAddress } from '#actors/model/source.ts'
import { shardOf } from '#cluster/index.ts'
import { SourceCursor } from '#cluster/source/source-stream.ts'
import { type StreamSourceOptions, streamSource } from '#runtime/addons/source/index.ts'
import { SourceReader } from '#runtime/addons/source/reader.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { defineWorkflow, type Runtime, type RuntimeOptions } from '#runtime/index.ts'
import { between } from '#test/support/faults/link.ts'
import { startPartitionableCluster } from '#test/support/faults/partitionable-cluster.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { owningAll, startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { ended, until, untilCostly } from '#test/support/until.ts'

const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'PAID' } },
  *run({ receive }, payBy: Date) {
    return (yield* receive('PAID', { until: payBy })) ? 'shipped' : 'canceled'
  },
})

const payments: StreamSourceOptions = {
  name: 'orders',
  stream: 'ORDERS',
  route: (message, to) => to.actor(order, message.string()).send({ type: 'PAID' }),
}

async function fixture(t: TestContext) {
  const directory = temporaryDirectory()
  const runtimes: Runtime[] = []
  t.after(async () => {
    await Promise.all(runtimes.map(runtime => runtime.stop()))
    await link.close()
    directory.remove()
  })
  const { url: servers } = await serverFor(t)
  const link = await between(servers)
  const { publish } = await rawStream(t, servers)
  const start = async (source: Partial<StreamSourceOptions>, options: Partial<RuntimeOptions> = {}) => {
    const runtime = await startRuntime({
      actors: [order],
      path: join(directory.path, String(runtimes.length)),
      logger: { warn() {}, error() {} },
      metrics: true,
      sources: [streamSource({ ...payments, ...source })],
      ...options,
    })
    runtimes.push(runtime)
    return runtime
  }
  /** Of three orders whose deadline has passed, the first is paid in time, the second late, and the third never. */
  const placeOrders = async (runtime: Runtime, keys = ['a', 'b', 'c']) => {
    await publish([keys[0]!])
    const payBy = Date.now() + 1
    await until(() => Date.now() > payBy + 1 || undefined)
    await publish([keys[1]!])
    for (const key of keys) await runtime.actor(order, key).start(new Date(payBy))
    return () => Promise.all(keys.map(key => runtime.actor(order, key).output()))
  }
  return { servers, link, start, placeOrders }
}

function untilCatchingUp(runtime: Runtime, shards: number) {
  const line = `\nperdure_shards_catching_up ${shards}\n`
  return untilCostly(async () => (await runtime.metrics()).includes(line) || undefined)
}

test("onOutage takes only 'wait'", () => {
  assert.throws(() => streamSource({ ...payments, onOutage: true as never }), /onOutage.*'wait'/)
})

test('a payment that is stored in time beats its deadline, whether the link is closed or silent', async t => {
  const { link, start, placeOrders } = await fixture(t)
  const runtime = await start({ servers: link.url })
  for (const fault of ['refuse', 'partition'] as const) {
    await untilCatchingUp(runtime, 0)
    await link[fault]()
    await untilCatchingUp(runtime, 1)
    const outputs = await placeOrders(runtime, [`${fault}-1`, `${fault}-2`, `${fault}-3`])
    await link.heal()
    assert.deepEqual(await outputs(), ['shipped', 'canceled', 'canceled'])
  }
})

test('a payment from the last moment of an outage beats its deadline, however late it is delivered', async t => {
  const { link, start, placeOrders } = await fixture(t)
  const runtime = await start({ servers: link.url })
  await untilCatchingUp(runtime, 0)
  await link.partition()
  await untilCatchingUp(runtime, 1)
  const outputs = await placeOrders(runtime)
  const deliveries = t.mock.method(SourceCursor.prototype, 'next', async () => []).mock
  await link.heal()
  await until(() => deliveries.callCount() > 1 || undefined)
  const reports = t.mock.method(SourceReader.prototype, 'stateSince').mock
  await until(() => reports.callCount() > 1 || undefined)
  deliveries.restore()
  assert.deepEqual(await outputs(), ['shipped', 'canceled', 'canceled'])
})

test('deadlines fire during an outage after catchUpMsMax', async t => {
  const { link, start, placeOrders } = await fixture(t)
  const runtime = await start({ servers: link.url }, { limits: { catchUpMsMax: 300 } })
  await untilCatchingUp(runtime, 0)
  await link.refuse()
  await sourceIs(runtime, { state: 'failing' })
  await untilCatchingUp(runtime, 0)
  const outputs = await placeOrders(runtime)
  assert.deepEqual(await outputs(), ['canceled', 'canceled', 'canceled'])
})

for (const victim of ['source', "source's member"])
  test(`the timers of another member wait while the ${victim} is cut off`, async t => {
    const { servers, link, start, placeOrders } = await fixture(t)
    const source = victim === 'source' ? { servers: link.url } : {}
    // A takeover would end the outage.
    const limits = { memberAwayMsMax: '1m', leaveMsMax: 500 } as const
    const startMember = (member: string, url: string) =>
      start(source, { limits, cluster: { servers: url, shards: 2, member } }) as Promise<ClusterMember>
    const reader = await startMember('m-1', victim === 'source' ? servers : link.url)
    const other = await startMember('m-7', servers)
    await owningAll(reader, other)
    const home = shardOf(sourceAddress(payments.name), 2)
    assert.deepEqual(reader.owned, [home])
    const keys = [...'abcdefghijkl'].filter(key => shardOf(`order/${key}`, 2) !== home).slice(0, 3)
    await untilCatchingUp(other, 0)
    await link.partition()
    await untilCatchingUp(other, 1)
    const outputs = await placeOrders(other, keys)
    await link.heal()
    assert.deepEqual(await outputs(), ['shipped', 'canceled', 'canceled'])
  })

test('idle members ask about their source once a second, and at once when their timers begin to wait', async t => {
  const { servers, start } = await fixture(t)
  const startMember = (member: string) =>
    start({}, { cluster: { servers, shards: 2, member } }) as Promise<ClusterMember>
  const members = [await startMember('m-1'), await startMember('m-7')]
  await owningAll(...members)
  for (const member of members) await untilCatchingUp(member, 0)
  const questions = t.mock.method(SourceReader.prototype, 'stateSince').mock
  const isIdle = (call: { arguments: [number] }) => call.arguments[0] === 0
  const began = performance.now()
  await until(() => questions.calls.filter(isIdle).length >= 10 || undefined)
  // A member's first question may come just before a tick, so its five questions span at least three seconds.
  assert.ok(performance.now() - began > 2_500, 'a member has asked five times')

  // From now on, the reader never answers an idle member.
  questions.resetCalls()
  questions.mockImplementation(async since => (since === 0 ? new Promise(() => {}) : 'read'))
  await until(() => questions.calls.filter(isIdle).length >= 2 || undefined)
  const { catchUp } = members[0]!.shard(members[0]!.owned[0]!)!.running!.host
  const reports = t.mock.method(catchUp, 'report').mock
  catchUp.resumed()
  assert.equal(await until(() => reports.calls[0]?.arguments[1]), 'read')
})

test('a source leaves a server that is cut off from the others', async t => {
  const { start } = await fixture(t)
  const partitionable = await startPartitionableCluster({ servers: 3 })
  t.after(() => partitionable.stop())
  const [first, second] = partitionable.cluster.urls
  const toSecond = await between(second!)
  t.after(() => toSecond.close())
  const { publish } = await rawStream(t, second!, { num_replicas: 3 })
  await toSecond.refuse()
  const runtime = await start({ servers: [first!, toSecond.url] }, { limits: { clusterConnectMs: 2_000 } })
  const handle = runtime.actor(order, 'a')
  await handle.start(new Date(Date.now() + 3_600_000))
  await untilCatchingUp(runtime, 0)
  await toSecond.heal()
  await partitionable.isolate(0)
  await until(() => publish(['a']))
  assert.equal(await ended(handle.output()), 'shipped')
})
