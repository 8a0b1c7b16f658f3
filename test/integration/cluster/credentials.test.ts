/** A user's JWT in operator mode: its file, its renewal, and its length. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { connectCluster, logDenials, permissionsOf } from '#cluster/index.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { operatorUser } from '#test/support/nats/credentials.ts'
import { reconnected, serverFor } from '#test/support/nats/nats-fixture.ts'
import { NEVER_MS, REQUEST_TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { ended, until, untilEqual } from '#test/support/until.ts'

async function accountFor(t: TestContext) {
  const user = operatorUser()
  const server = await serverFor(t, { config: user.config })
  const directory = temporaryDirectory()
  t.after(directory.remove)
  const credentialsFile = join(directory.path, 'user.creds')
  const save = (contents: string | Buffer) => writeFileSync(credentialsFile, contents)
  const errors: string[] = []
  const logger = { warn() {}, error: (_: object, message: string) => void errors.push(message) }
  const open = async ({ clock = new SystemClock(), limits = testLimits } = {}) => {
    const connection = await connectCluster(
      { servers: server.url, credentialsFile },
      'test',
      limitsWith(limits),
    )
    t.after(() => connection.nc.close())
    logDenials(connection, { clock, logger })
    return connection
  }
  return { user, server, credentialsFile, save, errors, open }
}

const inSeconds = (seconds: number) => Math.ceil(Date.now() / 1_000) + seconds

test('a .creds file is read however an editor has saved it', async t => {
  const { user, save, open, credentialsFile } = await accountFor(t)
  const { creds } = user
  const windows = `\ufeff${creds.replaceAll('\n', '\r\n')}`
  for (const contents of [
    creds.trimEnd(),
    windows,
    Buffer.from(windows, 'utf16le'),
    Buffer.from(windows, 'utf16le').swap16(),
    creds.replaceAll('\n', '\r'),
    creds.replaceAll('\n', ' \n\n  '),
  ]) {
    save(contents)
    assert.ok((await open()).isConnected)
  }
  save(creds.slice(0, -60))
  await assert.rejects(open(), {
    code: 'ClusterRefused',
    message: new RegExp(`cannot read ${credentialsFile}`),
  })
})

test('a file that has become unreadable is logged once, with its path', async t => {
  const { user, save, open, errors, credentialsFile } = await accountFor(t)
  const clock = new SystemClock()
  const timers = t.mock.method(clock, 'after', () => () => {})
  const passMinute = async () => {
    const [ms, check] = timers.mock.calls.at(-1)!.arguments as unknown as [number, () => Promise<void>]
    assert.equal(ms, 60_000)
    await check()
  }
  save(user.creds)
  await open({ clock })
  await passMinute()
  assert.equal(errors.length, 0)
  for (const count of [1, 2]) {
    save('')
    await passMinute()
    await passMinute()
    assert.equal(errors.length, count)
    save(user.creds)
    await passMinute()
  }
  assert.match(errors[0]!, new RegExp(`cannot read ${credentialsFile}`))
})

test('an expiry is an error only if the next dial is refused too', async t => {
  const { user, save, open, errors } = await accountFor(t)
  // On a busy machine, the JWT may expire before the connection is made.
  const connection = await until(() => {
    save(user.issue({ expiresAt: inSeconds(2) }))
    return open()
  })
  save(user.issue().trimEnd())
  await ended(reconnected(connection.nc))
  assert.deepEqual([connection.problem, errors], [undefined, []])

  save(user.issue({ expiresAt: inSeconds(1) }))
  await connection.nc.reconnect()
  assert.match(await until(() => errors[0]), /refuses the credentials.*renew their file/)
  save(user.issue())
  await untilEqual(() => [connection.isConnected, connection.problem], [true, undefined])
})

test('a permission that returns in the file takes effect without a restart', async t => {
  const { user, save, open } = await accountFor(t)
  save(user.issue({ permissions: { publish: ['$JS.API.INFO'], subscribe: ['_INBOX.>'] } }))
  const { nc } = await open()
  const reconnects = t.mock.method(nc, 'reconnect')
  const listStreams = () => nc.request('$JS.API.STREAM.NAMES', '', { timeout: REQUEST_TIMEOUT_MS })
  await assert.rejects(listStreams(), /Permissions Violation/)
  await assert.rejects(listStreams(), /Permissions Violation/)
  assert.equal(reconnects.mock.callCount(), 0)
  save(user.issue())
  await until(listStreams)
  assert.equal(reconnects.mock.callCount(), 1)
})

test('an Authentication Timeout is no reason to renew the credentials', async t => {
  const { user, server, save, open, errors } = await accountFor(t)
  save(user.creds)
  const connection = await open()
  await server.kill()
  // This is what a server says when a login reaches it too late.
  const impatient = createServer(socket => {
    socket
      .on('error', () => {})
      .write('INFO {"version":"2.12.1","auth_required":true,"nonce":"n","max_payload":1048576}\r\n')
    socket.once('data', () => socket.end("-ERR 'Authentication Timeout'\r\n"))
  }).listen(server.port, '127.0.0.1')
  t.after(() => impatient.close())
  await until(() => connection.dialFailures.cause?.includes('Authentication Timeout') || undefined)
  assert.deepEqual([connection.problem, errors], [undefined, []])
  await assert.rejects(open(), { code: 'Unavailable', message: /Authentication Timeout/ })
})

test('a JWT that is too long fails the start at once, and the error says what to do', async t => {
  const { user, save, open } = await accountFor(t)
  save(user.issue({ permissions: permissionsOf('member', { name: 'orders-production-eu', domain: 'hub' }) }))
  await assert.rejects(ended(open({ limits: { ...testLimits, clusterConnectMs: NEVER_MS } })), {
    code: 'ClusterRefused',
    message: /max_control_line.*scoped signing key/,
  })
})

test("a member's permissions match no other stream, even if a consumer there is named like a stream of the cluster", async t => {
  const { user, save, open } = await accountFor(t)
  save(user.issue({ permissions: permissionsOf('member') }))
  const { nc } = await open()
  for (const subject of [
    'STREAM.INFO.OTHER',
    'STREAM.MSG.GET.OTHER',
    'DIRECT.GET.OTHER.PERDURE_EVENTS',
    'CONSUMER.INFO.OTHER.PERDURE_EVENTS',
    'CONSUMER.MSG.NEXT.OTHER.PERDURE_EVENTS',
    'CONSUMER.DURABLE.CREATE.OTHER.PERDURE_EVENTS',
  ])
    await assert.rejects(
      nc.request(`$JS.API.${subject}`, '', { timeout: REQUEST_TIMEOUT_MS }),
      /Permissions Violation/,
    )
})
