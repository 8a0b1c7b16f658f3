/** An operator sees failed actors, and retries or dismisses them, embedded and in a cluster. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { type AnyDefinition, defineMachine, defineWorkflow, starts, step } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { getJson, Outside, runtimeFor } from '#test/support/retry-fixture.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

async function started(t: TestContext, actors: AnyDefinition[], isCluster: boolean) {
  const { path, remove } = temporaryDirectory()
  const server = isCluster ? await startNatsServer() : undefined
  const runtime = await startRuntime({
    actors,
    path,
    metrics: true,
    limits: memberLimits,
    logger: { warn() {}, error() {} },
    ...(server && { cluster: { servers: server.url, shards: 2, member: 'a' } }),
  })
  t.after(() =>
    runtime
      .stop()
      .finally(() => server?.stop())
      .finally(remove),
  )
  return runtime
}

function shop(outside: Outside) {
  const payment = defineWorkflow({
    type: 'payment',
    version: '1',
    actors: { charge: outside.activity(), markFailed: outside.activity(), release: outside.activity() },
    *run({ charge, markFailed, release, key }) {
      try {
        yield* charge(key)
      } catch (error) {
        yield* markFailed('mark')
        if (key === 'released') yield* release('release')
        throw error
      }
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { pay: starts(payment) },
    *run({ pay, key }) {
      yield* pay({ key })
    },
  })
  return { order, payment }
}

for (const isCluster of [false, true])
  test(`failed actors are counted, explained, resumed and dismissed${isCluster ? ' in a cluster' : ''}`, async t => {
    const outside = new Outside()
    const { order, payment } = shop(outside)
    const runtime = await started(t, [order, payment], isCluster)
    for (const key of ['a', 'b', 'released', 'settled']) {
      outside.down.add(key)
      await runtime.actor(order, key).start(undefined, { until: 'done' })
    }
    outside.repair()
    await runtime.actor(order, 'settled').terminate('settled by hand')
    await until(
      async () => (await getJson(runtime, '/problems?type=order')).problems[0].count === 3 || undefined,
    )
    assert.match(await runtime.metrics(), /^perdure_failed_actors_total\{type="order"\} 4$/m)
    assert.match(
      JSON.stringify(await getJson(runtime, '/actors/order/a/why')),
      /has failed in pay with Error: the service is down/,
    )

    const harmless = ['markFailed']
    await assert.rejects(runtime.actor(order, 'a').retry(), /If 'markFailed' undid nothing/)
    await assert.rejects(
      runtime.actor(order, 'a').retry({ harmless: 'markFailed' as never }),
      /must be an array/,
    )
    assert.equal(await runtime.actor(order, 'a').retry({ harmless }), 1)
    const batch = await runtime.batch('again', order, { status: 'error' }, { retry: { harmless } })
    assert.deepEqual(await batch.output(), { matched: 3, applied: 1, skipped: 1, failed: 1 })
    assert.match((await batch.getSnapshot())!.context.failure!, /'release' had succeeded/)
    for (const key of ['a', 'b']) {
      await runtime.actor(order, key).output()
      const [first, ...later] = outside.keysOf(key)
      assert.deepEqual(later, [first])
    }
    await (await runtime.batch('dismiss', order, { status: 'error' }, { terminate: 'given up' })).output()
    assert.deepEqual((await getJson(runtime, '/problems?type=order')).problems, [])
  })

test('the retry of a handle resumes a failed actor, except with `resume: false`', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act }) {
      return yield* act('ship')
    },
  })
  const handle = runtimeFor(t, [order]).actor(order, 'o')
  outside.down.add('ship')
  await handle.start(undefined, { until: 'done' })
  outside.repair()
  assert.deepEqual([await handle.retry({ resume: false }), await handle.retry()], [0, 1])
  assert.equal(await handle.output(), 'did ship')
})

test('why names the events of the deepest state first', async t => {
  const open = {
    on: { NOTE: {}, EDIT: {}, CANCEL: {} },
    initial: 'review',
    states: { review: { on: { APPROVE: {}, REFUSE: {} } } },
  }
  const order = defineMachine({
    version: '1',
    machine: createMachine({ id: 'order', initial: 'open', states: { open } }),
  })
  const runtime = runtimeFor(t, [order])
  await runtime.actor(order, 'o').start(undefined)
  assert.match(
    JSON.stringify(await getJson(runtime, '/actors/order/o/why')),
    /waits for APPROVE, REFUSE, NOTE or 2 more/,
  )
})

test('a handle and a batch continue suspended actors, and say so if the bug is still there', async t => {
  let hasBug = true
  const packing = defineWorkflow({
    type: 'packing',
    version: '1',
    *run({ sleep }) {
      yield* sleep('1s')
      if (hasBug) throw new TypeError('no box')
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { packing },
    *run({ packing }) {
      yield* packing()
    },
  })
  const runtime = runtimeFor(t, [order, packing])
  const handles = [
    runtime.actor(order, 'o'),
    runtime.actor(packing, 'a'),
    runtime.actor(packing, 'b'),
    runtime.actor(order, 'p'),
  ]
  const retryAll = async (id: string) => (await runtime.batch(id, packing, {}, { retry: true })).output()
  for (const handle of handles) await handle.start()
  await runtime.advance('1m')
  await assert.rejects(handles[0]!.retry(), /no box/)
  assert.deepEqual(await retryAll('early'), { matched: 2, applied: 0, skipped: 0, failed: 2 })
  hasBug = false
  assert.deepEqual([await handles[0]!.retry(), await handles[1]!.retry()], [1, 1])
  assert.equal((await retryAll('fixed')).applied, 1)
  await runtime.actor(order, 'healthy').start()
  const parents = await runtime.batch('parents', order, {}, { retry: true })
  assert.deepEqual(await parents.output(), { matched: 1, applied: 1, skipped: 0, failed: 0 })
  for (const handle of handles) await handle.output()
})

test('inline steps are retried like activities: in parallel, corrected and harmless', async t => {
  let zip = ''
  const done: string[] = []
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run({ allSettled }) {
      const [shipped] = yield* allSettled([
        step('ship', async () => done.push(zip || assert.fail('no zip')), {
          input: zip,
          retry: { attempts: 1 },
        }),
        step('mail', async ({ attempt }) => done.push(attempt > 1 ? 'mail' : assert.fail('busy'))),
      ])
      if (shipped.status === 'fulfilled') return
      yield* step('markFailed', async () => done.push('mark'))
      throw shipped.reason
    },
  })
  const runtime = runtimeFor(t, [order], { isCodeChanged: true })
  const handle = runtime.actor(order, 'o')
  await handle.start()
  await runtime.advance('1h')
  zip = '1010'
  await runtime.crash()
  await handle.retry({ harmless: ['markFailed'] })
  await handle.output()
  assert.deepEqual(done, ['mail', 'mark', '1010'])
})

for (const trouble of ['failed', 'suspended'])
  test(`after the retry of a ${trouble} run, a due deadline prevents the attempt`, async t => {
    const outside = new Outside()
    outside.down.add('charge')
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { call: outside.activity() },
      *run({ call, race, sleep }) {
        function* pay() {
          yield* sleep('1s')
          if (trouble === 'suspended' && outside.down.size > 0) throw new TypeError('no card')
          yield* call('charge')
        }
        yield* race({ paid: pay(), late: sleep(new Date(Date.now() + 60_000)) })
      },
    })
    const runtime = runtimeFor(t, [order])
    const handle = runtime.actor(order, 'o')
    await handle.start()
    await runtime.advance('1h')
    outside.repair()
    assert.equal(await handle.retry(), 1)
    await handle.output()
    assert.equal(outside.attempts.length, trouble === 'failed' ? 1 : 0)
  })
