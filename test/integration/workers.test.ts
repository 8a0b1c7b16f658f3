/** Workers of an embedded runtime: through its data directory, over HTTP, and in Python. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { isHeartbeat } from '#runtime/core/engine/step/calls/attempt-operations.ts'
import {
  type ActivityOptions,
  activity,
  createRuntime,
  createWorker,
  type RuntimeOptions,
  type WorkerOptions,
} from '#runtime/index.ts'
import { gate, historyOf, listeningLogger } from '#test/support/engine-fixture.ts'
import { lacks } from '#test/support/programs.ts'
import { startPythonWorker } from '#test/support/python-worker.ts'
import { queuedJob, startJobs, type Work } from '#test/support/queued-job.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

async function fixture(t: TestContext, options: ActivityOptions = {}, own?: Work) {
  const job = queuedJob({ queue: 'mail', attemptMs: TIMEOUT_MS, ...options }, own)
  const path = mkdtempSync(join(tmpdir(), 'perdure-workers-'))
  const logger = listeningLogger()
  const limits = { ...testLimits, queueRefreshMs: 50 }
  const start = (more: Partial<RuntimeOptions> = {}) =>
    createRuntime({
      authorize: () => true,
      actors: [job],
      path,
      queues: 'elsewhere',
      metrics: true,
      logger,
      limits,
      ...more,
    })
  const server = createServer((request, response) => {
    if (request.url!.startsWith('/private/') && request.headers.authorization !== 'secret')
      return response.writeHead(401).end()
    const wait = request.url === '/activities/report' ? made.reportsPass : Promise.resolve()
    request.url = request.url!.replace(/^\/private/, '')
    return void wait.then(() => made.runtime.handler(request, response))
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const worker = (run: Work, more: Partial<WorkerOptions> = {}) => {
    const common = {
      queue: 'mail',
      activities: { mail: activity(run) },
      leaseMs: TIMEOUT_MS,
      logger,
      limits,
    }
    return createWorker({ ...('url' in more ? {} : { path }), ...common, ...more } as WorkerOptions)
  }
  const made = { job, url, logger, worker, start, runtime: await start(), reportsPass: Promise.resolve() }
  t.after(async () => {
    await made.runtime.stop()
    server.close().closeAllConnections()
    rmSync(path, { recursive: true })
  })
  return made
}

test('workers share a queue, each within its concurrency, and metrics show waiting tasks', async t => {
  const { job, runtime, url, worker } = await fixture(t)
  const outputs = await startJobs(runtime, job, 12)
  const { open, opened } = gate()
  const begun: string[] = []
  const as =
    (name: string): Work =>
    async ({ input }) => {
      begun.push(name)
      await opened
      return new Date(input as number)
    }
  await using _near = await worker(as('path'), { concurrency: 2 })
  await using _far = await worker(as('url'), {
    url: `${url}/private/`,
    headers: { authorization: 'secret' },
    concurrency: 3,
  })
  await until(() => begun.length >= 5 || undefined)
  const metrics = await runtime.metrics()
  assert.deepEqual(begun.sort(), ['path', 'path', 'url', 'url', 'url'])
  for (const [name, value] of Object.entries({
    waiting: '7\n',
    running: '5\n',
    wait_seconds_count: '5\n',
    oldest_seconds: '(?!0\n)',
  }))
    assert.match(metrics, new RegExp(`perdure_queue_${name}{queue="mail",src="mail"} ${value}`))
  open()
  assert.deepEqual(
    await outputs(),
    Array.from({ length: 12 }, (_, n) => new Date(n)),
  )
})

test('a slot is free before its result is confirmed, but a worker holds at most two leases for each', async t => {
  const w = await fixture(t)
  const outputs = await startJobs(w.runtime, w.job, 6)
  const { open, opened } = gate()
  w.reportsPass = opened
  let begun = 0
  await using _first = await w.worker(async () => ++begun && 'first', { url: w.url, concurrency: 2 })
  await until(() => begun >= 4 || undefined)
  await using _second = await w.worker(async () => 'second')
  await w.runtime.actor(w.job, '5').output()
  open()
  assert.deepEqual(await outputs(), ['first', 'first', 'first', 'first', 'second', 'second'])
})

test('a stopping worker hands over attempt and heartbeat; the next survives a runtime restart', async t => {
  const w = await fixture(t, { retry: { attempts: 1 } })
  await startJobs(w.runtime, w.job, 1)
  const [first, second, finish] = [gate(), gate(), gate()]
  const old = await w.worker(
    async ({ heartbeat, signal }) => {
      for (const page of [1, 2]) heartbeat(page)
      first.open()
      await delay(TIMEOUT_MS, undefined, { signal })
    },
    { graceMs: 0 },
  )
  await first.opened
  await old.stop()
  await using _next = await w.worker(async ({ attempt, lastHeartbeat }) => {
    second.open()
    await finish.opened
    return { attempt, lastHeartbeat }
  })
  await second.opened
  await w.runtime.stop()
  finish.open()
  w.runtime = await w.start()
  assert.deepEqual(await w.runtime.actor(w.job, '0').output(), { attempt: 1, lastHeartbeat: 2 })
})

test("a worker's errors follow the actor's policy, and its live events reach listeners in order", async t => {
  const { job, runtime, worker, logger } = await fixture(t, {
    retry: { initialMs: 0, nonRetryable: ['Bounced'] },
  })
  class Bounced extends Error {}
  const outputs = await startJobs(runtime, job, 1)
  const heard: unknown[] = []
  runtime.actor(job, '0').on('SENT' as never, event => heard.push(Reflect.get(event, 'n')))
  await using _worker = await worker(async ({ attempt, emit }) => {
    if (attempt === 1) throw new Error('busy')
    for (let n = 0; n < 250; n++) emit({ type: 'SENT', n } as never)
    throw new Bounced(`bounced at ${attempt}`)
  })
  assert.deepEqual(await outputs(), ['bounced at 2'])
  assert.deepEqual(heard, [...Array(250).keys()])
  assert.ok(logger.logged.includes('an activity failed'))
})

test('a worker renews its lease by itself, and aborts the attempt of an actor that has ended', async t => {
  const { job, runtime, worker } = await fixture(t, { retry: { attempts: 1_000, maxMs: 100 } })
  await startJobs(runtime, job, 1)
  const signals: AbortSignal[] = []
  await using _worker = await worker(({ signal }) => new Promise(() => signals.push(signal)), {
    leaseMs: 600,
  })
  const handle = runtime.actor(job, '0')
  await until(async () => (await historyOf(handle)).filter(({ command }) => isHeartbeat(command))[1])
  await handle.terminate('test')
  await until(() => signals.every(signal => signal.aborted) || undefined)
})

test('an attempt that a worker hands off frees its slot and is completed by its token', async t => {
  const { job, runtime, url, worker } = await fixture(t)
  const outputs = await startJobs(runtime, job, 2)
  const tokens: string[] = []
  const handOff: Work = call => {
    tokens.push(call.token)
    return call.elsewhere()
  }
  const running = await worker(handOff, { concurrency: 1 })
  await until(() => tokens[1])
  await running.stop()
  for (const token of tokens)
    await fetch(`${url}/activities/${token}/done`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"output":1}',
    })
  assert.deepEqual(await outputs(), [1, 1])
})

test('an attempt started by the runtime goes to a worker after a restart with queues elsewhere', async t => {
  const begun = gate()
  const w = await fixture(t, {}, ({ signal }) => {
    begun.open()
    return delay(TIMEOUT_MS, undefined, { signal })
  })
  await w.runtime.stop()
  w.runtime = await w.start({ queues: undefined })
  await startJobs(w.runtime, w.job, 1)
  await begun.opened
  await w.runtime.stop()
  w.runtime = await w.start()
  await using _worker = await w.worker(async ({ attempt }) => attempt)
  assert.equal(await w.runtime.actor(w.job, '0').output(), 1)
})

test('a worker with bad options or no runtime fails at startup with the reason', async t => {
  const { url, worker, runtime } = await fixture(t)
  const refused = (options: object, message: RegExp) =>
    assert.rejects(
      worker(async () => 1, options),
      message,
    )
  await refused({ url: `${url}/private` }, /status 401/)
  await refused({ url: 'nowhere' }, /option url/)
  await refused({ path: undefined }, /exactly one/)
  await refused({ activities: { mail: () => 1 } }, /option activities\.mail/)
  await refused({ concurrency: 0 }, /option concurrency/)
  await runtime.stop()
  await assert.rejects(
    worker(async () => 1),
    { code: 'Unavailable' },
  )
})

test('the Python worker of the manual reports results and errors', {
  skip: await lacks('python3'),
}, async t => {
  const { job, runtime, url } = await fixture(t, { retry: { nonRetryable: ['KeyError'] } })
  const handles = ['good', 'bad'].map(key => runtime.actor(job, key))
  await handles[0]!.start({ to: 'ann' })
  await handles[1]!.start({})
  const kill = startPythonWorker(url)
  assert.deepEqual(await Promise.all(handles.map(handle => handle.output())).finally(kill), [
    'sent to ann',
    "'to'",
  ])
})

test('`stop` takes another grace period than the worker was created with', async t => {
  const { job, runtime, worker } = await fixture(t)
  const began = gate()
  const finish = gate()
  const one = await worker(
    async ({ signal }) => {
      began.open()
      await finish.opened
      return signal.aborted
    },
    { graceMs: 0 },
  )
  const outputs = await startJobs(runtime, job, 1)
  await began.opened
  const stopped = one.stop({ graceMs: '1h' })
  await startJobs(runtime, job, 1, 1)
  finish.open()
  await stopped
  assert.deepEqual(await outputs(), [false])
})

test("with onStop: 'wait' a cancelled workflow aborts the attempt on a worker, and ends after it", async t => {
  const { job, runtime, worker } = await fixture(t, { onStop: 'wait' })
  const [began, aborted, end] = [gate(), gate(), gate()]
  await using _ = await worker(async ({ signal, heartbeat }) => {
    signal.addEventListener('abort', () => aborted.open())
    await began.opened
    heartbeat('once more')
    await end.opened
  })
  const handle = runtime.actor(job, 'j')
  await handle.start(undefined)
  await until(async () => (await handle.pending()).find(({ state }) => state === 'elsewhere'))
  await handle.cancel('a test')
  began.open()
  await aborted.opened
  assert.equal((await handle.getSnapshot())?.status, 'active')
  end.open()
  assert.equal((await handle.waitFor('done', { timeoutMs: TIMEOUT_MS })).status, 'stopped')
})

test("a worker's error keeps its name, its fields and the errors that it has collected", async t => {
  const { job, runtime, url, worker } = await fixture(t, { retry: { attempts: 1 } })
  class Bounced extends Error {
    readonly retry = 'tomorrow'
    readonly errors = [new RangeError('full')]
    readonly request = { headers: 'SECRET' }
  }
  for (const [key, where] of [{}, { url }].entries()) {
    await using _worker = await worker(() => Promise.reject(new Bounced('no')), where)
    await (await startJobs(runtime, job, 1, key))()
    const history = await historyOf(runtime.actor(job, String(key)))
    const errors = history.flatMap(({ command }) =>
      command.kind === 'result' && command.outcome.status === 'error' ? command.outcome.error : [],
    )
    const collected = [{ name: 'RangeError', message: 'full', errorClasses: ['RangeError'] }]
    assert.deepEqual(errors, [
      { name: 'Bounced', message: 'no', errors: collected, retry: 'tomorrow', errorClasses: ['Bounced'] },
    ])
  }
})
