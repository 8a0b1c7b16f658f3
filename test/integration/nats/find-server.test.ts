/**
 * A nats-server binary is found at a configured path, on PATH or in the cache. Otherwise it is downloaded, only once
 * even if many processes need it.
 */
import assert from 'node:assert/strict'
import { copyFile, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { suite, type TestContext, test } from 'node:test'
import { BinaryCache, ensureNatsServer } from '#runtime/tools/testing/nats-server/find-server.ts'

async function directory(t: TestContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'perdure-find-'))
  t.after(() => rm(path, { recursive: true, maxRetries: 20 }))
  return path
}

/** Writes a fake nats-server that prints the given version. */
async function impostor(folder: string, version: string): Promise<string> {
  const path = join(folder, 'nats-server')
  await mkdir(folder, { recursive: true })
  await writeFile(path, `#!${process.execPath}\nconsole.log('nats-server: v${version}')\n`, { mode: 0o755 })
  return path
}

/** Starts a fake release server that answers every request with this status and body. */
async function releases(t: TestContext, status: number, body: string): Promise<string> {
  const server = createServer((_, response) => response.writeHead(status).end(body))
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.after(() => server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

suite('finding a nats-server', () => {
  test('PERDURE_NATS_SERVER takes precedence over PATH', async t => {
    const folder = await directory(t)
    const given = await impostor(join(folder, 'given'), '2.13.4')
    const path = join(folder, 'path')
    await impostor(path, '2.14.0')
    const found = await ensureNatsServer({ env: { PERDURE_NATS_SERVER: given, PATH: path } })
    assert.deepEqual(found, { path: given, version: '2.13.4' })
  })

  test('an unusable PERDURE_NATS_SERVER is an error, with no fallback', async t => {
    const folder = await directory(t)
    const old = await impostor(folder, '2.11.9')
    await assert.rejects(ensureNatsServer({ env: { PERDURE_NATS_SERVER: old, PATH: '' } }), {
      name: 'UnavailableError',
      message: `PERDURE_NATS_SERVER=${old}: expected a nats-server 2.12.1 or newer, found version 2.11.9`,
    })
    await assert.rejects(ensureNatsServer({ env: { PERDURE_NATS_SERVER: '/nowhere', PATH: '' } }), {
      message:
        'PERDURE_NATS_SERVER=/nowhere: expected a nats-server 2.12.1 or newer, found no working nats-server',
    })
  })

  test('a version on PATH that is too old is skipped; the newest cached version is used', async t => {
    const folder = await directory(t)
    const [old, recent] = [join(folder, 'old'), join(folder, 'recent')]
    await impostor(old, '2.10.1')
    const path = await impostor(recent, '2.12.1')
    const env = { PATH: `${old}${delimiter}${recent}`, XDG_CACHE_HOME: folder }
    assert.deepEqual(await ensureNatsServer({ env }), { path, version: '2.12.1' })

    const cache = join(folder, 'perdure')
    await mkdir(cache)
    for (const version of ['2.9.0', '2.12.9', '2.12.10'])
      await copyFile(await impostor(join(folder, version), version), join(cache, `nats-server-${version}`))
    const cached = await ensureNatsServer({ env: { ...env, PATH: old } })
    assert.deepEqual(cached, { path: join(cache, 'nats-server-2.12.10'), version: '2.12.10' })
  })
})

suite('fetching a nats-server', () => {
  test('concurrent callers get the same complete file', async t => {
    const folder = await directory(t)
    const fill = () => new BinaryCache(join(folder, 'perdure')).fill(into => impostor(into, '2.12.3'))
    const found = await Promise.all([fill(), fill(), fill(), fill()])
    const path = join(folder, 'perdure', 'nats-server-2.12.3')
    assert.deepEqual(found, Array(4).fill({ path, version: '2.12.3' }))
    assert.deepEqual(await readdir(join(folder, 'perdure')), ['nats-server-2.12.3'])
  })

  test('a download with a wrong checksum is refused; the error lists every source tried', async t => {
    const folder = await directory(t)
    const env = { PATH: '', XDG_CACHE_HOME: folder }
    const wrong = await releases(t, 200, 'not the release')
    await assert.rejects(ensureNatsServer({ env, releases: wrong }), (error: Error) => {
      assert.match(error.message, /^no nats-server 2\.12\.1 or newer was found; set PERDURE_NATS_SERVER/)
      assert.match(error.message, /nats-server on PATH: no supported version found/)
      assert.match(error.message, /perdure: no cached binary/)
      assert.match(error.message, /the official release: .*expected SHA-256 [0-9a-f]{64}, found [0-9a-f]{64}/)
      assert.equal(error.message.split('\n').length, 4, 'no other source is tried')
      return true
    })
    const gone = await releases(t, 404, '')
    await assert.rejects(ensureNatsServer({ env, releases: gone }), /the official release: http.*: HTTP 404/)
    assert.deepEqual(await readdir(join(folder, 'perdure')), [], 'nothing is left behind')
  })
})
