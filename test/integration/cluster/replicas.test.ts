/** How many copies a cluster keeps if nobody has set `replicas`. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { JetStreamManager } from '@nats-io/jetstream'
import { setUpStreams } from '#apps/orders/service/nats/stream-setup.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { prepareStreams } from '#cluster/streams/setup.ts'
import type { RuntimeOptions } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { strict } from '#test/support/http-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { until, untilCostly } from '#test/support/until.ts'

async function serversFor(t: TestContext, count: number) {
  const servers = await startNatsCluster({ servers: count })
  t.after(() => servers.stop())
  return { url: servers.urls[0]!, connection: await connectionFor(t, servers.urls[0]!) }
}

/** The different numbers of replicas among a cluster's streams and buckets. */
async function replicasOf(jsm: JetStreamManager, cluster: string): Promise<number[]> {
  const replicas = new Set<number>()
  for await (const { config } of jsm.streams.list())
    if (config.name.toLowerCase().includes(cluster)) replicas.add(config.num_replicas)
  return [...replicas]
}

test('on three servers, new and restored clusters keep three copies, and one copy is an error', async t => {
  const { url, connection } = await serversFor(t, 3)
  const { jsm } = connection.slow
  const directory = temporaryDirectory()
  t.after(directory.remove)
  const errors: { repair?: string }[] = []
  const start = (name: string, settings: Partial<RuntimeOptions['cluster']> = {}) =>
    startRuntime({
      actors: [strict],
      path: join(directory.path, name),
      logger: { warn() {}, error: fields => void ('repair' in fields && errors.push(fields as object)) },
      cluster: { servers: url, name, shards: 1, ...settings },
    })
  const backup = join(directory.path, 'backup')
  {
    await using member = await start('fresh')
    await member.actor(strict, 's').ask({ type: 'ADD', n: 1 })
    await member.backup(backup)
  }
  assert.deepEqual([await replicasOf(jsm, 'fresh'), errors.length], [[3], 0])
  const restored = await perdure(undefined, 'restore', backup, '--nats', url, '--cluster-name', 'restored')
  assert.equal(restored.code, 0, restored.stderr)
  assert.deepEqual(await replicasOf(jsm, 'restored'), [3])
  await setUpStreams(connection.nc, readSettings({}), ['orders.decisions'])
  assert.deepEqual(await replicasOf(jsm, 'orders'), [3])

  await (await start('single', { replicas: 1 })).stop()
  await using _ = await start('single')
  assert.deepEqual(await replicasOf(jsm, 'single'), [1])
  const repair = errors[1]!.repair!
  const doctor = () => perdure(undefined, 'doctor', '--nats', url, '--cluster-name', 'single')
  const { code, stdout } = await doctor()
  assert.match(stdout, /bad +copies of the log/)
  assert.deepEqual([code, stdout.replace(/\s+/g, ' ').includes(repair)], [1, true])
  for (const stream of /in (.*?);/.exec(repair)![1]!.split(' '))
    await until(() => jsm.streams.update(stream, { num_replicas: 3 }))
  assert.deepEqual(await replicasOf(jsm, 'single'), [3])
  await untilCostly(async () => /good +copies of the log/.test((await doctor()).stdout) || undefined)
})

test("on two servers, the error names 'replicas'", async t => {
  const { connection } = await serversFor(t, 2)
  await assert.rejects(prepareStreams(connection, undefined), {
    message: /For 3 replicas.*--replicas \(cluster\.replicas\)/,
  })
  const layout = await until(() => prepareStreams(connection, undefined, { replicas: 2 }))
  assert.equal(layout.durability.replicas, 2)
  // A command stream that was lost gets the number of the log, and not the default.
  await connection.slow.jsm.streams.delete(layout.names.commandsStream)
  assert.equal((await until(() => prepareStreams(connection, undefined))).durability.replicas, 2)
})
