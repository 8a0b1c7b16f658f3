/** Tests of the fault injection helpers: each fault has its stated effect on real servers, and can be undone. */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { connect } from '@nats-io/transport-node'
import { between } from '#test/support/faults/link.ts'
import { startPartitionableCluster } from '#test/support/faults/partitionable-cluster.ts'
import { freeze, kill, thaw } from '#test/support/faults/processes.ts'
import { skewClock, skewedFromStart } from '#test/support/faults/skewed-clock.ts'
import {
  connectionTo,
  jetstreamOf,
  managerOf,
  reconnected,
  serverFor,
  streamFor,
} from '#test/support/nats/nats-fixture.ts'
import { REQUEST_TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SKEWED = fileURLToPath(new URL('../../support/faults/skewed-program.ts', import.meta.url))

suite('a link', () => {
  test('forwards all traffic, and counts its bytes', async t => {
    const server = await serverFor(t)
    const link = await between(server.url)
    t.after(() => link.close())
    const nc = await connectionTo(t, link.url)
    nc.subscribe('echo', {
      callback(_, message) {
        message.respond(message.data)
      },
    })
    const before = { ...link.bytes }
    const payload = new Uint8Array(300_000).map((_, index) => index % 251)
    assert.deepEqual((await nc.request('echo', payload, { timeout: REQUEST_TIMEOUT_MS })).data, payload)
    assert.ok(link.bytes.toServer - before.toServer > 2 * payload.length)
    assert.ok(link.bytes.toClient - before.toClient > 2 * payload.length)
    assert.equal(link.connections, 1)
  })

  test('that is partitioned answers nothing and loses nothing', async t => {
    const server = await serverFor(t)
    const link = await between(server.url)
    t.after(() => link.close())
    const nc = await connectionTo(t, link.url)
    const direct = await connectionTo(t, server.url)
    const heard: string[] = []
    direct.subscribe('news', {
      callback(_, message) {
        heard.push(message.string())
      },
    })
    await direct.flush()
    await link.partition()
    nc.publish('news', 'kept back')
    const flushed = nc.flush()
    const first = await Promise.race([flushed.then(() => 'flushed'), delay(100).then(() => 'silence')])
    assert.equal(first, 'silence')
    assert.deepEqual(heard, [])
    await link.heal()
    await flushed
    await direct.flush()
    assert.deepEqual(heard, ['kept back'])
  })

  test('that is slow adds its delay in each direction', async t => {
    const server = await serverFor(t)
    const link = await between(server.url)
    t.after(() => link.close())
    const nc = await connectionTo(t, link.url)
    await link.slow(200)
    assert.ok((await nc.rtt()) >= 398)
    await link.slow(0)
    await until(async () => (await nc.rtt()) < 200 || undefined)
  })

  test('that is partitioned also holds back data that was already delayed', async t => {
    const server = await serverFor(t)
    const link = await between(server.url)
    t.after(() => link.close())
    const nc = await connectionTo(t, link.url)
    await link.slow(100)
    const before = link.bytes.toServer
    const flushed = nc.flush()
    await nc.rtt().catch(() => {})
    assert.ok(link.bytes.toServer > before)
    nc.publish('late')
    await delay(20)
    const parting = link.partition()
    const passed = link.bytes.toServer
    await parting
    await delay(150)
    assert.equal(link.bytes.toServer, passed)
    await link.heal()
    await nc.flush()
    await flushed
    assert.ok(link.bytes.toServer > passed)
  })

  test('that is cut closes its connections at once, and accepts new connections', async t => {
    const server = await serverFor(t)
    const link = await between(server.url)
    t.after(() => link.close())
    const nc = await connectionTo(t, link.url, { reconnectTimeWait: 10 })
    const again = reconnected(nc)
    await link.cut()
    await again
    await nc.flush()
    assert.equal(link.connections, 1)
  })

  test('forwards the close of a connection, but not during a partition', async t => {
    const server = await serverFor(t)
    const link = await between(server.url)
    t.after(() => link.close())
    const nc = await connect({ servers: link.url })
    const clients = async () => (await server.monitor('/connz'))?.num_connections
    assert.equal(await until(clients), 1)
    await link.partition()
    await nc.close()
    await delay(50)
    assert.equal(await until(clients), 1, 'the server has not heard')
    await link.heal()
    await until(async () => (await clients()) === 0 || undefined)
  })
})

suite('processes', () => {
  test('a frozen server does not answer, and resumes when thawed', async t => {
    const server = await serverFor(t)
    const nc = await connectionTo(t, server.url)
    await freeze(server)
    const answer = nc.flush().then(() => 'answered')
    assert.equal(await Promise.race([answer, delay(100).then(() => 'silence')]), 'silence')
    await thaw(server)
    assert.equal(await answer, 'answered')
  })

  test('a killed server refuses connections', async t => {
    const server = await serverFor(t)
    await kill(server)
    await server.kill()
    assert.ok(!server.runs)
    await assert.rejects(connect({ servers: server.url }))
  })

  test('clock skew shifts the wall clock by the given amount, but not durations', async t => {
    const env = { ...process.env, ...skewedFromStart(-5_000) }
    const child = fork(SKEWED, { env, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    t.after(() => child.kill())
    await once(child, 'message')
    const now = async () => {
      const answer = once(child, 'message')
      const askedAt = Date.now()
      child.send('now?')
      const [{ now, elapsed }] = (await answer) as [{ now: number; elapsed: number }]
      // The child read its clock between the question and the answer.
      const [aheadMs, aheadMsMax] = [now - Date.now(), now - askedAt]
      return { now, elapsed, isAheadBy: (ms: number) => aheadMs - 2 <= ms && ms <= aheadMsMax + 2 }
    }
    const began = performance.now()
    const first = await now()
    assert.ok(first.isAheadBy(-5_000))
    await skewClock(child, 60_000)
    const second = await now()
    assert.ok(second.isAheadBy(60_000))
    assert.ok(second.elapsed - first.elapsed <= performance.now() - began + 2)
    await skewClock(child, 0)
    const third = await now()
    assert.ok(third.now >= second.now, 'time does not run backwards: it goes on slowly')
  })
})

suite('a cluster whose routes fail', () => {
  test('continues without an isolated leader, which catches up after it rejoins', async t => {
    const parts = await startPartitionableCluster()
    t.after(() => parts.stop())
    const { cluster } = parts
    const nc = await connectionTo(t, cluster.urls)
    const jsm = await managerOf(nc)
    await streamFor(nc, { name: 'S', subjects: ['s'], num_replicas: 3 })
    await until(() => jetstreamOf(nc).publish('s', '1', { msgID: '1' }))
    const leader = await until(async () => {
      const leads = (await jsm.streams.info('S')).cluster?.leader
      const found = cluster.servers.findIndex((_, index) => `n${index + 1}` === leads)
      return found === -1 ? undefined : found
    })
    const [other] = cluster.servers.filter((_, index) => index !== leader)
    const outside = await connectionTo(t, other!.url)
    await parts.isolate(leader)
    const js = jetstreamOf(outside)
    const ack = await until(() => js.publish('s', '2', { msgID: '2', timeout: 1_000 }))
    assert.equal(ack.seq, 2)
    await parts.rejoin(leader)
    await cluster.ready()
    const alone = await connectionTo(t, cluster.servers[leader]!.url)
    const there = await until(() => managerOf(alone))
    const message = await until(() => there.streams.getMessage('S', { seq: 2 }))
    assert.equal(message?.string(), '2')
  })
})
