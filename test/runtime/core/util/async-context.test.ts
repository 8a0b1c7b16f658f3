import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { emit, setup } from 'xstate'
import {
  type ActivityArguments,
  activity,
  connect,
  createRuntime,
  createWorker,
  defineMachine,
  defineWorkflow,
} from '#runtime/index.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const tenant = new AsyncLocalStorage<string>()
const TENANTS = ['acme', 'globex', 'initech']
const logger = { warn() {}, error() {} }

function directory(t: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'perdure-context-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  return path
}

for (const client of ['the runtime', 'a client'])
  test(`what serves all requests of ${client} runs in no context, and a listener in its own`, async t => {
    const path = directory(t)
    const seen = new Set<string>()
    const note = (what: string) => void seen.add(`${what}: ${tenant.getStore()}`)
    const work = activity(async ({ input }: ActivityArguments<string>) => note(input), { concurrency: 1 })
    const queued = activity(async () => note('worker'), { queue: 'far' })
    const slow = activity(
      ({ signal }) => new Promise(() => signal.addEventListener('abort', () => note('abort'))),
      { attemptMs: 1, retry: { attempts: 1 } },
    )
    const machine = setup({ actors: { work, queued, slow } }).createMachine({
      id: 'job',
      initial: 'working',
      entry: () => note('action'),
      states: {
        working: { invoke: { src: 'work', input: () => note('step') ?? 'activity', onDone: 'queued' } },
        queued: { invoke: { src: 'queued', onDone: 'slow' } },
        slow: { invoke: { src: 'slow', onError: 'done' } },
        done: { type: 'final', entry: emit({ type: 'DONE' }) },
      },
    })
    const job = defineMachine({ machine, version: '1' })
    const common = { path, logger, limits: testLimits }
    // As in a service that makes them on first use.
    const first = <Made>(make: () => Made) => tenant.run('the first request', make)
    await using runtime = await first(() =>
      createRuntime({
        ...common,
        actors: [job],
        queues: { far: { elsewhere: true } },
        aroundActivity: (_, next) => note('interceptor') ?? next(),
        onActorError: () => note('hook'),
      }),
    )
    await using _ = await first(() => createWorker({ ...common, queue: 'far', activities: { queued } }))
    await using remote = await first(() => connect({ ...common, actors: [job] }))
    const actors = client === 'a client' ? remote : runtime
    let handled = 0
    await first(async () =>
      (await actors.consumerGroup('all', job)).consume(() => note('consumer') ?? void handled++),
    )
    const request = async (name: string) => {
      const handle = actors.actor(job, name)
      handle.subscribe(() => note(`subscriber of ${name}`))
      handle.on('DONE', () => note(`listener of ${name}`))
      await handle.start(undefined)
      await until(() => seen.has(`listener of ${name}: ${name}`) || undefined)
    }
    await Promise.all(TENANTS.map(name => tenant.run(name, request, name)))
    await until(() => handled === TENANTS.length || undefined)
    const shared = ['step', 'action', 'activity', 'worker', 'abort', 'interceptor', 'hook', 'consumer']
    assert.deepEqual(
      seen,
      new Set([
        ...shared.map(what => `${what}: undefined`),
        ...TENANTS.flatMap(name => [`subscriber of ${name}: ${name}`, `listener of ${name}: ${name}`]),
      ]),
    )
  })

test('an activity has the context that the interceptor enters, and no later activity inherits it', async t => {
  const read = activity(async () => tenant.getStore() ?? 'none')
  const report = defineWorkflow({
    type: 'report',
    version: '1',
    actors: { read },
    *run({ read, all }) {
      return yield* all([read(), read()])
    },
  })
  await using runtime = await createRuntime({
    actors: [report],
    path: directory(t),
    limits: testLimits,
    aroundActivity({ actor }, next) {
      if (actor.key === 'acme') tenant.enterWith(actor.key)
      return next()
    },
  })
  const handles = TENANTS.map(name => runtime.actor(report, name))
  await Promise.all(handles.map(handle => handle.start()))
  assert.deepEqual(await Promise.all(handles.map(handle => handle.output())), [
    ['acme', 'acme'],
    ['none', 'none'],
    ['none', 'none'],
  ])
})

test("the condition of a wait runs in the waiting request's context", async t => {
  const machine = setup({}).createMachine({
    id: 'door',
    initial: 'closed',
    states: { closed: { on: { OPEN: 'open' } }, open: {} },
  })
  const door = defineMachine({ machine, version: '1' })
  await using runtime = await createRuntime({ actors: [door], path: directory(t), limits: testLimits })
  const handle = runtime.actor(door, 'd')
  await handle.start(undefined)
  const seen = new Set<string | undefined>()
  const opened = tenant.run('acme', () =>
    handle.waitFor(({ value }) => seen.add(tenant.getStore()) && value === 'open'),
  )
  await until(() => seen.size > 0 || undefined)
  await tenant.run('globex', () => handle.send({ type: 'OPEN' }))
  await opened
  assert.deepEqual(seen, new Set(['acme']))
})

test('the context is empty also if Perdure is loaded within a request', async () => {
  const program = `
    import { AsyncLocalStorage } from 'node:async_hooks'
    import { readFileSync } from 'node:fs'
    import { createRequire } from 'node:module'
    import { transformSync } from '${import.meta.resolve('esbuild')}'
    const file = new URL('${import.meta.resolve('../../../../runtime/core/util/async-context.ts')}')
    const { code } = transformSync(readFileSync(file, 'utf8'), { format: 'cjs', loader: 'ts' })
    const [tenant, module] = [new AsyncLocalStorage(), {}]
    tenant.run('acme', () => new Function('module', 'require', code)(module, createRequire(file)))
    console.log(String(module.exports.inEmptyContext(() => tenant.getStore())))`
  const withHooks = ['--no-async-context-frame'].filter(flag => process.allowedNodeEnvironmentFlags.has(flag))
  for (const flags of [[], withHooks]) {
    const { stdout } = await promisify(execFile)(process.execPath, [
      ...flags,
      '--input-type=module',
      '-e',
      program,
    ])
    assert.equal(stdout, 'undefined\n')
  }
})
