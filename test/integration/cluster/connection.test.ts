/** Connections to the servers of a cluster: authentication, unfit servers, and reconnection. */
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { PerdureError, SetupError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { type ClusterConnection, clusterOptionsOf, connectCluster } from '#cluster/connection/connection.ts'
import type { ClusterOptions } from '#cluster/connection/connection-settings.ts'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Link } from '#test/support/faults/link.ts'
import { certificatesIn } from '#test/support/nats/certificates.ts'
import { nkeyUser, operatorUser, token, userAndPassword } from '#test/support/nats/credentials.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { until } from '#test/support/until.ts'

async function fileFor(t: TestContext, text: string): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'perdure-connection-'))
  t.after(() => rm(directory, { recursive: true, force: true, maxRetries: 20 }))
  const file = join(directory, 'secret')
  await writeFile(file, text)
  return file
}

async function isLetIn(t: TestContext, options: ClusterOptions): Promise<void> {
  const connection = await connectCluster(options, 'test')
  t.after(() => connection.close())
  assert.equal(connection.isConnected, true)
  assert.equal(connection.maxPayload, 1_048_576)
}

async function isRefused(options: ClusterOptions, code: string, message: RegExp): Promise<void> {
  await assert.rejects(connectCluster(options, 'test'), (error: unknown) => {
    assert.ok(error instanceof SetupError || error instanceof PerdureError, String(error))
    assert.equal(error.code, code)
    assert.match(error.message, message)
    assert.doesNotMatch(error.message, /secret/)
    return true
  })
}

test('user and password, by option, in the url, or from the environment', async t => {
  const { url: servers, port } = await serverFor(t, { config: userAndPassword('ann', 'secret') })
  await isLetIn(t, { servers, user: 'ann', password: 'secret' })
  await isLetIn(t, { servers: `nats://ann:secret@127.0.0.1:${port}` })
  await isLetIn(t, clusterOptionsOf({ NATS_URL: servers, NATS_USER: 'ann', NATS_PASSWORD: 'secret' })!)
  await isRefused(
    { servers, user: 'ann', password: 'wrong' },
    'ClusterRefused',
    new RegExp(`${port}.*Authorization`),
  )
  await isRefused({ servers: `nats://bob:secret@127.0.0.1:${port}` }, 'ClusterRefused', /Authorization/)
})

test('a wrong password is refused by servers that advertise each other', async t => {
  const cluster = await startNatsCluster({ advertises: true, config: userAndPassword('ann', 'secret') })
  t.after(() => cluster.stop())
  for (const servers of [cluster.urls, cluster.urls[0]!]) {
    await isRefused({ servers, user: 'ann', password: 'wrong' }, 'ClusterRefused', /Authorization/)
    await isLetIn(t, { servers, user: 'ann', password: 'secret' })
  }
})

test('slow requests outlast the time-out of the others', async t => {
  const { url: servers } = await serverFor(t)
  const connection = await connectCluster({ servers }, 'test', { ...limits, clusterAckMs: 20 })
  t.after(() => connection.close())
  const requests = connection.nc.subscribe('late')[Symbol.asyncIterator]()
  const slow = connection.slow.js.publish('late')
  await assert.rejects(connection.js.publish('late'), /timeout/)
  const { value: first } = await requests.next()
  first.respond(JSON.stringify({ stream: 'LATE', seq: 1 }))
  assert.equal((await slow).seq, 1)
})

test('a token', async t => {
  const { url: servers } = await serverFor(t, { config: token('secret') })
  await isLetIn(t, { servers, token: 'secret' })
  await isLetIn(t, { servers: servers.replace('//', '//secret@') })
  await isRefused({ servers }, 'ClusterRefused', /Authorization/)
})

test('an nkey seed, as a string or in a file', async t => {
  const user = nkeyUser()
  const { url: servers } = await serverFor(t, { config: user.config })
  const seed = new TextDecoder().decode(user.seed)
  await isLetIn(t, { servers, nkeySeed: seed })
  const file = await fileFor(t, `# ours\n${seed}\n`)
  await isLetIn(t, clusterOptionsOf({ NATS_URL: servers, NATS_NKEY: file })!)
  await isRefused(
    { servers, nkeySeed: '/nowhere/seed' },
    'ClusterRefused',
    /nkey seed: cannot read \/nowhere/,
  )
})

test('a credentials file', async t => {
  const user = operatorUser()
  const { url: servers } = await serverFor(t, { config: user.config })
  await isLetIn(t, { servers, credentialsFile: await fileFor(t, user.creds) })
  await isRefused({ servers, credentialsFile: '/nowhere/x.creds' }, 'ClusterRefused', /\/nowhere\/x\.creds/)
})

test('TLS with a client certificate', async t => {
  const directory = await mkdtemp(join(tmpdir(), 'perdure-tls-'))
  t.after(() => rm(directory, { recursive: true, force: true, maxRetries: 20 }))
  const { ca, server, client } = await certificatesIn(directory)
  const { url: servers } = await serverFor(t, { tls: { ...server, ca } })
  await isLetIn(t, { servers, tls: { caFile: ca, certFile: client.cert, keyFile: client.key } })
  const env = { NATS_URL: servers, NATS_CA: ca, NATS_CERT: client.cert, NATS_KEY: client.key }
  await isLetIn(t, clusterOptionsOf(env)!)
  await isRefused({ servers }, 'ClusterRefused', /certificate|tls/i)
  await assert.rejects(connectCluster({ servers, tls: { caFile: ca } }, 'test'), /certificate/i)
})

