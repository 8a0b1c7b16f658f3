import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { activity, defineWorkflow, each, NonRetryableError, starts, step, undo } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, gate } from '#test/support/engine-fixture.ts'
import { getJson, Outside, retryAll, runtimeFor } from '#test/support/retry-fixture.ts'

type Refund = 'steps' | 'parallel' | 'child'

function shop(t: TestContext, down: readonly string[], attempts = 1) {
  const outside = new Outside()
  for (const input of down) outside.down.add(input)
  const call = outside.activity({ retry: { attempts } })
  const refunding = defineWorkflow({
    type: 'refunding',
    version: '1',
    actors: { call },
    *run({ call }) {
      yield* call('void')
      yield* call('refund')
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { call, refunding },
    *run({ call, refunding, all, race, sleep }, refund: Refund) {
      yield* undo(() => call('release'))
      yield* undo(function* () {
        if (refund === 'child') yield* refunding()
        else if (refund === 'parallel')
          yield* race({ both: all([call('refund'), call('void')]), late: sleep('1d') })
        else for (const input of ['void', 'refund']) yield* call(input)
        yield* call('mail')
      })
      yield* sleep('1h')
      yield* call('ship')
    },
  })
  const parent = defineWorkflow({
    type: 'parent',
    version: '1',
    actors: { order },
    *run({ order, allSettled }, handlesErrors: boolean) {
      if (handlesErrors) yield* allSettled([order('steps')])
      else yield* order('steps')
    },
  })
  const runtime = runtimeFor(t, [order, parent])
  const problems = async () => {
    await runtime.advance('2h')
    const { problems } = await getJson(runtime, '/problems')
    return problems.map(({ kind, name }: Record<string, string>) => `${kind} ${name}`)
  }
  return { outside, runtime, order, parent, problems, run: runtime.actor(order, 'o') }
}

const COMPENSATED = ['mail', 'refund', 'release', 'void']

for (const refund of ['steps', 'parallel', 'child'] as const)
  test(`a canceled run with a failed compensation is a problem, and a retry repeats only the failed call: ${refund}`, async t => {
    const { outside, runtime, order, problems, run } = shop(t, ['refund'])
    await run.start(refund)
    await run.cancel('the customer asked')
    // The failure of the refund stops the call beside it, whose result the code gets only in the retry.
    const inDoubt = refund === 'parallel' ? ['inDoubt InDoubt'] : []
    assert.deepEqual(await problems(), ['failed CompensationFailed', ...inDoubt])
    assert.deepEqual(outside.done, ['release', 'void'])
    outside.repair()
    assert.deepEqual(await retryAll(runtime, order), { applied: 1, left: 0, reason: undefined })
    assert.deepEqual(await problems(), [])
    assert.equal((await run.getSnapshot())?.status, 'stopped')
    assert.deepEqual(
      COMPENSATED.map(input => outside.keysOf(input).length),
      [1, 2, 1, 1],
    )
    assert.equal(new Set(outside.keysOf('refund')).size, 1)
  })

test('retries finish several compensations, and never go forward', async t => {
  const { outside, runtime, order, problems, run } = shop(t, ['ship', 'refund', 'release', 'mail'])
  await run.start('steps')
  for (const repaired of ['ship', 'refund', 'release', 'mail']) {
    assert.deepEqual(await problems(), ['failed CompensationFailed'])
    outside.down.delete(repaired)
    await runtime.crash()
    assert.equal((await retryAll(runtime, order)).reason, undefined)
  }
  assert.deepEqual(await problems(), ['failed Error'])
  assert.match((await retryAll(runtime, order)).reason!, /a retry can only finish them/)
  assert.deepEqual(outside.done, COMPENSATED)
  for (const input of COMPENSATED) assert.equal(new Set(outside.keysOf(input)).size, 1)
})

test('a compensation that is retrying is a problem, and delays the older ones', async t => {
  const { outside, problems, run } = shop(t, ['refund'], 1_000)
  await run.start('steps')
  await run.cancel('the customer asked')
  assert.deepEqual(await problems(), ['retrying Error'])
  assert.deepEqual(outside.done, ['void'])
  outside.repair()
  assert.deepEqual(await problems(), [])
  assert.deepEqual(outside.done, COMPENSATED)
})

test('the failed compensation of a child is a problem although its parent handles the error', async t => {
  const { outside, runtime, parent, problems } = shop(t, ['ship', 'refund'])
  await runtime.actor(parent, 'p').start(true)
  assert.deepEqual(await problems(), ['failed CompensationFailed'])
  outside.repair()
  assert.deepEqual(await retryAll(runtime, parent), { applied: 1, left: 0, reason: undefined })
  assert.deepEqual(await problems(), [])
  assert.deepEqual(outside.done, COMPENSATED)
})

test('the retry of a parent does not take a compensated child forward', async t => {
  const { outside, runtime, parent, problems } = shop(t, ['ship'])
  await runtime.actor(parent, 'p').start(false)
  assert.deepEqual(await problems(), ['failed Error'])
  outside.repair()
  assert.match((await retryAll(runtime, parent)).reason!, /its compensations have begun/)
  assert.deepEqual(outside.done, COMPENSATED)
})

test('terminate skips the compensations', async t => {
  const { outside, problems, run } = shop(t, [])
  await run.start('steps')
  await run.terminate('a test order')
  assert.deepEqual([await problems(), outside.done], [[], []])
})

test('a full record begins the compensations, and a retry finishes those that did not fit', async t => {
  const [taken, returned]: [number[], number[]] = [[], []]
  const noting = (list: number[]) =>
    activity(async ({ input }: { input: number }) => String(list.push(input)).padEnd(30_000))
  const hoard = defineWorkflow({
    type: 'hoard',
    version: '1',
    actors: { take: noting(taken), give: noting(returned) },
    *run({ take, give }) {
      for (let item = 0; ; item++) {
        yield* take(item)
        yield* undo(() => give(item))
      }
    },
  })
  const runtime = runtimeFor(t, [hoard], { limits: { recordBytesMax: 1_000_000 } })
  await runtime.actor(hoard, 'h').start()
  await runtime.advance('1h')
  await runtime.actor(hoard, 'h').release({ drop: true })
  await runtime.advance('1h')
  assert.ok(returned.length > 0 && returned.length < taken.length - 1)
  Object.assign(runtime.engine.service.limits, { recordBytesMax: 4_000_000 })
  assert.equal((await retryAll(runtime, hoard)).reason, undefined)
  await runtime.advance('1h')
  assert.deepEqual(returned, taken.toReversed())
})

test('a bug compensates nothing, a cancellation waits for the fix, and a retry finishes an inline refund', async t => {
  const keys: string[] = []
  const address: { zip?: string } = {}
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run({ sleep }) {
      yield* undo(() =>
        step('refund', ({ idempotencyKey }) => {
          if (keys.push(idempotencyKey) === 1) throw new NonRetryableError('the account is closed')
        }),
      )
      yield* step('charge', () => {})
      address.zip!.trim()
      yield* sleep('1d')
    },
  })
  const runtime = runtimeFor(t, [order])
  const run = runtime.actor(order, 'o')
  const problems = async () => {
    await runtime.advance('1h')
    return (await getJson(runtime, '/problems')).problems.map(({ kind }: { kind: string }) => kind)
  }
  await run.start()
  assert.deepEqual(await problems(), ['suspended'])
  await run.cancel('the customer asked')
  assert.deepEqual([await problems(), keys.length], [['suspended'], 0])
  address.zip = '1010'
  await runtime.crash()
  assert.deepEqual(await problems(), ['failed'])
  await retryAll(runtime, order)
  assert.deepEqual([await problems(), keys], [[], [keys[0], keys[0]]])
})

