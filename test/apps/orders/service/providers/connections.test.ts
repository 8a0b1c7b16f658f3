/** A provider's connection that a firewall has dropped in silence. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createSecureServer } from 'node:http2'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { httpProvider } from '#apps/orders/service/providers/http-provider.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const CERTIFICATE =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=gateway -addext subjectAltName=IP:127.0.0.1 -keyout key -out cert'

test('a dead connection to a provider with HTTP/2 costs one attempt', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  execFileSync('openssl', CERTIFICATE.split(' '), { cwd: path, stdio: 'ignore' })
  const [key, cert] = ['key', 'cert'].map(name => readFileSync(`${path}/${name}`, 'utf8'))
  const trusted = getCACertificates()
  setDefaultCACertificates([cert!])
  t.after(() => setDefaultCACertificates(trusted))

  const gateway = createSecureServer({ key, cert }, (_, response) => response.end('{"receiptId":"r"}'))
  const sockets: Socket[] = []
  const firewall = createServer(near => {
    const far = connect((gateway.address() as AddressInfo).port, '127.0.0.1')
    near.pipe(far).pipe(near)
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}))
  })
  for (const server of [gateway, firewall]) await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    for (const socket of sockets) socket.destroy()
    for (const server of [gateway, firewall]) server.close()
  })

  const charge = httpProvider(
    `https://127.0.0.1:${(firewall.address() as AddressInfo).port}`,
    undefined,
  )('charge')
  await charge({})
  // The connection is free for the next call only after this turn.
  await new Promise(setImmediate)
  for (const socket of sockets) socket.unpipe()
  await assert.rejects(charge({}, AbortSignal.timeout(100)), /got no answer/)
  assert.deepEqual(await charge({}, AbortSignal.timeout(TIMEOUT_MS)), { receiptId: 'r' })
})
