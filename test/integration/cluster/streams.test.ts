/** The streams and buckets of a cluster, on a real server. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { StreamConfig } from '@nats-io/jetstream'
import { headers } from '@nats-io/transport-node'
import { SetupError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { ClusterConnection } from '#cluster/connection/connection.ts'
import { type ClusterShape, prepareStreams } from '#cluster/streams/setup.ts'
import { waitForStreams } from '#runtime/api/nats/connect-cluster.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { connectionFor } from '#test/support/cluster-log.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

test('concurrent members create the streams once, and all get the same layout', async t => {
  const connections = await Promise.all(['a', 'b', 'c'].map(label => connectionFor(t, server.url, label)))
  const began = Date.now()
  const layouts = await Promise.all(connections.map(one => prepareStreams(one, 'both', { shards: 16 })))
  const [first] = layouts
  for (const { names: _, journalAgeMs, ...layout } of layouts) {
    const { names, journalAgeMs: __, ...expected } = first!
    assert.deepEqual(layout, expected)
    assert.ok(journalAgeMs >= 0 && journalAgeMs <= Date.now() - began + 2, String(journalAgeMs))
  }
  assert.equal(first?.shards, 16)
  assert.equal(first?.incarnation, 1)
  assert.deepEqual(first?.durability, { replicas: 1 })
  assert.deepEqual(first?.warnings, [])
  const again = await prepareStreams(connections[0]!, 'both')
  assert.deepEqual([again.shards, again.commandsCreated], [16, first?.commandsCreated])
})

for (const [name, creator] of [
  ['own', 'it'],
  ['other', 'another member'],
] as const)
  test(`a member waits for a stream that ${creator} has just created`, async t => {
    const connection = await connectionFor(t, server.url, name)
    if (name === 'other') await prepareStreams(connection, name, { shards: 2 })
    // A cluster of servers hides such a stream for only milliseconds, so requests are redirected to a missing one.
    // Two lookups come before the member's own attempt to create the stream, and one after.
    let lookups = 0
    const { nc } = connection
    const request = nc.request.bind(nc)
    t.mock.method(nc, 'request', (...[subject, ...rest]: Parameters<typeof request>) => {
      const isHidden = subject.endsWith(`.INFO.${name.toUpperCase()}_COMMANDS`) && ++lookups <= 3
      return request(isHidden ? `${subject}_MISSING` : subject, ...rest)
    })
    const { shards, names } = await waitForStreams(connection, name, {}, { clock: new SystemClock(), limits })
    assert.equal(shards, name === 'own' ? 16 : 2)
    assert.ok(lookups > 3)
    assert.equal((await connection.jsm.streams.info(names.commandsStream)).config.max_bytes, 1024 ** 3)
  })

test('a command is stored under its shard and deduplicated by id; a full stream refuses', async t => {
  const connection = await connectionFor(t, server.url)
  const { names } = await prepareStreams(connection, 'keeps', { shards: 4 })
  await connection.jsm.streams.update(names.commandsStream, { max_bytes: 2_000 })
  const publish = (id: string, body = '{}') => {
    const made = headers()
    made.set('Nats-Msg-Id', id)
    return connection.js.publish(names.command('order/o-1'), body, { headers: made })
  }
  await publish('order/o-1/a')
  assert.equal((await publish('order/o-1/a')).duplicate, true)
  const kept = await connection.jsm.streams.getMessage(names.commandsStream, { seq: 1 })
  assert.match(kept!.subject, /^keeps\.shard\.[0-3]\.order\.o-1$/)
  await assert.rejects(publish('order/o-1/b', 'x'.repeat(2_000)), /maximum bytes exceeded/)
})

const wrong: readonly [
  what: string,
  stream: 'COMMANDS' | 'JOURNAL' | 'EVENTS',
  config: object,
  field: string,
][] = [
  ['commands that are dropped', 'COMMANDS', { discard: 'old' }, 'discard'],
  ['commands that age', 'COMMANDS', { max_age: 3600e9 }, 'max_age'],
  ['a log that drops', 'JOURNAL', { max_bytes: 1_000_000 }, 'max_bytes'],
  ['a log without batches', 'JOURNAL', { allow_atomic: false }, 'allow_atomic'],
  ['a log without direct reads', 'JOURNAL', { allow_direct: false }, 'allow_direct'],
  ['events without a source', 'EVENTS', { sources: undefined, subjects: ['elsewhere.>'] }, 'sources'],
]

for (const [what, stream, config, field] of wrong) {
  test(`${what}: refused, and nothing is changed`, async t => {
    const connection = await connectionFor(t, server.url)
    const name = `wrong-${field.replace('_', '-')}-${stream.toLowerCase()}`
    const full = `${name.toUpperCase()}_${stream}`
    await prepareStreams(connection, name)
    const { config: made } = await connection.jsm.streams.info(full)
    await connection.jsm.streams.delete(full)
    const { metadata: _, ...rest } = made
    await connection.jsm.streams.add({ ...rest, ...config } as StreamConfig)
    const before = await connection.jsm.streams.info(full)
    await refused(connection, name, {}, { stream: full, field })
    assert.deepEqual((await connection.jsm.streams.info(full)).config, before.config)
  })
}

test('a different number of shards is refused', async t => {
  const connection = await connectionFor(t, server.url)
  await prepareStreams(connection, 'count', { shards: 8 })
  const error = await refused(
    connection,
    'count',
    { shards: 16 },
    { stream: 'COUNT_COMMANDS', field: 'subject_transform' },
  )
  assert.match(error.message, /partition\(16,1,2\).*found.*partition\(8,1,2\)/)
})

test('fewer replicas than requested cause a warning; more than there are servers are refused', async t => {
  const connection = await connectionFor(t, server.url)
  await assert.rejects(prepareStreams(connection, 'copies', { replicas: 3 }), (error: unknown) => {
    assert.ok(error instanceof SetupError && error.code === 'StreamMismatch')
    assert.match(error.message, /stream COPIES_COMMANDS: .*replicas/)
    return true
  })
  await prepareStreams(connection, 'copies', { replicas: 1 })
  const { warnings } = await prepareStreams(connection, 'copies', { replicas: 3 })
  assert.equal(warnings[1], 'stream COPIES_JOURNAL: expected 3 replicas, found 1')
})

test('with mustExist, a missing cluster is refused and not created', async t => {
  const connection = await connectionFor(t, server.url)
  await refused(connection, 'none', { mustExist: true }, { stream: 'NONE_COMMANDS', field: 'it' })
  await assert.rejects(connection.jsm.streams.info('NONE_COMMANDS'))
})

test('a recreated log is refused, or gets an incarnation above that of every journal', async t => {
  const connection = await connectionFor(t, server.url)
  await prepareStreams(connection, 'anew')
  await connection.jsm.streams.delete('ANEW_JOURNAL')
  await refused(connection, 'anew', {}, { stream: 'ANEW_JOURNAL', field: 'created' })
  assert.equal((await prepareStreams(connection, 'anew', { recreatedAbove: 4 })).incarnation, 5)
  assert.equal((await prepareStreams(connection, 'anew')).incarnation, 5)
})

test('after the bucket of shards is lost, the incarnation is recovered from the log', async t => {
  const connection = await connectionFor(t, server.url)
  const { names } = await prepareStreams(connection, 'lost')
  await connection.js.publish(names.commit(3, 1), 'x')
  for (const shape of [{}, { recreatedAbove: 0 }]) {
    await connection.jsm.streams.delete('KV_lost_shards')
    assert.equal((await prepareStreams(connection, 'lost', shape)).incarnation, 3)
  }
})

test('an invalid shard count or cluster name is refused before anything is created', async t => {
  const connection = await connectionFor(t, server.url)
  await assert.rejects(
    prepareStreams(connection, 'shape', { shards: 0 }),
    /shards: expected a positive integer/,
  )
  await assert.rejects(prepareStreams(connection, 'shape', { shards: 2_000 }), /at most 1024, found 2000/)
  await assert.rejects(prepareStreams(connection, 'Shape', {}), /cluster name: expected .* found 'Shape'/)
  await assert.rejects(connection.jsm.streams.info('SHAPE_COMMANDS'))
})

test('a stream is created although the server fails to make its directory at first', async t => {
  // The server removes this file when it cleans up after the failure.
  const directory = join(server.storeDir, 'jetstream/$G/streams')
  mkdirSync(directory, { recursive: true })
  writeFileSync(join(directory, 'RETRIED_COMMANDS'), '')
  const connection = await connectionFor(t, server.url, 'a')
  await prepareStreams(connection, 'retried', { shards: 1 })
  assert.match(await server.logs(), /Stream create failed for '\$G > RETRIED_COMMANDS'/)
  assert.equal((await connection.jsm.streams.info('RETRIED_COMMANDS')).state.messages, 0)
})

async function refused(
  connection: ClusterConnection,
  name: string,
  shape: ClusterShape,
  where: { readonly stream: string; readonly field: string },
): Promise<SetupError> {
  const error = await prepareStreams(connection, name, shape).then(
    () => assert.fail('it was taken'),
    (thrown: unknown) => thrown,
  )
  assert.ok(error instanceof SetupError, String(error))
  assert.equal(error.code, 'StreamMismatch')
  assert.deepEqual([error.details.stream, error.details.field], [where.stream, where.field])
  return error
}