test('a reset skips the compensations that it takes back', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { call: outside.activity() },
    *run({ call, sleep }) {
      yield* sleep('1h')
      yield* undo(() => call('refund'))
      yield* sleep('1d')
    },
  })
  const runtime = runtimeFor(t, [order])
  const run = runtime.actor(order, 'o')
  await run.start()
  await runtime.advance('2h')
  await run.reset({ toSeq: 1, reason: 'a test', rerun: true })
  await run.cancel('the customer asked')
  assert.deepEqual([(await run.getSnapshot())?.status, outside.done], ['stopped', []])
})

test('a canceled parent and its child with a failed compensation can both leave Problems', async t => {
  const { outside, runtime, parent, problems } = shop(t, ['refund'])
  const run = runtime.actor(parent, 'p')
  await run.start(false)
  await run.cancel('the customer asked')
  assert.ok((await problems()).includes('failed CompensationFailed'))
  outside.repair()
  await retryAll(runtime, parent)
  await problems()
  assert.deepEqual(outside.done, COMPENSATED)
  await assert.rejects(run.retry({ harmless: ['call'] }), /its compensations have begun/)
  await run.terminate('its child has refunded')
  assert.deepEqual(await problems(), [])
})

for (const way of ['child', 'grandchild', 'item', 'started actor'] as const)
  test(`a refund waits for the charge of a stopped ${way}`, async t => {
    const [begun, reply] = [gate(), gate()]
    const done: string[] = []
    const pay = defineWorkflow({
      type: 'pay',
      version: '1',
      *run() {
        yield* step('charge', async () => {
          begun.open()
          await reply.opened
          done.push('charge')
        })
      },
    })
    const bill = defineWorkflow({
      type: 'bill',
      version: '1',
      actors: { pay },
      *run({ pay }) {
        yield* pay()
      },
    })
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { pay, bill, payAll: each(pay), start: starts(pay) },
      *run({ pay, bill, payAll, start, key }) {
        yield* undo(() => step('refund', () => done.push('refund')))
        if (way === 'child') yield* pay()
        else if (way === 'grandchild') yield* bill()
        else if (way === 'item') yield* payAll([undefined])
        else yield* start({ key })
      },
    })
    const runtime = new VirtualTimeRuntime({ actors: [order, pay], activityWaitMs: 0 })
    t.after(() => runtime.stop())
    const run = runtime.actor(order, 'o')
    await run.start()
    await begun.opened
    await run.cancel('the customer asked')
    await runtime.advance('10s')
    reply.open()
    await assert.rejects(run.output(), /the customer asked/)
    assert.deepEqual(done, ['charge', 'refund'])
    assertReplays(runtime)
  })

