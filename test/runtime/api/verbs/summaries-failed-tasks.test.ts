/** A workflow that runs on with a task whose error no code has seen is a problem, for as long as that is so. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { retrySummary } from '#actors/contract/retry-summary.ts'
import { activity, createRuntime, defineWorkflow } from '#runtime/index.ts'
import { directoryFindings } from '#runtime/tools/cli/doctor/directory-findings.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, retryFailed } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const logger = { warn() {}, error() {} }

async function renewCard(): Promise<void> {
  throw new RangeError('card 4242 has expired')
}

function leaseOf(options: object = {}) {
  return defineWorkflow({
    type: 'lease',
    version: '1',
    types: { events: {} as { type: 'RENEW' } | { type: 'LOOK' } | { type: 'NOTE' } },
    actors: { renew: activity(renewCard, { retry: { attempts: 1 } }) },
    ...options,
    *run({ renew, begin, receive, allSettled }, failsAtOnce: boolean) {
      const task = yield* begin(function* () {
        if (failsAtOnce) throw Object.assign(new Error('no plan'), { name: 'PlanError' })
        yield* receive('RENEW')
        yield* renew()
      })
      yield* receive('LOOK')
      yield* allSettled([task])
      yield* receive('LOOK')
    },
  })
}

const lease = leaseOf()
const tenancy = defineWorkflow({
  type: 'tenancy',
  actors: { lease },
  *run({ lease }) {
    yield* lease(true)
  },
})

function virtual(t: TestContext, newest = lease) {
  const rt = new VirtualTimeRuntime({ actors: [newest, tenancy], logger })
  t.after(() => rt.stop())
  const api = () => rt.engine.service.api
  async function listed() {
    await rt.advance(0)
    assertReplays(rt)
    const { problems } = await api().problems({})
    return problems.map(({ kind, activity, name, count }) => `${kind} ${activity} ${name} ${count}`)
  }
  return { rt, api, listed, handle: rt.actor(newest, 'l') }
}

const ONE = ['failed (task) RangeError 1']

test('it is listed with its error until code sees that, also after a crash and a reset', async t => {
  const { rt, api, listed, handle } = virtual(t)
  await handle.start(false)
  await handle.send({ type: 'RENEW' })
  assert.deepEqual(await listed(), ONE)
  const [problem] = (await api().problems({})).problems
  assert.match(problem!.example.error!.stack!, /renewCard/)
  await rt.advance('1h')
  await rt.crash()
  await handle.send({ type: 'NOTE' })
  assert.deepEqual((await api().problems({})).problems, [problem])
  await handle.send({ type: 'LOOK' })
  assert.deepEqual(await listed(), [])
  await handle.reset({ toSeq: 3, reason: 'to after the failure' })
  assert.deepEqual(await listed(), ONE)
  await handle.reset({ toSeq: 1, reason: 'to before it' })
  assert.deepEqual(await listed(), [])
  await handle.send({ type: 'RENEW' })
  assert.deepEqual(await listed(), ONE)
  await handle.terminate('a test')
  assert.deepEqual(await listed(), [])
})

test('an upgrade by migrate replaces it by what the new run has', async t => {
  for (const failsAtOnce of [false, true]) {
    const { rt, listed, handle } = virtual(
      t,
      leaseOf({ version: '2', previous: [lease], migrate: () => failsAtOnce }),
    )
    await rt.engine.service.submit({
      kind: 'start',
      commandId: 's',
      target: 'lease/l',
      input: false,
      version: '1',
    })
    await handle.send({ type: 'RENEW' })
    assert.deepEqual(await listed(), ONE)
    await handle.upgrade()
    assert.deepEqual(await listed(), failsAtOnce ? ['failed (task) PlanError 1'] : [])
  }
})

for (const type of ['lease', 'tenancy'])
  test(`a retry leaves a running ${type === 'lease' ? 'workflow' : 'child'}, and says why`, async t => {
    const { rt, api, listed, handle } = virtual(t)
    await (type === 'lease' ? handle.start(true) : rt.actor(tenancy, 't').start())
    assert.deepEqual(await listed(), ['failed (task) PlanError 1'])
    const { id, example } = (await api().problems({})).problems[0]!
    assert.deepEqual(example.error, { name: 'PlanError', message: 'no plan' })
    const { left, reasons } = await retrySummary(await api().problemMembers({ id }), address =>
      api().previewRetry({ address }),
    )
    assert.equal(left, 1)
    assert.match(reasons[0]!.reason, /still running/)
    assert.deepEqual(await retryFailed(rt, type), { applied: 0, failed: 1 })
    assert.match(
      JSON.stringify(await rt.engine.service.api.get({ address: 'perdure:batch/retry' })),
      /still running/,
    )
  })

test('a journal keeps it, doctor counts it, and an erasure removes it', async t => {
  const { path, remove } = temporaryDirectory()
  const open = () =>
    createRuntime({ authorize: () => true, actors: [lease], path, logger, limits: testLimits })
  let runtime = await open()
  t.after(async () => {
    await runtime.stop()
    remove()
  })
  const get = async (route: string) => (await runtime.fetch(new Request(`http://localhost${route}`))).text()
  await runtime.actor(lease, 'l').start(false)
  await runtime.actor(lease, 'l').send({ type: 'RENEW' })
  const before = await until(async () => (await get('/problems')).match(/.*"\(task\)".*renewCard.*/)?.[0])
  assert.match(await get('/doctor'), /failed tasks.*1 \(lease\/l\)/)
  await runtime.stop()
  const findings = await directoryFindings(path, undefined)
  assert.equal(findings.find(({ about }) => about === 'failed tasks')?.found, '1 (lease/l)')
  runtime = await open()
  await runtime.actor(lease, 'l').send({ type: 'NOTE' })
  assert.equal(await get('/problems'), before)
  await runtime.actor(lease, 'l').erase()
  assert.deepEqual(JSON.parse(await get('/problems')).problems, [])
})
