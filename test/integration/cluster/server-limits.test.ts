/** Members on servers with non-default limits: they respect the limits, or report at startup which limit is too low. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect as connectTo } from '@nats-io/transport-node'
import type { Limits } from '#actors/limits/limits.ts'
import { prepareStreams } from '#cluster/streams/setup.ts'
import type { ClusterSettings } from '#runtime/hosts/member/compose-cluster.ts'
import type { Runtime } from '#runtime/index.ts'
import type { ServerOptions } from '#runtime/tools/testing/nats-server/start-server.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { counter } from '#test/support/faulty-actors.ts'
import { startRuntime } from '#test/support/members.ts'
import { managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { talker } from '#test/support/talker.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const MIB = 1024 ** 2

/** Server options for a separate account with these limits, whose user is `a`. */
const account = (limits: string): ServerOptions => ({
  config: `accounts { A { jetstream: { ${limits} }, users: [{ user: a, password: a }] } }`,
})

async function memberOn(
  t: TestContext,
  options: ServerOptions,
  settings: Partial<ClusterSettings> = {},
  limits: Partial<Limits> = {},
): Promise<{ runtime: Runtime; url: string }> {
  const server = await serverFor(t, options)
  const url = options.config === undefined ? server.url : server.url.replace('//', '//a:a@')
  const path = await mkdtemp(join(tmpdir(), 'perdure-limits-'))
  t.after(() => rm(path, { recursive: true, force: true, maxRetries: 20 }))
  const runtime = await startRuntime({
    actors: [counter, talker],
    path,
    control: false,
    limits: { ...memberLimits, ...limits },
    cluster: { servers: url, ...settings },
    logger: { warn() {}, error() {} },
  })
  t.after(() => runtime.stop())
  return { runtime, url }
}

/** Sends commands to actors of many shards, and asserts that each is applied once. */
async function assertWorks(runtime: Runtime, actors = 20): Promise<void> {
  const keys = Array.from({ length: actors }, (_, n) => `c-${n}`)
  const asked = keys.map(key => runtime.actor(counter, key).ask({ type: 'ADD' }))
  assert.deepEqual(
    new Set((await Promise.all(asked)).map(({ snapshot }) => snapshot.context.n)),
    new Set([1]),
  )
}

async function streamsAt(t: TestContext, servers: string): Promise<Record<string, number>> {
  const nc = await connectTo({ servers, user: 'a', pass: 'a' })
  t.after(() => nc.close())
  const sizes: Record<string, number> = {}
  for await (const { config } of (await managerOf(nc)).streams.list()) sizes[config.name] = config.max_bytes
  return sizes
}

test('a small max_request_batch: commands and events are read in several requests', async t => {
  const { runtime } = await memberOn(t, { jetstream: 'limits { max_request_batch: 3 }' }, { shards: 2 })
  const heard: unknown[] = []
  const t0 = runtime.actor(talker, 't-0')
  await t0.ask({ type: 'TEXT', text: '' })
  const following = t0.on('SAID', event => void heard.push(event))
  await assertWorks(runtime, 40)
  while (heard.length === 0) await t0.ask({ type: 'EMIT', times: 10, bytes: 1 })
  following.unsubscribe()
})

test('small atomic batches: commits wait for the next batch, and a step may publish more events than fit one', async t => {
  const { runtime } = await memberOn(t, { jetstream: 'limits { batch { max_msgs: 120 } }' }, { shards: 2 })
  const talkers = Array.from({ length: 12 }, (_, n) => runtime.actor(talker, `t-${n}`))
  await Promise.all(talkers.map(one => one.ask({ type: 'EMIT', times: 30, bytes: 10 })))
  let heard = 0
  const following = talkers[0]!.on('SAID', () => void heard++)
  await talkers[0]!.ask({ type: 'EMIT', times: 500, bytes: 1 })
  await until(() => heard === 500 || undefined)
  following.unsubscribe()
  await assertWorks(runtime)
})

