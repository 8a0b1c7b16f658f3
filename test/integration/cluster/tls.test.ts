/** Connections with TLS: when it is required, which certificates are accepted, and how a refused one is reported. */
import assert from 'node:assert/strict'
import { copyFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect } from '@nats-io/transport-node'
import { limits } from '#actors/limits/limits.ts'
import { natsOptions, readSettings } from '#apps/orders/service/settings.ts'
import { switchServer } from '#cluster/connection/failover.ts'
import { clusterOptionsOf, connectCluster } from '#cluster/index.ts'
import { connectNats, connectWithFailover } from '#runtime/addons/source/index.ts'
import type { Runtime, RuntimeOptions } from '#runtime/index.ts'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Link } from '#test/support/faults/link.ts'
import { strict } from '#test/support/http-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { startRuntime } from '#test/support/members.ts'
import { type Certificates, certificatesIn } from '#test/support/nats/certificates.ts'
import { reconnected, serverFor } from '#test/support/nats/nats-fixture.ts'
import { ended, until } from '#test/support/until.ts'

function certificatesFor(t: TestContext, names?: string): Promise<Certificates> {
  const directory = temporaryDirectory()
  t.after(directory.remove)
  return certificatesIn(directory.path, names)
}

const tlsBlock = ({ server }: Certificates, more = '') =>
  `tls { cert_file: "${server.cert}", key_file: "${server.key}", ${more} }`

test('one tls:// address requires TLS of all servers, before any password is sent', async t => {
  const link = await Link.to((await serverFor(t)).port)
  t.after(() => link.close())
  const servers = [`tls://ann:secret@127.0.0.1:${await freePort()}`, link.url]
  await assert.rejects(connectNats({ servers }))
  await assert.rejects(
    connectCluster({ servers }, 'doctor', limits, `127.0.0.1:${link.port}`),
    /offers no TLS/,
  )
  await assert.rejects(connectNats({ servers: `tls://ann:secret@127.0.0.1:${link.port}` }), {
    code: 'ClusterRefused',
    message: /offers no TLS.* write nats:\/\//,
  })
  assert.equal(link.bytes.toServer, 0)
})

test('a server that is given by its IP address needs a certificate for that address, or for localhost', async t => {
  async function connectWith(names: string) {
    const certificates = await certificatesFor(t, names)
    const { url } = await serverFor(t, { tls: certificates.server })
    await (await connectNats({ servers: url, tls: { caFile: certificates.ca } })).close()
  }
  await connectWith('IP:127.0.0.1')
  await connectWith('DNS:localhost')
  await assert.rejects(connectWith('IP:127.0.0.2,DNS:other.test'), {
    code: 'ClusterRefused',
    message: /127.0.0.1 is not in the cert's list/,
  })
})

for (const handshakeFirst of [false, true])
  test(`a server that joins later may show the given host's certificate, with handshakeFirst ${handshakeFirst}`, async t => {
    // The given host is an address here, since a test has no name but `localhost`, which the library falls back to.
    const certificates = await certificatesFor(t, 'IP:127.0.0.1')
    const routes = [await freePort(), await freePort()]
    const start = (index: number, port: number, more = '') => {
      const config = `${tlsBlock(certificates, `handshake_first: ${handshakeFirst}`)}\njetstream: false\n${more}`
      const cluster = { name: 'main', port: routes[index]!, routes, advertises: true }
      return serverFor(t, { name: `n${index}`, port, cluster, config })
    }
    const first = await start(0, await freePort())
    const tls = { caFile: certificates.ca, handshakeFirst }
    const servers = `tls://127.0.0.1:${first.port}`
    const connections = [
      await connectNats({ servers, tls }),
      // The library itself checks an IP address only with `handshakeFirst`.
      ...(handshakeFirst ? [await connectWithFailover(connect, { servers, tls })] : []),
    ]
    t.after(() => Promise.all(connections.map(nc => nc.close())))
    const port = await freePort()
    // Only Linux has a second loopback address by default.
    const other = process.platform === 'linux' ? '127.0.0.2' : '127.0.0.1'
    await start(1, port, `listen: "${other}:${port}"`)
    await until(() => connections.every(nc => nc.getServers().length === 2) || undefined)
    const moved = Promise.all(connections.map(reconnected))
    await first.kill()
    await ended(moved)
    for (const nc of connections) assert.equal(nc.getServer(), `${other}:${port}`)
  })

