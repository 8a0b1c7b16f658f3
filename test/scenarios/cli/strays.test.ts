/**
 * The command line in unusual conditions: a runtime without a socket, a runtime that disappears before it answers, a
 * full disk, requests from a foreign web page, empty arguments.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { createServer, get, type IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { createRuntime } from '#runtime/index.ts'
import { perdure } from './in-process.ts'
import { cart } from './shop.ts'
import { Running, shop } from './terminal.ts'

const main = fileURLToPath(new URL('../../../dist/bundle/main.js', import.meta.url))
const directory = realpathSync(mkdtempSync(join(tmpdir(), 'perdure-strays-')))
const place = (name: string) => join(directory, name)

after(() => rmSync(directory, { recursive: true, force: true, maxRetries: 20 }))

async function statusOf(url: string, headers: Record<string, string>): Promise<number | undefined> {
  const [incoming] = (await once(get(url, { headers, agent: false }), 'response')) as [IncomingMessage]
  incoming.resume()
  return incoming.statusCode
}

describe('a runtime without a control socket', () => {
  it('keeps running until it is stopped', async () => {
    const data = place('no-socket')
    // The socket's path is blocked by a directory that cannot be removed, and the fallback in TMPDIR fails too.
    mkdirSync(join(data, 'control.sock', 'in-the-way'), { recursive: true })
    const runtime = new Running(data, ['run', shop], undefined, { TMPDIR: place('nowhere') })
    await runtime.printed(/\n/)
    const sent = await perdure(data, 'send', 'cart/c', 'add', '{"item":"tea"}')
    assert.equal(sent.code, 3)
    assert.match(
      sent.stderr,
      new RegExp(`the runtime on .* \\(pid ${runtime.process.pid}\\) has no control socket`),
    )
    assert.match((await perdure(data, 'stats')).stdout, /running \(pid \d+\) without a control socket/)
    const { code, stderr } = await runtime.stop('SIGTERM')
    assert.equal(code, 0)
    assert.match(stderr, /no control socket/)
    assert.match((await perdure(data, 'send', 'cart/c', 'add')).stderr, /no runtime is running/)
  })
})

it('verify requires --actors for a journal that is not from a demo', async () => {
  const path = place('own-actors')
  const runtime = await createRuntime({ actors: [cart], path })
  await runtime.actor(cart, 'c').send({ type: 'add', item: 'tea' })
  await runtime.stop()
  const { code, stderr } = await perdure(undefined, 'verify', path)
  assert.equal(code, 2)
  assert.match(stderr, /own-actors was not written by the demo: pass --actors/)
  assert.equal((await perdure(undefined, 'verify', path, '--actors', shop)).code, 0)
})

describe('the HTTP API of perdure run', () => {
  it('refuses requests whose Host or Origin is not local', async () => {
    const runtime = new Running(place('http'), ['run', shop, '--http', '0', '--metrics'])
    await runtime.printed(/\n/)
    const url = /http:\/\/127\.0\.0\.1:\d+/.exec(runtime.seen.stdout)![0]
    const { port } = new URL(url)
    for (const path of ['/', '/metrics']) {
      for (const host of [
        'evil.example',
        `evil.example:${port}`,
        'localhost.evil.example',
        '127.0.0.1.evil.example',
      ])
        assert.equal(await statusOf(url + path, { host }), 403, host)
      for (const origin of ['https://evil.example', 'null', 'http://localhost.evil.example'])
        assert.equal(await statusOf(url + path, { origin }), 403, origin)
      for (const host of ['localhost', `localhost:${port}`, '127.0.0.1:1', '[::1]:80'])
        assert.notEqual(await statusOf(url + path, { host, origin: 'http://localhost:5173' }), 403, host)
    }
    assert.equal((await runtime.stop('SIGTERM')).code, 0)
  })
})

describe('perdure when a command cannot be carried out', () => {
  it('prints the command id if the runtime disappears before it answers', async () => {
    const data = place('goes-away')
    mkdirSync(data)
    const ids: (string | null)[] = []
    const server = createServer((request, response) => {
      if (request.method === 'GET')
        return void response.writeHead(200, { 'content-type': 'application/json' }).end('{"ok":true}')
      ids.push(new URL(request.url!, 'http://perdure').searchParams.get('commandId'))
      request.socket.destroy()
    })
    server.listen(join(data, 'control.sock'))
    await once(server, 'listening')
    try {
      for (const command of [
        ['send', 'order/o-1', 'CANCEL'],
        ['ask', 'order/o-1', 'CANCEL'],
        ['start', 'order/o-1', '{}'],
      ]) {
        const { code, stderr } = await perdure(data, ...command)
        assert.equal(code, 3)
        assert.match(stderr, new RegExp(`closed the connection before it responded.*--id ${ids.at(-1)}\n$`))
      }
      assert.equal(new Set(ids).size, 3)
      const { stderr } = await perdure(data, 'send', 'order/o-1', 'CANCEL', '--id', 'mine')
      assert.match(stderr, /--id mine\n$/)
    } finally {
      server.close()
      server.closeAllConnections()
    }
  })

  it('reports in one line that its output cannot be written to a full disk', async () => {
    const script = `'${process.execPath}' '${main}' --help > /dev/full; echo $?`
    const { stdout, stderr } = await promisify(execFile)('bash', ['-c', script])
    assert.equal(stdout, '70\n')
    assert.match(stderr, /^perdure: standard output cannot be written: .*ENOSPC.*\n$/)
  })

  it('refuses to show the state at an entry that does not exist yet', async () => {
    const data = place('later')
    const runtime = await createRuntime({ actors: [cart], path: data })
    await runtime.actor(cart, 'c').send({ type: 'add', item: 'tea' })
    const check = async () => {
      const { code, stdout, stderr } = await perdure(data, 'get', 'cart/c', '--at', '999')
      assert.deepEqual([code, stdout], [1, ''])
      assert.match(stderr, /cart\/c has no entry 999: its last is \d+/)
    }
    await check()
    await runtime.stop()
    await check()
  })

  it('refuses an empty reason, path or id', async () => {
    const data = place('later')
    for (const args of [
      ['terminate', 'cart/c', ''],
      ['backup', ''],
      ['restore', '', place('x')],
      ['restore', data, ' '],
    ])
      assert.equal((await perdure(data, ...args)).code, 2, args.join(' '))
    const runtime = await createRuntime({ actors: [cart], path: data })
    const unnamed = await perdure(data, 'send', 'cart/c', 'add', '--id', '')
    await runtime.stop()
    assert.equal(unnamed.code, 2)
    assert.match(unnamed.stderr, /expected a non-empty string, found an empty one/)
  })
})
