/** The keys by which a backup or a restore reserves a cluster, and lost copies of settings. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { TimeoutError } from '@nats-io/transport-node'
import { limits } from '#actors/limits/limits.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { NewCluster } from '#cluster/index.ts'
import { ClusterMetadata, openBucket } from '#cluster/members/buckets.ts'
import { OperatorSettings, PAUSE_KEY } from '#cluster/members/operator-settings.ts'
import { isBeingRestored, Reservation } from '#cluster/members/reservations.ts'
import { isUnanswered } from '#cluster/streams/check-streams.ts'
import { commitForm } from '#journal/index.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'

test('a reservation says why it could not be renewed, once it has expired', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  const names = namesOf()
  await openBucket(connection.nc, names.shardsBucket, 1)
  const clock = new SystemClock()
  let now = 1_000_000
  let renew = () => {}
  t.mock.method(clock, 'now', () => now)
  t.mock.method(clock, 'after', (_: number, callback: () => void) => {
    renew = callback
    return () => {}
  })
  const reservation = await Reservation.take('backup', new ClusterMetadata(connection, names), clock)
  const warningAfter = async (ms: number) => {
    now += ms
    renew()
    await reservation.abandon()
    return reservation.warning
  }
  await connection.jsm.streams.update(`KV_${names.shardsBucket}`, { max_msg_size: 1 })
  assert.equal(await warningAfter(5_000), undefined)
  assert.match(String(await warningAfter(25_000)), /backup could not renew.*exceeds maximum/)
})

test('a restore that stood still leaves the cluster to the one that took over, and a backup warns', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  const clock = new SystemClock()
  let now = 1_000_000
  const timers: (() => void)[] = []
  t.mock.method(clock, 'now', () => now)
  t.mock.method(clock, 'after', (_: number, callback: () => void) => {
    timers.push(callback)
    return () => {}
  })
  const create = () =>
    NewCluster.create({ connection, clock, limits, form: commitForm }, undefined, { shards: 1 }, () => {})
  const first = await create()
  now += 31_000
  const second = await create()
  const lost = /has lost its reservation/
  await assert.rejects(first.flush(), lost)
  await assert.rejects(first.complete(), lost)
  await second.complete()
  timers[0]?.()
  await assert.rejects(first.remove(), lost)
  assert.match(String(first.warning), lost)
  assert.equal(await isBeingRestored(second.metadata), false)
  assert.equal(
    (await connection.jsm.streams.info(namesOf().journalStream)).created,
    second.layout.journalCreated,
  )

  const backup = await Reservation.take('backup', second.metadata, clock)
  now += 31_000
  await backup.needMessages(true)
  assert.match(String(backup.warning), /stood still/)

  const ending = await Reservation.take('restore', second.metadata, clock)
  const stored = await second.metadata.get('restore')
  now += 31_000
  await Reservation.take('restore', second.metadata, clock)
  // Its release had read the note before it stood still.
  t.mock.method(second.metadata, 'get', async () => stored, { times: 1 })
  await assert.rejects(ending.release(), lost)
  assert.equal(await isBeingRestored(second.metadata), true)
})

test('a restore that completes just after another has read its note is not deleted', async t => {
  const { url } = await serverFor(t)
  const [one, other] = [await connectionFor(t, url), await connectionFor(t, url)]
  const deps = { clock: new SystemClock(), limits, form: commitForm }
  const create = (connection: typeof one) =>
    NewCluster.create({ ...deps, connection }, undefined, { shards: 1 }, () => {})
  const first = await create(one)
  const request = other.nc.request.bind(other.nc)
  let completed: Promise<void> | undefined
  t.mock.method(other.nc, 'request', async (...args: Parameters<typeof request>) => {
    const reply = await request(...args)
    if (`${args[0]} ${Buffer.from(args[1] ?? '')}`.includes('shards.restore')) completed ??= first.complete()
    await completed
    return reply
  })
  await assert.rejects(create(other), /another restore|already exists/)
  assert.ok(completed)
  assert.equal((await one.jsm.streams.info(namesOf().journalStream)).created, first.layout.journalCreated)
})

test('a restore that fails after it has completed leaves the cluster, which members may have joined', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  const deps = { connection, clock: new SystemClock(), limits, form: commitForm }
  const cluster = await NewCluster.create(deps, undefined, { shards: 1 }, () => {})
  await cluster.complete()
  // The restore does this if the reply to the last write of `complete` is lost.
  await assert.rejects(cluster.remove(), /has lost its reservation/)
  const log = await connection.jsm.streams.info(namesOf().journalStream)
  assert.equal(log.created, cluster.layout.journalCreated)
})

test('a restore does not take a cluster whose shards bucket is lost or empty for a killed restore', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  const names = namesOf()
  const deps = { connection, clock: new SystemClock(), limits, form: commitForm }
  const create = () => NewCluster.create(deps, undefined, { shards: 1 }, () => {})
  const existing = await create()
  await existing.complete()
  await connection.jsm.streams.delete(`KV_${names.shardsBucket}`)
  await assert.rejects(create(), /already exists/)
  await openBucket(connection.nc, names.shardsBucket, 1)
  await assert.rejects(create(), /already exists/)
  const log = await connection.jsm.streams.info(names.journalStream)
  assert.equal(log.created, existing.layout.journalCreated)
})

test('a member warns when it restores a setting from its directory', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  const names = namesOf()
  await openBucket(connection.nc, names.shardsBucket, 1)
  const warnings: string[] = []
  const localSettings = { settings: { [PAUSE_KEY]: { changedAt: 1 } }, saveSettings() {} }
  const onWarning = (message: string): void => void warnings.push(message)
  for (let starts = 0; starts < 2; starts++)
    await new OperatorSettings({ connection, names, localSettings, onWarning }).restore(1)
  assert.equal(warnings.length, 1)
  assert.match(warnings.join(), /pause.*may be outdated/)
})

test('a restore that stood still before its reservation writes nothing to a cluster that exists by then', async t => {
  const { url } = await serverFor(t)
  const [one, late] = [await connectionFor(t, url), await connectionFor(t, url)]
  const deps = { clock: new SystemClock(), limits, form: commitForm }
  const create = (connection: typeof one) =>
    NewCluster.create({ ...deps, connection }, undefined, { shards: 1 }, () => {})
  const writes = async () => (await one.jsm.streams.info(`KV_${namesOf().shardsBucket}`)).state.last_seq
  const request = late.nc.request.bind(late.nc)
  let before: number | undefined
  t.mock.method(late.nc, 'request', async (...args: Parameters<typeof request>) => {
    if (args[0].startsWith('$KV.') && before === undefined) {
      await (await create(one)).complete()
      before = await writes()
    }
    return request(...args)
  })
  await assert.rejects(create(late), /already exists/)
  assert.equal(await writes(), before)
})

test('a release that arrives late leaves the reservation of the next restore', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  await openBucket(connection.nc, namesOf().shardsBucket, 1)
  const metadata = new ClusterMetadata(connection, namesOf())
  const reservation = await Reservation.takeUnused(metadata, new SystemClock())
  assert.ok(reservation)
  const request = connection.nc.request.bind(connection.nc)
  t.mock.method(connection.nc, 'request', async (...args: Parameters<typeof request>) => {
    if (args[2]?.headers?.has('KV-Operation')) await metadata.update('restore', () => ({ id: 'next' }))
    return request(...args)
  })
  await assert.rejects(reservation.release(), /has lost its reservation/)
  assert.equal(await isBeingRestored(metadata), true)
})

test('a restore waits for a bucket that does not respond yet', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  await openBucket(connection.nc, namesOf().shardsBucket, 1)
  const request = connection.nc.request.bind(connection.nc)
  t.mock.method(connection.nc, 'request', () => request('nobody'), { times: 1 })
  const reservation = await Reservation.takeUnused(
    new ClusterMetadata(connection, namesOf()),
    new SystemClock(),
  )
  assert.ok(reservation)
  await reservation.release()
})

test('a restore gives up on a bucket that does not respond to five attempts', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  await openBucket(connection.nc, namesOf().shardsBucket, 1)
  const request = connection.nc.request.bind(connection.nc)
  t.mock.method(connection.nc, 'request', () => request('nobody'), { times: 5 })
  const clock = new SystemClock()
  const after = clock.after.bind(clock)
  t.mock.method(clock, 'after', (_: number, callback: () => void) => after(0, callback))
  await assert.rejects(
    new ClusterMetadata(connection, namesOf()).putFirst('restore', {}, clock),
    isUnanswered,
  )
})

/** Loads `@nats-io/jetstream` with a copy of `nats-core` of its own, as npm installs it beside a newer `nats-core`. */
function jetstreamWithOwnCore(): typeof import('@nats-io/jetstream') {
  const require = createRequire(import.meta.url)
  const loaded = Object.entries(require.cache).filter(([path]) => path.includes('@nats-io'))
  for (const [path] of loaded) delete require.cache[path]
  try {
    return require('@nats-io/jetstream')
  } finally {
    Object.assign(require.cache, Object.fromEntries(loaded))
  }
}