test('with handshake_first, the probe tells a running server from a silent one', async t => {
  const certificates = await certificatesFor(t)
  const { port } = await serverFor(t, { config: tlsBlock(certificates, 'handshake_first: true') })
  const links = await Promise.all([1, 2, 3].map(() => Link.to(port)))
  t.after(() => Promise.all(links.map(link => link.close())))
  const env = { NATS_CA: certificates.ca, PERDURE_NATS_HANDSHAKE_FIRST: 'on' }
  const nc = await connectNats(clusterOptionsOf({ ...env, NATS_URL: links.map(link => link.url).join() })!)
  t.after(() => nc.close())
  const silent = links.find(link => !nc.getServer().endsWith(`:${link.port}`))!
  await silent.partition()
  const dialedAt = () => nc.getServers().find(server => server.port === silent.port)!.lastConnect
  // In one of any two turns, the silent server is the least recently used. A busy machine may fail a good probe.
  await until(async () => {
    const before = dialedAt()
    for (let turn = 0; turn < 2; turn++) await Promise.all([reconnected(nc), switchServer(nc)])
    return dialedAt() === before || undefined
  })
  assert.throws(
    () => clusterOptionsOf({ NATS_URL: 'nats-1', PERDURE_NATS_HANDSHAKE_FIRST: 'auto' }),
    /on or off/,
  )
})

test('a wrong setting for TLS gets an error that names the setting', async t => {
  const certificates = await certificatesFor(t)
  const caFile = certificates.ca
  const ordinary = await serverFor(t, { tls: certificates.server })
  await assert.rejects(connectNats({ servers: ordinary.url, tls: {} }), {
    code: 'ClusterRefused',
    message: /not trusted here \([a-z -]+\)\. Set tls.caFile or NATS_CA/,
  })
  await assert.rejects(
    connectNats({ servers: ordinary.url, tls: { caFile, handshakeFirst: true } }),
    /turn off tls.handshakeFirst/,
  )
  const first = await serverFor(t, { config: tlsBlock(certificates, 'handshake_first: true') })
  await assert.rejects(
    connectCluster({ servers: first.url, tls: { caFile } }, 'test', { ...limits, clusterConnectMs: 200 }),
    /turn on tls.handshakeFirst/,
  )
})

test("connectNats refuses a misspelled option, and accepts a member's options without a warning", async t => {
  const { url: servers } = await serverFor(t)
  const connectWith = (options: object) =>
    connectNats({ servers, ...options }, { logger: { warn: (_fields, message) => assert.fail(message) } })
  await assert.rejects(connectWith({ ssl: {} }), { code: 'InvalidDefinition', message: /did you mean 'tls'/ })
  await assert.rejects(connectWith({ tls: { ca: 'ca.pem' } }), /did you mean 'caFile'/)
  await (await connectWith({ shards: 1, zone: 'a' })).close()
})

test('the order service reads the files for TLS only with an encrypted address', () => {
  const tlsWith = (NATS_URL: string, env: object = { NATS_CA: 'ca.pem' }) =>
    natsOptions(NATS_URL, readSettings({ NATS_URL, ...env })).tls
  for (const url of ['tls://a', 'wss://a', 'nats://a, tls://b']) assert.equal(tlsWith(url)?.caFile, 'ca.pem')
  for (const url of ['nats://a', 'ws://a', 'a']) assert.equal(tlsWith(url), undefined)
  const first = { PERDURE_NATS_HANDSHAKE_FIRST: 'on' }
  assert.equal(tlsWith('tls://a', first)?.handshakeFirst, true)
  assert.throws(() => tlsWith('nats://a', first), /begin NATS_URL with tls:/)
})

test("the manual's example of mutual TLS runs, and its member names a certificate that it refuses later", async t => {
  const certificates = await certificatesFor(t)
  const directory = dirname(certificates.ca)
  const blocks = blocksOf(readPage('docs/operate/security.md'))
  const example = (word: string) =>
    blocks.find(block => block.code.includes(word))!.code.replace(/\/etc\/(nats|orders)/g, directory)
  const server = await serverFor(t, { config: example('cert_file') })
  const logged: string[] = []
  const log = (fields: object, message: string) => void logged.push(`${message} ${JSON.stringify(fields)}`)
  const createRuntime = (options: RuntimeOptions) =>
    startRuntime({
      ...options,
      path: join(directory, 'data'),
      cluster: { ...options.cluster!, shards: 1 },
      logger: { warn: log, error: log },
    })
  const code = example('certFile').replace('nats-1:4222', `localhost:${server.port}`)
  const run = new Function('createRuntime', 'actors', code.replace('await ', 'return '))
  const member: Runtime = await run(createRuntime, [strict])
  try {
    await member.actor(strict, 's-1').ask({ type: 'ADD', n: 1 })
    const untrusted = await certificatesFor(t)
    await copyFile(untrusted.server.cert, certificates.server.cert)
    await copyFile(untrusted.server.key, certificates.server.key)
    await server.restart()
    await until(() => logged.find(line => /^a connection to NATS stays down.*certificate/.test(line)))
    const readiness = await member.fetch(new Request('http://localhost/readyz'))
    assert.match(await readiness.text(), /no connection to NATS \(localhost:\d+: .*certificate/)
  } finally {
    await member.stop()
  }
})
