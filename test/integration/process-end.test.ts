/** What SIGTERM and a failed journal do to a process. Each program runs in a new one. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { describe, it, type TestContext, test } from 'node:test'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until } from '#test/support/until.ts'

const ENTRY_POINT = new URL('../../runtime/index.ts', import.meta.url)
/** The step `mail` lasts until the test writes a line. The server's part is played by an interval. */
const PRELUDE = `
  import { once } from 'node:events'
  import { rmSync } from 'node:fs'
  import { activity, createRuntime, createWorker, defineWorkflow, step } from '${ENTRY_POINT}'
  const [path] = process.argv.slice(1)
  const welcome = defineWorkflow({ type: 'welcome', version: '1', *run() {
    yield* step('mail', async ({ signal }) => {
      console.log('mailing')
      await once(process.stdin, 'data', { signal })
    })
  } })
  const start = options => createRuntime({ actors: [welcome], path, logger: { warn() {}, error() {} }, ...options })
  const isStopping = async runtime => !(await runtime.fetch(new Request('http://localhost/readyz'))).ok
  setInterval(() => {}, 1000)`

const MAILS = `
  const runtime = await start()
  await runtime.actor(welcome, 'w').start()
  while (!(await isStopping(runtime))) await new Promise(resolve => setTimeout(resolve, 10))
  console.log('stopping')`

function launch(t: TestContext, path: string, program: string, NODE_ENV = '') {
  const args = ['--input-type=module', '-e', `${PRELUDE}\n${program}`, path]
  const child = spawn(process.execPath, args, {
    env: { ...process.env, NODE_ENV, PERDURE_ACCEPT_EPHEMERAL: 'true' },
  })
  t.after(() => child.kill('SIGKILL'))
  const lines: string[] = []
  for (const input of [child.stdout, child.stderr])
    createInterface({ input }).on('line', line => lines.push(line))
  const printed = (line: string) =>
    until(
      () => lines.includes(line) || undefined,
      () => lines.join('\n'),
    )
  return { child, lines, printed, closed: once(child, 'close') }
}

