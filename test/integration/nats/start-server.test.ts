/**
 * NATS servers for tests: they are ready when started, use free ports and exit with their parent process. Also covers
 * clusters, TLS and every kind of credentials.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import {
  connect,
  credsAuthenticator,
  type NodeConnectionOptions,
  nkeyAuthenticator,
} from '@nats-io/transport-node'
import * as testing from '#runtime/tools/testing/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { certificatesIn } from '#test/support/nats/certificates.ts'
import { accounts, nkeyUser, operatorUser, token, userAndPassword } from '#test/support/nats/credentials.ts'
import {
  connectionTo,
  jetstreamOf,
  managerOf,
  reconnected,
  serverFor,
  streamFor,
} from '#test/support/nats/nats-fixture.ts'
import { startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { until } from '#test/support/until.ts'

const OWNER = fileURLToPath(new URL('../../support/nats/server-owner.ts', import.meta.url))

suite('one server', () => {
  test('is ready once started, keeps its streams across a kill, and leaves no files', async () => {
    const server = await startNatsServer()
    const nc = await connect({ servers: server.url, reconnectTimeWait: 20, maxReconnectAttempts: -1 })
    const jsm = await managerOf(nc)
    await jsm.streams.add({ name: 'S', subjects: ['s'] })
    await jetstreamOf(nc).publish('s', 'kept')
    const { pid } = server
    const again = reconnected(nc)
    await server.kill()
    await server.restart()
    await again
    assert.notEqual(server.pid, pid)
    assert.equal((await jsm.streams.getMessage('S', { seq: 1 }))?.string(), 'kept')
    await nc.close()
    const { storeDir } = server
    assert.ok(existsSync(storeDir))
    await server.stop()
    assert.ok(!existsSync(dirname(storeDir)))
  })

  test('of `perdure/testing` stops at the end of its `await using` block', async () => {
    let url: string
    {
      await using server = await testing.startNatsServer({ cores: 1 })
      url = server.url
      const nc = await connect({ servers: url })
      await nc.close()
    }
    await assert.rejects(connect({ servers: url, reconnect: false }), { name: 'ConnectionError' })
  })

  test('keeps a store directory that it was given, and applies options', async t => {
    const storeDir = await mkdtemp(join(tmpdir(), 'perdure-store-'))
    t.after(() => rm(storeDir, { recursive: true, maxRetries: 20 }))
    const options = { storeDir, maxPayloadBytes: 2_000, domain: 'hub', syncAlways: true }
    const server = await startNatsServer(options)
    const nc = await connect({ servers: server.url })
    assert.equal(nc.info?.max_payload, 2_000)
    await nc.close()
    const { config } = (await until(() => server.monitor('/jsz'))) as {
      config: { sync_always?: boolean; domain?: string }
    }
    assert.equal(config.sync_always, true)
    assert.equal(config.domain, 'hub')
    await server.stop()
    assert.ok(existsSync(storeDir))
  })

  test('reports why it fails to start', async () => {
    await assert.rejects(
      startNatsServer({ config: 'no such setting: 1' }),
      /exited before it was ready: .*Parse error/,
    )
  })

  test('exits when its parent process is killed', async () => {
    const owner = spawn(process.execPath, [OWNER], { stdio: ['ignore', 'pipe', 'inherit'] })
    const [printed] = (await once(owner.stdout, 'data')) as [Buffer]
    const { pid, storeDir } = JSON.parse(printed.toString()) as { pid: number; storeDir: string }
    assert.ok(isAlive(pid))
    owner.kill('SIGKILL')
    await once(owner, 'exit')
    await until(() => (!isAlive(pid) && !existsSync(dirname(storeDir))) || undefined)
  })
})

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

suite('three servers', () => {
  test('have a leader when ready, replicate at once, and survive the loss of the leader', async () => {
    const cluster = await startNatsCluster()
    const nc = await connect({ servers: cluster.urls })
    const jsm = await managerOf(nc)
    await streamFor(nc, { name: 'S', subjects: ['s'], num_replicas: 3 })
    assert.equal((await jsm.streams.info('S')).cluster?.replicas?.length, 2)
    const js = jetstreamOf(nc)
    await until(() => js.publish('s', '1', { msgID: '1' }))
    const leader = await until(() => cluster.leader())
    assert.ok(leader)
    await leader.kill()
    assert.notEqual(await until(() => cluster.leader()), leader)
    assert.equal((await until(() => js.publish('s', '2', { msgID: '2', timeout: 2_000 }))).seq, 2)
    await leader.restart()
    await cluster.ready()
    await nc.close()
    await cluster.stop()
  })
})

suite('authentication', () => {
  const { seed, config: nkeyConfig } = nkeyUser()
  const operator = operatorUser()
  const enter: Readonly<Record<string, [config: string, options: NodeConnectionOptions]>> = {
    'a user with a password': [userAndPassword('ann', 'secret'), { user: 'ann', pass: 'secret' }],
    'a token': [token('let-me-in'), { token: 'let-me-in' }],
    'an nkey': [nkeyConfig, { authenticator: nkeyAuthenticator(seed) }],
    'a user of an account': [accounts({ A: ['ann'], B: ['bob'] }), { user: 'bob', pass: 'bob' }],
    'a credentials file': [
      operator.config,
      { authenticator: credsAuthenticator(new TextEncoder().encode(operator.creds)) },
    ],
  }
  for (const [who, [config, options]] of Object.entries(enter))
    test(who, async t => {
      const server = await serverFor(t, { config })
      await assert.rejects(connect({ servers: server.url }), { name: 'AuthorizationError' })
      const nc = await connectionTo(t, server.url, options)
      await (await managerOf(nc)).streams.add({ name: 'S', subjects: ['s'] })
      assert.equal((await jetstreamOf(nc).publish('s')).seq, 1)
    })

  test('accounts do not see each other', async t => {
    const server = await serverFor(t, { config: accounts({ A: ['ann'], B: ['bob'] }) })
    const ann = await managerOf(await connectionTo(t, server.url, { user: 'ann', pass: 'ann' }))
    const bob = await managerOf(await connectionTo(t, server.url, { user: 'bob', pass: 'bob' }))
    await ann.streams.add({ name: 'S', subjects: ['s'] })
    await assert.rejects(bob.streams.info('S'), { name: 'StreamNotFoundError', code: 10059 })
  })

  test('TLS admits only a client with a certificate from the CA', async t => {
    const directory = await mkdtemp(join(tmpdir(), 'perdure-tls-'))
    t.after(() => rm(directory, { recursive: true, maxRetries: 20 }))
    const { ca, server: own, client } = await certificatesIn(directory)
    const server = await serverFor(t, { tls: { ...own, ca } })
    const trust = { ca: await readFile(ca, 'utf8') }
    await assert.rejects(connect({ servers: server.url }), 'the authority is unknown here')
    await assert.rejects(
      connect({ servers: server.url, tls: trust, reconnect: false }),
      'no certificate of its own',
    )
    const [cert, key] = [await readFile(client.cert, 'utf8'), await readFile(client.key, 'utf8')]
    const nc = await connectionTo(t, server.url, { tls: { ...trust, cert, key } })
    await nc.flush()
    assert.equal(nc.info?.tls_required, true)
  })
})