test('small atomic batches: a step that sends too many bytes fails alone', async t => {
  const { runtime } = await memberOn(t, { jetstream: 'limits { batch { max_msgs: 120 } }' }, { shards: 1 })
  // A commit on this server holds about 10 MB.
  await assert.rejects(runtime.actor(talker, 'loud').ask({ type: 'EMIT', times: 30, bytes: 400_000 }), {
    code: 'StepFailed',
    message: /bytes/,
  })
  await assertWorks(runtime)
})

test('an atomic batch limit too small for a commit is refused at startup', async t => {
  await assert.rejects(memberOn(t, { jetstream: 'limits { batch { max_msgs: 10 } }' }), {
    code: 'ServerUnfit',
    message: /atomic batches of at least \d+ messages \(max_msgs .*found 10/,
  })
})

test('an account of 1 GiB that requires max_bytes on each stream', async t => {
  const { runtime, url } = await memberOn(t, account(`max_file: ${1024 * MIB}, max_bytes_required: true`), {
    shards: 2,
  })
  await assertWorks(runtime)
  const sizes = Object.values(await streamsAt(t, url))
  assert.equal(sizes.length, 6)
  assert.ok(
    sizes.every(size => size >= MIB),
    String(sizes),
  )
  assert.ok(sizes.reduce((sum, size) => sum + size) < 0.75 * 1024 * MIB, String(sizes))
})

test('an account with a limit for each stream', async t => {
  const limits = account('max_file: 1GB, max_bytes_required: true, disk_max_stream_bytes: 32MB')
  await assertWorks((await memberOn(t, limits, { shards: 2 })).runtime)
})

test('checkpoints make space in a bounded log, long before they are due by entries', async t => {
  const bounded = account('max_file: 1GB, max_bytes_required: true')
  const { runtime, url } = await memberOn(
    t,
    bounded,
    { shards: 2 },
    { checkpointCheckMs: 100, journalFullRetryMs: 50 },
  )
  const nc = await connectTo({ servers: url, user: 'a', pass: 'a' })
  t.after(() => nc.close())
  await (await managerOf(nc)).streams.update('PERDURE_JOURNAL', { max_bytes: MIB })
  for (let n = 0; n < 60; n++) {
    const incompressible = createHash('shake128', { outputLength: 50_000 }).update(`${n}`).digest()
    const event = { type: 'ADD' as const, incompressible }
    await until(() => runtime.actor(counter, `c-${n % 3}`).send(event, { id: `${n}` }))
  }
  assert.equal((await runtime.actor(counter, 'c-2').ask({ type: 'ADD' })).snapshot.context.n, 21)
})

test('an account with too little storage is refused at startup', async t => {
  await assert.rejects(memberOn(t, account('max_file: 1000000')), {
    code: 'ServerUnfit',
    message: /max_storage.*at least 16777216 bytes, found 1000000/,
  })
})

test('a server with a file store limit of 1 GiB', async t => {
  const { runtime } = await memberOn(t, { jetstream: 'max_file_store: 1GB' }, { shards: 2 })
  await assertWorks(runtime)
})

test('commands and events leave space for the other streams, whatever the file store holds', async t => {
  // Without that space, the commands would take all of 1 GiB, and the events all that the commands leave of 1.5 GiB.
  for (const storeMib of [1_024, 1_536]) {
    const { url } = await serverFor(t, { jetstream: `max_file_store: ${storeMib * MIB}` })
    const connection = await connectionFor(t, url)
    await prepareStreams(connection, undefined, { shards: 2 })
    let reserved = 0
    for await (const { config } of connection.jsm.streams.list()) reserved += Math.max(0, config.max_bytes)
    assert.ok(reserved < storeMib * MIB, `${reserved} bytes are reserved`)
  }
})

test('max_consumers of 50: the default number of shards fits, and 64 shards are refused', async t => {
  const { runtime, url } = await memberOn(t, account('max_consumers: 50'))
  await assertWorks(runtime)
  await assert.rejects(
    startRuntime({ actors: [counter], path: tmpdir(), cluster: { servers: url, name: 'many', shards: 64 } }),
    { code: 'ServerUnfit', message: /max_consumers.*found 50: .*at most 12 shards/ },
  )
})
