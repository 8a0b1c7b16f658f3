import assert from 'node:assert/strict'
import { once } from 'node:events'
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { get, type RequestListener } from 'node:http'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, suite, test } from 'node:test'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import { type ControlOptions, openControlSocket } from '#runtime/api/control/control-socket.ts'
import { findControl } from '#runtime/api/control/socket-path.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { gate } from '#test/support/engine-fixture.ts'

const made: string[] = []
afterEach(() => {
  for (const path of made.splice(0)) rmSync(path, { recursive: true, force: true })
})

function directory(deeper = ''): string {
  const path = mkdtempSync(join(tmpdir(), 'perdure-control-'))
  made.push(path)
  mkdirSync(join(path, deeper), { recursive: true })
  return join(path, deeper)
}

async function open(
  path: string,
  handler: RequestListener = (_, answer) => void answer.end('here'),
  given: Partial<Limits> = {},
) {
  const warnings: unknown[] = []
  const logger = { warn: (...logged: unknown[]) => warnings.push(logged), error: () => {} }
  const clock = new SystemClock()
  const limits = limitsWith({ controlCloseMsMax: 50, ...given })
  const api = {} as ControlOptions['api']
  const control = await openControlSocket({ directory: path, handler, api, clock, limits, logger })
  return { control, warnings }
}

/** The body of a plain HTTP GET on the control socket. */
function heard(path: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const asked = get({ socketPath: findControl(path), path: '/', agent: false }, async answer => {
      try {
        resolve(Buffer.concat(await answer.toArray()).toString())
      } catch (error) {
        reject(error)
      }
    })
    asked.on('error', reject)
  })
}

const modeOf = (path: string) => (lstatSync(path).mode & 0o777).toString(8)

suite('the control socket', () => {
  test('is in the data directory, accessible only to its owner, and removed on close', async () => {
    const path = directory()
    const umask = process.umask(0)
    try {
      const { control, warnings } = await open(path)
      assert.equal(findControl(path), join(path, 'control.sock'))
      assert.equal(modeOf(join(path, 'control.sock')), '600')
      assert.deepEqual(readdirSync(path), ['control.sock'])
      assert.equal(await heard(path), 'here')
      await control.close()
      assert.deepEqual(readdirSync(path), [])
      assert.deepEqual(warnings, [])
    } finally {
      process.umask(umask)
    }
  })

  test('replaces the socket, staging directory and pointer file of a killed process', async () => {
    const path = directory()
    const dead = createServer().listen(join(path, 'dead.sock'))
    await new Promise(resolve => dead.once('listening', resolve))
    renameSync(join(path, 'dead.sock'), join(path, 'control.sock'))
    await new Promise(resolve => dead.close(resolve))
    mkdirSync(join(path, '.control'))
    writeFileSync(join(path, '.control', 's'), '')
    writeFileSync(join(path, 'control'), '/nowhere/control.sock\n')
    await assert.rejects(heard(path), { code: 'ECONNREFUSED' })
    const { control } = await open(path)
    assert.equal(await heard(path), 'here')
    assert.deepEqual(readdirSync(path), ['control.sock'])
    await control.close()
  })

  test('moves to the temp directory if its path is too long, and is found after a kill', async () => {
    const path = directory(join('d'.repeat(60), 'd'.repeat(60)))
    const first = await open(path)
    const elsewhere = readFileSync(join(path, 'control'), 'utf8').trim()
    assert.ok(elsewhere.startsWith(tmpdir()) && elsewhere.length < 104, elsewhere)
    assert.deepEqual([modeOf(elsewhere), modeOf(dirname(elsewhere))], ['600', '700'])
    assert.equal(await heard(path), 'here')
    // A second start finds the files of the first, as after a kill.
    const second = await open(path, (_, answer) => void answer.end('again'))
    assert.equal(await heard(path), 'again')
    await first.control.close()
    await second.control.close()
    assert.equal(existsSync(dirname(elsewhere)), false)
    assert.deepEqual(readdirSync(path), [])
    assert.equal(findControl(path), undefined)
  })

  test('that cannot be created logs one warning that names the consequences', async () => {
    const path = directory(join('d'.repeat(60), 'd'.repeat(60)))
    const { control } = await open(path)
    const outpost = dirname(readFileSync(join(path, 'control'), 'utf8').trim())
    await control.close()
    mkdirSync(outpost, { mode: 0o755 })
    made.push(outpost)
    const refused = await open(path)
    assert.equal(refused.warnings.length, 1)
    assert.match(JSON.stringify(refused.warnings), /command line.*connect.*cannot reach/)
    assert.match(JSON.stringify(refused.warnings), /only this user owns/)
    refused.control.retire()
    await refused.control.close()
  })

  test('closes idle connections, but not those that wait for a reply', async () => {
    const path = directory()
    const asked = gate()
    const idleIsOver = gate()
    const answerLate: RequestListener = async (_, answer) => {
      asked.open()
      await idleIsOver.opened
      answer.end('late')
    }
    // A new connection is idle until its request is read, so the limit must outlast a stall of this process.
    const { control } = await open(path, answerLate, { controlIdleMsMax: 4_000, controlConnectionsMax: 2 })
    const waiting = heard(path)
    await asked.opened
    const idle = connect(findControl(path)!).resume()
    await once(idle, 'close')
    idleIsOver.open()
    assert.equal(await waiting, 'late')
    assert.equal(await heard(path), 'late')
    await control.close()
  })

  test('retire() refuses only new connections; close() ends streams within its limit', async () => {
    const path = directory()
    const finishing: (() => void)[] = []
    const arrived = gate()
    const { control } = await open(path, ({ url }, answer) => {
      answer.write('begun ')
      finishing.push(url === '/' ? () => void answer.end('and ended') : () => {})
      if (finishing.length === 2) arrived.open()
    })
    const slow = heard(path)
    const endless = new Promise<Error>(resolve => {
      get({ socketPath: findControl(path), path: '/endless', agent: false }, answer => {
        answer.on('error', resolve).resume()
      })
    })
    await arrived.opened
    control.retire()
    assert.equal(findControl(path), undefined)
    for (const finish of finishing) finish()
    assert.equal(await slow, 'begun and ended')
    await control.close()
    assert.equal((await endless).message, 'aborted')
  })
})
