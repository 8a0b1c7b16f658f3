import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { createMachine } from 'xstate'
import { activity, createWorker, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const DAY = 86_400_000
const logger = { warn() {}, error() {} }

const flaky = activity(
  async ({ attempt }) => {
    await delay(2)
    if (attempt < 3) throw new Error('down')
    return attempt
  },
  { retry: { initialMs: '1h' } },
)

const trial = defineWorkflow({
  type: 'trial',
  actors: { flaky },
  types: { events: {} as { type: 'PAY' } | { type: 'NOTE' } },
  *run({ flaky, sleep, receive }) {
    const began = Date.now()
    const isPaid = (yield* receive('PAY', { timeoutMs: '30d' })) !== undefined
    const days = (Date.now() - began) / DAY
    yield* sleep('1d')
    return { isPaid, days, attempt: yield* flaky() }
  },
})

const light = defineMachine({
  machine: createMachine({
    id: 'light',
    initial: 'red',
    states: {
      red: { after: { [DAY]: 'green' } },
      green: { after: { [DAY]: 'off' } },
      off: { on: { END: 'ended' } },
      ended: { type: 'final' },
    },
  }),
})

test('output() skips timers and retry waits, and lets attempts finish', async () => {
  await using runtime = await createTestRuntime({ actors: [trial], skipTime: true, logger })
  const handle = runtime.actor(trial, 'a')
  await handle.start()
  assert.deepEqual(await handle.output(), { isPaid: false, days: 30, attempt: 3 })
})

test('time stands still while the test does not wait for a state, or keeps sending', async () => {
  await using runtime = await createTestRuntime({ actors: [trial], skipTime: true, logger })
  const handle = runtime.actor(trial, 'a')
  await handle.start()
  await delay(10)
  const output = handle.output()
  await handle.ask({ type: 'NOTE' })
  await handle.getSnapshot()
  await handle.send({ type: 'PAY' })
  await runtime.crash()
  assert.deepEqual(await output, { isPaid: true, days: 0, attempt: 3 })
})

test('waitFor and until skip to their state and no further, past the default timeout', async () => {
  await using runtime = await createTestRuntime({ actors: [light], skipTime: true })
  const handle = runtime.actor(light, 'a')
  await handle.start(undefined, { until: 'green' })
  await runtime.advance(DAY - 1)
  assert.equal((await handle.waitFor('green')).value, 'green')
  assert.equal((await handle.getSnapshot())!.value, 'green')
  assert.equal((await handle.waitFor('off')).value, 'off')
})

test('a timeout that the test gives is virtual time', async () => {
  await using runtime = await createTestRuntime({ actors: [light], skipTime: true })
  const handle = runtime.actor(light, 'a')
  await handle.start(undefined)
  await assert.rejects(handle.waitFor('off', { timeoutMs: '36h' }), { code: 'Timeout' })
  assert.equal((await handle.getSnapshot())!.value, 'green')
})

test('a wait that nothing can end fails and says so', async () => {
  await using runtime = await createTestRuntime({ actors: [light], skipTime: true })
  await runtime.actor(light, 'a').start(undefined)
  await assert.rejects(runtime.actor(light, 'a').output(), {
    code: 'Timeout',
    message: /only an event could end it/,
  })
})

test('time stands still while a worker takes and runs an attempt', async t => {
  const remote = activity(() => delay(20, 'done'), { queue: 'remote', retry: { attempts: 1 } })
  const job = defineWorkflow({
    type: 'job',
    actors: { remote },
    *run({ remote, sleep }) {
      yield* sleep('1s')
      return [yield* remote(), yield* remote()]
    },
  })
  await using runtime = await createTestRuntime({
    actors: [job],
    skipTime: true,
    activityWaitMs: TIMEOUT_MS,
    queues: 'elsewhere',
    logger,
  })
  const server = createServer(runtime.handler).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await using _worker = await createWorker({ url, queue: 'remote', activities: { remote }, logger })
  await runtime.actor(job, 'a').start()
  assert.deepEqual(await runtime.actor(job, 'a').output(), ['done', 'done'])
})

test('a worker stops while the clock stands still', async t => {
  const remote = activity(async () => 'done', { queue: 'remote' })
  const job = defineWorkflow({
    type: 'job',
    actors: { remote },
    *run({ remote }) {
      return yield* remote()
    },
  })
  await using runtime = await createTestRuntime({ actors: [job], queues: 'elsewhere', logger })
  const server = createServer(runtime.handler).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  // Only the end of its open poll can end the stop.
  const limits = { queueRefreshMs: 50, remoteReplyMsMax: 86_400_000 }
  const options = { url, queue: 'remote', activities: { remote }, graceMs: '1d', limits, logger } as const
  const worker = await createWorker(options)
  await runtime.actor(job, 'a').start()
  assert.equal(await runtime.actor(job, 'a').output(), 'done')
  await worker.stop()
})

const WITH_FAKE_TIMERS = `
  import fakeTimers from '@sinonjs/fake-timers'
  const install = () => fakeTimers.install({ now: 5_000 })
  let clock = process.argv[1] === 'before' ? install() : undefined
  const { activity, defineWorkflow } = await import('perdure')
  const { createTestRuntime } = await import('perdure/testing')
  clock ??= install()
  const stamp = activity(async () => new Date())
  const job = defineWorkflow({
    type: 'job',
    actors: { stamp },
    *run({ stamp, sleep }, input) {
      yield* sleep('1d')
      return [input, yield* stamp(), new Date()]
    },
  })
  const runtime = await createTestRuntime({ actors: [job], skipTime: true })
  await runtime.actor(job, 'a').start(new Date())
  await runtime.advance('1h')
  await runtime.crash()
  const output = await runtime.actor(job, 'a').output()
  await runtime.schedule('daily', { cron: '0 9 * * *', timeZone: 'Asia/Tokyo', start: job, missed: 'last', })
  await runtime.advance('1d')
  const jobs = await runtime.count(job)
  await runtime.stop()
  clock.uninstall()
  console.log(JSON.stringify({ output, jobs }))`

for (const when of ['before', 'after'])
  test(`works beside fake timers that are installed ${when} it is imported`, async () => {
    const args = ['--input-type=module', '--eval', WITH_FAKE_TIMERS, when]
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })
    const faked = '1970-01-01T00:00:05.000Z'
    assert.deepEqual(JSON.parse(stdout), { output: [faked, faked, '2026-01-02T00:00:00.000Z'], jobs: 2 })
  })