function directoryFor(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

const BYSTANDERS = {
  'no listener': '',
  "a listener that raises the signal again if it is the last, as that of 'signal-exit' does": `
    process.on('SIGTERM', function cleanUp() {
      if (process.listenerCount('SIGTERM') > 1) return
      process.off('SIGTERM', cleanUp)
      process.kill(process.pid, 'SIGTERM')
    })`,
  'a runtime of another copy of Perdure': `
    const copy = await import('${new URL('../../dist/bundle/index.js', import.meta.url)}')
    const idle = copy.defineWorkflow({ type: 'idle', version: '1', *run() {} })
    await copy.createRuntime({ actors: [idle], path: path + '/copy' })`,
}

for (const [name, bystander] of Object.entries(BYSTANDERS))
  test(`SIGTERM lets a running step finish, and then ends a process with ${name}`, async t => {
    const path = directoryFor(t)
    const { child, printed, closed } = launch(t, path, `${bystander}\n${MAILS}`)
    await printed('mailing')
    child.kill('SIGTERM')
    await printed('stopping')
    child.kill('SIGTERM')
    child.stdin.write('sent\n')
    assert.deepEqual(await closed, [null, 'SIGTERM'])

    const next = launch(
      t,
      path,
      `console.log((await (await start()).actor(welcome, 'w').getSnapshot()).status)`,
    )
    await until(() => next.lines[0])
    assert.deepEqual(next.lines, ['done'])
  })

for (const method of ['on', 'once', 'prependOnceListener'])
  test(`SIGTERM is left to a program that listens with '${method}'`, async t => {
    const program = `
      const runtime = await start()
      process.${method}('SIGTERM', async () => {
        console.log('signaled')
        await once(process.stdin, 'data')
        console.log('is stopping:', await isStopping(runtime))
        await runtime.stop()
        console.log('listeners:', process.listenerCount('SIGTERM'))
        process.exit(0)
      })
      console.log('ready')`
    const { child, lines, printed, closed } = launch(t, directoryFor(t), program)
    await printed('ready')
    child.kill('SIGTERM')
    await printed('signaled')
    child.stdin.write('go on\n')
    assert.deepEqual(await closed, [0, null])
    assert.deepEqual(lines.slice(2), ['is stopping: false', `listeners: ${method === 'on' ? 1 : 0}`])
  })

/** Starts the activity `mail` in a worker, or else in the runtime. `running` is the one that runs it. */
const mailsIn = (place: string) => `
  const mail = activity(async ({ signal }) => {
    console.log('mailing')
    await once(process.stdin, 'data', { signal })
    console.log('mailed')
  }, { queue: 'mail' })
  const job = defineWorkflow({ type: 'job', version: '1', actors: { mail }, *run({ mail }) { yield* mail() } })
  const later = defineWorkflow({ type: 'later', version: '1', *run() { yield* step('log', () => console.log('begun')) } })
  const limits = { onceGraceMs: 0, stopMsMax: 100, leaveMsMax: 100 }
  const runtime = await start({ actors: [job, later], limits, queues: ${place === 'worker'} ? 'elsewhere' : undefined })
  const running = ${place === 'worker'} ? await createWorker({ path, queue: 'mail', activities: { mail } }) : runtime`

describe('a running activity ends undisturbed', { concurrency: true }, () => {
  for (const place of ['runtime', 'worker'])
    it(`in a ${place} whose program stops it with a long grace period, although SIGTERM comes twice`, async t => {
      const program = `${mailsIn(place)}
        process.once('SIGTERM', async () => {
          console.log('signaled')
          // The program closes its server first.
          await new Promise(resolve => setTimeout(resolve, 1_000))
          setTimeout(() => console.log('overdue'), 10_000)
          await running.stop({ graceMs: '10m' })
        })
        await runtime.actor(job, 'j').start()`
      const { child, lines, printed, closed } = launch(t, directoryFor(t), program)
      await printed('mailing')
      child.kill('SIGTERM')
      await printed('signaled')
      child.kill('SIGTERM')
      // By now, a stop with the default grace period would have ended the process.
      await Promise.race([printed('overdue'), closed])
      child.stdin.on('error', () => {}).write('sent\n')
      assert.deepEqual(await closed, [null, 'SIGTERM'])
      assert.deepEqual(lines, ['mailing', 'signaled', 'overdue', 'mailed'])
    })

  it('in a worker whose program does not listen, and the runtime beside it records the result, but begins nothing', async t => {
    const path = directoryFor(t)
    const program = `${mailsIn('worker')}
      await runtime.actor(job, 'j').start()
      while (process.listenerCount('SIGTERM') === 1) await new Promise(resolve => setTimeout(resolve, 10))
      await runtime.actor(later, 'l').start()
      console.log('stopping')
      console.log((await runtime.actor(job, 'j').waitFor(({ status }) => status === 'done')).status)`
    const { child, lines, printed, closed } = launch(t, path, program)
    await printed('mailing')
    child.kill('SIGTERM')
    await printed('stopping')
    child.stdin.write('sent\n')
    assert.deepEqual(await closed, [null, 'SIGTERM'])
    assert.deepEqual(lines, ['mailing', 'stopping', 'mailed', 'done'])
  })
})

test('a stop ends its grace period although fake timers are installed', async t => {
  const program = `
    const runtime = await start({ limits: { onceGraceMs: 100 } })
    await runtime.actor(welcome, 'w').start()
    while (process.stdin.listenerCount('data') === 0) await new Promise(setImmediate)
    const { mock } = await import('node:test')
    mock.timers.enable({ apis: ['setTimeout'] })
    await runtime.stop()
    console.log('stopped')`
  await launch(t, directoryFor(t), program).printed('stopped')
})

const failing = (options = '{}') => `
  const runtime = await start(${options})
  rmSync(path, { recursive: true })
  for (let n = 0; await runtime.actor(welcome, 'w-' + n).start().then(() => true, () => false); n++)
    await new Promise(resolve => setTimeout(resolve, 50))
  await new Promise(resolve => setTimeout(resolve, 200))
  console.log('alive')`
const CATCHES = `process.on('uncaughtException', () => console.log('caught'))`

test('a failed journal ends the process with its error', async t => {
  const { lines, closed } = launch(t, directoryFor(t), failing())
  assert.deepEqual(await closed, [1, null])
  assert.match(lines.join('\n'), /Error.*journal/s)
})

test('in production, a failed journal also ends a process that catches uncaught errors', async t => {
  const { lines, closed } = launch(t, directoryFor(t), `${CATCHES}\n${failing()}`, 'production')
  assert.deepEqual([await closed, lines.includes('caught')], [[1, null], true])
})

for (const [name, program, NODE_ENV] of [
  ['a process with onFailed', failing('{ onFailed() {} }'), 'production'],
  ['a test runner that sets NODE_ENV', failing(), 'test'],
  ['a test runner that catches uncaught errors', `${CATCHES}\n${failing()}`, ''],
  ['a development server', failing(), 'development'],
  ['a process with hot reloads', failing("{ ifHeld: 'take' }"), ''],
] as const)
  test(`a failed journal does not end ${name}`, async t => {
    const { lines, printed } = launch(t, directoryFor(t), program, NODE_ENV)
    await printed('alive')
    assert.ok(!lines.includes('caught'))
  })