test('the error names the servers that do not answer', async () => {
  const [one, two] = [await freePort(), await freePort()]
  const servers = [`nats://127.0.0.1:${one}`, `ann:secret@127.0.0.1:${two}`]
  await isRefused({ servers }, 'Unavailable', new RegExp(`127.0.0.1:${one}, 127.0.0.1:${two}`))
  await isRefused({ servers: ' , ' }, 'InvalidDefinition', /servers: expected at least one/)
})

test('one reachable server of several is enough', async t => {
  const { url } = await serverFor(t)
  await isLetIn(t, { servers: `nats://127.0.0.1:${await freePort()},${url}` })
})

test('a server that lacks JetStream, has a small max_payload or is too old is refused', async t => {
  const small = await serverFor(t, { maxPayloadBytes: 100_000 })
  await isRefused({ servers: small.url }, 'ServerUnfit', /max_payload of at least 528384 bytes, found 100000/)
  const config = 'accounts { A { users: [ { user: "ann", password: "secret" } ] } }'
  const without = await serverFor(t, { config })
  await isRefused(
    { servers: without.url, user: 'ann', password: 'secret' },
    'ServerUnfit',
    /JetStream for this account/,
  )
  for (const version of ['2.11.9', '2.12.0'])
    await isRefused(
      { servers: await oldServer(t, version) },
      'ServerUnfit',
      new RegExp(`version 2.12.1 or newer, found ${version}`),
    )
})

/** A fake server that sends the INFO of an older version and answers pings. */
async function oldServer(t: TestContext, version: string): Promise<string> {
  const info = {
    server_id: 'S',
    version,
    proto: 1,
    headers: true,
    jetstream: true,
    max_payload: 1_048_576,
  }
  const server = createServer(socket => {
    socket.on('error', () => socket.destroy())
    socket.write(`INFO ${JSON.stringify(info)}\r\n`)
    socket.on('data', data => {
      if (data.includes('PING')) socket.write('PONG\r\n')
    })
  })
  const port = await freePort()
  await new Promise<void>(resolve => server.listen(port, '127.0.0.1', resolve))
  t.after(() => server.close())
  return `nats://127.0.0.1:${port}`
}

test('a connection reconnects whenever the server is back, and reports each change', async t => {
  const server = await serverFor(t)
  const link = await Link.to(server.port)
  t.after(() => link.close())
  const connection = await connectCluster({ servers: link.url }, 'test')
  t.after(() => connection.close())
  const news: string[] = []
  connection.onChange(state => void news.push(state))
  await link.cut()
  await until(() => news.includes('disconnected') || undefined)
  await connection.connected()
  await server.kill()
  await until(() => news.length === 3 || undefined)
  assert.equal(connection.isConnected, false)
  const back = connection.connected()
  await server.restart()
  await back
  await connection.close()
  assert.deepEqual(news, ['disconnected', 'connected', 'disconnected', 'connected', 'closed'])
  await assert.rejects(connection.connected(), /the connection 'test' to NATS is closed/)
})

test('a connection fails over to a server that was unreachable when it was opened', async t => {
  const [first, second] = [await serverFor(t), await serverFor(t)]
  const link = await Link.to(second.port)
  t.after(() => link.close())
  await link.refuse()
  // Each connection tries a random server first, so open several.
  const connections = await Promise.all(
    Array.from({ length: 6 }, () => connectCluster({ servers: [first.url, link.url] }, 'test')),
  )
  t.after(() => Promise.all(connections.map(one => one.close())))
  await link.heal()
  await first.kill()
  const isThere = (one: ClusterConnection) => one.isConnected && one.nc.getServer().endsWith(`:${link.port}`)
  await until(() => connections.every(isThere) || undefined)
})

test('goElsewhere() moves to another server, or reconnects to the only reachable server', async t => {
  const servers = await startNatsCluster({ servers: 3 })
  t.after(() => servers.stop())
  const connection = await connectCluster({ servers: servers.urls }, 'test')
  t.after(() => connection.close())
  for (let turn = 0; turn < 6; turn++) {
    const before = connection.nc.getServer()
    connection.switchServer()
    await until(() => (connection.isConnected && connection.nc.getServer() !== before) || undefined)
  }
  const { url } = await serverFor(t)
  const nobody = `nats://127.0.0.1:${await freePort()}`
  for (const given of [[url], [url, nobody]]) {
    const only = await connectCluster({ servers: given }, 'test')
    t.after(() => only.close())
    const news: string[] = []
    only.onChange(state => void news.push(state))
    only.switchServer()
    await until(() => news.length === 2 || undefined)
    assert.deepEqual(news, ['disconnected', 'connected'])
  }
})

test('closing a connection while the server is down rejects a pending connected()', async t => {
  const server = await serverFor(t)
  const connection = await connectCluster({ servers: server.url }, 'test')
  await server.kill()
  await until(() => !connection.isConnected || undefined)
  const back = connection.connected()
  await connection.close()
  await assert.rejects(back, { code: 'Unavailable' })
})