for (const way of ['activity', 'child'] as const)
  test(`a run compensates when an operator drops the error of its ${way}`, async t => {
    const outside = new Outside()
    outside.down.add('ship')
    const call = outside.activity()
    const shipping = defineWorkflow({
      type: 'shipping',
      version: '1',
      actors: { call },
      *run({ call }) {
        return yield* call('ship')
      },
    })
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { call, shipping },
      *run({ call, shipping }) {
        yield* undo(() => call('refund'))
        try {
          yield* way === 'child' ? shipping() : call('ship')
        } catch {
          throw new TypeError('no response')
        }
      },
    })
    const runtime = runtimeFor(t, [order])
    const run = runtime.actor(order, 'o')
    await run.start()
    await runtime.advance('1h')
    assert.deepEqual(outside.done, [])
    await run.release({ drop: true })
    await assert.rejects(run.output(), /an operator dropped/)
    assert.deepEqual(outside.done, ['refund'])
  })

test('the definition of a run says how many compensations a cancellation would begin', async t => {
  const { runtime, parent } = shop(t, [])
  await runtime.actor(parent, 'p').start(false)
  await runtime.advance(0)
  const countOf = async (id: string) =>
    (await getJson(runtime, `/types/parent?withUndoCount=true&ofActor=${id}`)).definition.undoCount
  assert.deepEqual([await countOf('parent/p'), await countOf('parent/p/order')], [0, 2])
})
