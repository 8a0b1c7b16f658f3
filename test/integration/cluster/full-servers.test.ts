/**
 * Servers that have no space for a cluster's commits, or have lost one of its streams. Senders, health checks and
 * `perdure doctor` all report it. Once there is space again, the cluster recovers by itself.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { JetStreamManager } from '@nats-io/jetstream'
import type { Limits } from '#actors/limits/limits.ts'
import { PerdureError, type Runtime } from '#runtime/index.ts'
import type { NatsServer, ServerOptions } from '#runtime/tools/testing/nats-server/start-server.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { counter } from '#test/support/faulty-actors.ts'
import { startRuntime } from '#test/support/members.ts'
import { connectionTo, jetstreamOf, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { NEVER_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

/** No checkpoint makes space in a log that a test has filled. */
const LIMITS = { ...testLimits, checkpointCheckMs: NEVER_MS, streamsCheckMs: 100, journalFullRetryMs: 50 }

const MIB = 1024 ** 2
const account = (limits: string): ServerOptions => ({
  config: `accounts { A { jetstream: { ${limits} }, users: [{ user: a, password: a }] } }`,
})

interface Fixture {
  readonly server: NatsServer
  readonly runtime: Runtime
  readonly jsm: JetStreamManager
  publish(subject: string, bytes: number): Promise<unknown>
  /** The status of /readyz, and the places whose perdure_storage_failing gauge is 1. */
  health(): Promise<{ status: number; failing: string[] }>
  doctor(): Promise<{ code: unknown; out: string }>
  readonly logged: string[]
}

async function fixture(
  t: TestContext,
  options: ServerOptions = {},
  limits: Partial<Limits> = {},
): Promise<Fixture> {
  const server = await serverFor(t, options)
  const isOwn = options.config !== undefined
  const url = isOwn ? server.url.replace('//', '//a:a@') : server.url
  const nc = await connectionTo(t, server.url, isOwn ? { user: 'a', pass: 'a' } : {})
  const path = await mkdtemp(join(tmpdir(), 'perdure-full-servers-'))
  const logged: string[] = []
  const say = (_: object, message: string) => void logged.push(message)
  const runtime = await startRuntime({
    actors: [counter],
    path,
    control: false,
    metrics: true,
    limits: { ...LIMITS, ...limits },
    logger: { warn: say, error: say },
    cluster: { servers: url, shards: 2 },
  })
  const http = createServer(runtime.handler).listen(0, '127.0.0.1')
  await once(http, 'listening')
  t.after(async () => {
    http.close()
    http.closeAllConnections()
    await runtime.stop()
    await rm(path, { recursive: true, force: true, maxRetries: 20 })
  })
  const readyz = `http://127.0.0.1:${(http.address() as AddressInfo).port}/readyz`
  const made: Fixture = {
    server,
    runtime,
    logged,
    jsm: await managerOf(nc),
    publish: (subject, bytes) => jetstreamOf(nc).publish(subject, 'x'.repeat(bytes)),
    health: async () => {
      const { status } = await fetch(readyz)
      const failing = [
        ...(await runtime.metrics()).matchAll(/^perdure_storage_failing\{place="(\w+)"\} 1$/gm),
      ]
      return { status, failing: failing.map(([, place = '']) => place) }
    },
    doctor: async () => {
      const { code, stdout, stderr } = await perdure(undefined, 'doctor', '--nats', url)
      return { code, out: stdout + stderr }
    },
  }
  await until(async () => (await made.health()).status === 200 || undefined)
  return made
}

const add = ({ runtime }: Fixture, id: string, timeoutMs = 20_000) =>
  runtime.actor(counter, 'c').ask({ type: 'ADD' }, { id, timeoutMs })

const isReady = ({ health }: Fixture) => until(async () => (await health()).status === 200 || undefined)

