/** The channel of a worker on a real control socket, and HTTP in its place. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { decode, encode } from '#actors/codec/codec.ts'
import { OverloadedError } from '#actors/errors/errors.ts'
import { limitsWith } from '#actors/limits/limits.ts'
import type { ChannelDeps } from '#runtime/api/control/channel-server.ts'
import { ControlConnection } from '#runtime/api/control/connection.ts'
import { controlApi } from '#runtime/api/control/control-api.ts'
import { openControlSocket } from '#runtime/api/control/control-socket.ts'
import { CHANNEL_TARGET, readFrames, writeFrame } from '#runtime/api/control/frames.ts'
import { reply } from '#runtime/api/http/replies.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const BYTES_MAX = 1_000_000
const clock = new SystemClock()
const limits = limitsWith({
  requestBytesMax: BYTES_MAX,
  remoteReplyMsMax: TIMEOUT_MS,
  controlCloseMsMax: TIMEOUT_MS,
})

function fixture(t: TestContext) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-channel-'))
  const logger = listeningLogger()
  const byHttp: string[] = []
  const handler: RequestListener = (request, response) => {
    byHttp.push(request.url!)
    request.resume().once('end', () => reply(request, response, 200, { ok: true, tasks: [], results: [] }))
  }
  const control = controlApi({ path, clock, limits })
  const worker = { ...control, ...control.channel }
  const closes: (() => Promise<void>)[] = []
  const serve = async (verbs: Partial<ChannelDeps['api']>) => {
    const api = { poll: async () => [], report: async () => [], ...verbs } as ChannelDeps['api']
    const socket = await openControlSocket({ directory: path, handler, api, clock, limits, logger })
    closes.push(socket.close)
    return socket
  }
  t.after(async () => {
    worker.close()
    for (const close of closes) await close()
    rmSync(path, { recursive: true })
  })
  const report = (output: unknown) => worker.report({ reports: [{ type: 'done', token: 't', output }] })
  return { path, worker, serve, report, byHttp, logger }
}

test('reports pass an open poll; values, errors and long requests arrive as by HTTP', async t => {
  const { worker, serve, report, byHttp, logger } = fixture(t)
  const { open, opened } = gate()
  const outputs: unknown[] = []
  await serve({
    poll: () => opened.then(() => []),
    report: async ({ reports: [first] }) => {
      if (first!.output === 'full') throw new OverloadedError('the inbox', 1)
      if (first!.output === 'bug') throw new TypeError('secret')
      outputs.push(first!.output)
      return [{}]
    },
  })
  const polled = worker.poll({ queue: 'mail' })
  const sent = [new Date(1), 'x'.repeat(BYTES_MAX / 2), 1]
  assert.deepEqual(await Promise.all(sent.map(report)), [[{}], [{}], [{}]])
  assert.deepEqual(outputs, sent)
  await assert.rejects(report('full'), { code: 'Overloaded', retryable: true })
  await assert.rejects(report('bug'), /failed with an internal error/)
  assert.deepEqual(logger.logged, ['a request on a channel failed unexpectedly'])
  await report('x'.repeat(BYTES_MAX))
  assert.deepEqual(byHttp, ['/activities/report'])
  open()
  assert.deepEqual(await polled, [])
})

test('frames that a chain of promises writes take one system call', async () => {
  const { promise: written, resolve } = Promise.withResolvers<number>()
  const socket = new Duplex({ write: () => resolve(1), writev: frames => resolve(frames.length) })
  for (const number of [1, 2, 3]) {
    await Promise.resolve()
    writeFrame(socket, number, encode(number))
  }
  assert.equal(await written, 3)
})

test('a worker opens a channel to the next runtime on the directory', async t => {
  const { worker, serve, report, byHttp } = fixture(t)
  const earlier = await serve({})
  await worker.poll({ queue: 'mail' })
  await earlier.close()
  await assert.rejects(report(1), { code: 'Unavailable' })
  await serve({ report: async () => [{}] })
  assert.deepEqual(await report(1), [{}])
  assert.deepEqual(byHttp, [])
})

test('a runtime that stops still responds to what it has accepted', async t => {
  const { serve, report } = fixture(t)
  const [arrived, committed] = [gate(), gate()]
  const control = await serve({
    report: () => {
      arrived.open()
      return committed.opened.then(() => [{}])
    },
  })
  const reported = report(1)
  await arrived.opened
  const closed = control.close()
  committed.open()
  assert.deepEqual(await reported, [{}])
  await closed
  await assert.rejects(report(1), { code: 'Unavailable' })
})

test('the poll of a worker that has gone is aborted', async t => {
  const { worker, serve } = fixture(t)
  const [arrived, aborted] = [gate(), gate()]
  await serve({
    poll: async ({ signal }) => {
      arrived.open()
      await once(signal!, 'abort')
      aborted.open()
      return []
    },
  })
  const polled = worker.poll({ queue: 'mail' })
  await arrived.opened
  worker.close()
  await assert.rejects(polled, { code: 'Unavailable' })
  await aborted.opened
})

test('a channel refuses other verbs and damaged bodies, and closes at a frame that is too long', async t => {
  const { path, serve } = fixture(t)
  await serve({})
  const connection = new ControlConnection(path, clock, limits)
  await assert.rejects(connection.tunnel('worker:2'), { code: 'Unavailable' })
  const { socket } = await connection.tunnel(CHANNEL_TARGET)
  socket.on('error', () => {})
  readFrames(socket, BYTES_MAX, (_, body) => socket.emit('response', decode(body)))
  for (const body of [encode({ verb: 'erase', input: {} }), Uint8Array.of(0xdb, 1)]) {
    writeFrame(socket, 1, body)
    const [{ error }] = await once(socket, 'response')
    assert.match(error.message, /^expected one of the verbs poll, report, .*, found /)
  }
  writeFrame(socket, 2, new Uint8Array(BYTES_MAX + 1))
  await new Promise(resolve => socket.once('close', resolve))
})