test('a restore also waits for its bucket if there are several copies of nats-core', async t => {
  const { nc } = await connectionFor(t, (await serverFor(t)).url)
  await openBucket(nc, namesOf().shardsBucket, 1)
  const request = nc.request.bind(nc)
  t.mock.method(nc, 'request', () => request('nobody'), { times: 1 })
  const connection = { nc, js: jetstreamWithOwnCore().jetstream(nc) }
  const metadata = new ClusterMetadata(connection as never, namesOf())
  assert.equal(await metadata.putFirst('restore', {}, new SystemClock()), true)
})

test('a restore whose first write got no reply does not take its own note for that of another', async t => {
  const connection = await connectionFor(t, (await serverFor(t)).url)
  await openBucket(connection.nc, namesOf().shardsBucket, 1)
  const request = connection.nc.request.bind(connection.nc)
  const loseReply = async (...args: Parameters<typeof request>) => {
    await request(...args)
    throw new TimeoutError()
  }
  t.mock.method(connection.nc, 'request', loseReply, { times: 1 })
  const metadata = new ClusterMetadata(connection, namesOf())
  const reservation = await Reservation.takeUnused(metadata, new SystemClock())
  assert.ok(reservation)
  assert.equal(await Reservation.takeUnused(metadata, new SystemClock()), undefined)
  await reservation.release()
})