test('an account that is full', async t => {
  // Heartbeats fail too. After two leases that is reported by itself, possibly just after the account has space again.
  const w = await fixture(t, account(`max_file: ${20 * MIB}`), { ...testLimits, leaseMs: 20_000 })
  await w.jsm.streams.add({ name: 'FILLER', subjects: ['filler'] })
  for (const bytes of [1_000_000, 100_000, 10_000, 100])
    while (await w.publish('filler', bytes).catch(() => undefined));
  await assert.rejects(add(w, 'first'), (error: unknown) => {
    assert.ok(error instanceof PerdureError && error.retryable, String(error))
    assert.deepEqual([error.code, error.details], ['JournalFull', undefined])
    return true
  })
  await until(async () => (await w.health()).status === 503 || undefined)
  assert.deepEqual((await w.health()).failing, ['cluster'])
  const { code, out } = await w.doctor()
  assert.equal(code, 1, out)
  assert.match(out, /bad +account .*[\s\S]*\naccount: raise its max_file/)
  await w.jsm.streams.delete('FILLER')
  await isReady(w)
  assert.equal((await add(w, 'first')).snapshot.context.n, 1)
  assert.deepEqual(
    w.logged.filter(one => one.startsWith('commits')),
    ['commits cannot be stored at present; they will be tried again', 'commits can be stored again'],
  )
})

test('a full log: waiting commands fail with an unknown outcome, and are applied later', async t => {
  const w = await fixture(t, account(`max_file: ${64 * MIB}, max_bytes_required: true`))
  await add(w, 'first')
  const { state } = await w.jsm.streams.info('PERDURE_JOURNAL')
  await w.jsm.streams.update('PERDURE_JOURNAL', { max_bytes: state.bytes + 10 })
  for (const id of ['second', 'third'])
    await assert.rejects(add(w, id), (error: unknown) => {
      assert.ok(error instanceof PerdureError && error.retryable, String(error))
      const details = { commandId: id, outcome: 'unknown' }
      assert.deepEqual([error.code, error.details], ['JournalFull', details])
      return true
    })
  assert.deepEqual(await w.health(), { status: 503, failing: ['cluster'] })
  const { code, out } = await w.doctor()
  assert.equal(code, 1, out)
  assert.match(out, /free disk space on that member/)
  await w.jsm.streams.update('PERDURE_JOURNAL', { max_bytes: 8 * MIB })
  await isReady(w)
  const { snapshot, duplicate } = await add(w, 'third')
  assert.deepEqual([snapshot.context.n, duplicate], [3, true])
})

for (const stream of ['PERDURE_COMMANDS', 'PERDURE_JOURNAL'])
  test(`${stream} deleted`, async t => {
    const w = await fixture(t)
    await add(w, 'first')
    await w.jsm.streams.delete(stream)
    await until(async () => (await w.health()).failing.includes('streams') || undefined)
    assert.equal((await w.health()).status, 503)
    if (stream === 'PERDURE_COMMANDS')
      await assert.rejects(add(w, 'second'), {
        code: 'Unavailable',
        retryable: false,
        message: /PERDURE_COMMANDS is gone/,
      })
    const { code, out } = await w.doctor()
    assert.equal(code, 1, out)
    assert.match(
      out,
      new RegExp(`bad +stream ${stream} +the stream does not exist[\\s\\S]*--accept-log-loss`),
    )
  })

test('a server whose disk is full', async t => {
  const disk = mkdtempSync(join(tmpdir(), 'perdure-server-disk-'))
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'tmpfs', disk], { stdio: 'ignore' })
  } catch {
    rmdirSync(disk)
    return t.skip('this process may not mount file systems')
  }
  t.after(() => {
    execFileSync('umount', ['-l', disk])
    rmdirSync(disk)
  })
  const options = { storeDir: join(disk, 'store'), jetstream: 'max_file_store: 4GB' }
  const w = await fixture(t, options, { leaseMs: 1_500, clusterAnswerMs: 500 })
  await add(w, 'first')
  const ballast = join(disk, 'ballast')
  assert.throws(() => writeFileSync(ballast, Buffer.alloc(100 * MIB)), { code: 'ENOSPC' })
  await until(async () => (await w.health()).failing.includes('cluster') || undefined)
  assert.equal((await w.health()).status, 503)
  await assert.rejects(add(w, 'second'), { code: 'JournalFull', message: /check their free disk space/ })
  assert.match((await w.doctor()).out, /check their free disk space/)
  rmSync(ballast)
  await w.server.restart()
  await isReady(w)
  assert.equal((await add(w, 'second')).snapshot.context.n, 2)
})
