import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createRuntime, defineWorkflow, NonRetryableError, type Step, sleep, step } from '#runtime/index.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays } from '#test/support/engine-fixture.ts'

const logger = { warn() {}, error() {} }
const named = { type: 'order', version: '1' } as const
const down = (): never => {
  throw new Error('the gateway is down')
}

test('a step waits out an outage under one key, and gets its function back after a crash', async t => {
  function* pay(cents: number): Step<string> {
    yield* sleep('1h')
    return yield* step('charge', ({ attempt }) => (attempt < 15 ? down() : `paid ${cents}`))
  }
  const order = defineWorkflow({
    ...named,
    *run(_, count: number) {
      return yield* pay(count * (yield* step('price', async () => 450)))
    },
  })
  const intercepted = new Set<string>()
  const rt = await createTestRuntime({
    actors: [order],
    logger,
    aroundActivity(call, next) {
      intercepted.add(call.activity)
      return next()
    },
  })
  t.after(() => rt.stop())
  const actor = rt.actor(order, 'o-1')
  await actor.start(2)
  await rt.advance('61m')
  await actor.waitFor('charge')
  await rt.crash()
  await rt.advance('1h')
  assert.equal(await actor.output(), 'paid 900')
  assert.equal(rt.calls('price').length, 1)
  assert.equal(rt.calls('charge').length, 15)
  assert.equal(new Set(rt.calls('charge').map(call => call.idempotencyKey)).size, 1)
  assert.deepEqual([...intercepted], ['price', 'charge'])
})

test('each call has its own options, and is by default retried without a limit', async t => {
  const order = defineWorkflow({
    ...named,
    *run({ allSettled }) {
      yield* allSettled([
        step('charge', ({ attempt }) => (attempt < 12 ? down() : undefined), { input: 'default' }),
        step('charge', down, { input: 'limited', retry: { attempts: 3 } }),
        step('charge', down, { input: 'once', once: true }),
        step('charge', () => Promise.reject(new NonRetryableError('declined')), { input: 'declined' }),
      ])
    },
  })
  const rt = await createTestRuntime({ actors: [order], logger, skipTime: true })
  t.after(() => rt.stop())
  await rt.actor(order, 'o-1').start()
  await rt.actor(order, 'o-1').output()
  const attempts = Object.fromEntries(rt.calls<string>('charge').map(call => [call.input, call.attempt]))
  assert.deepEqual(attempts, { default: 12, limited: 3, once: 1, declined: 1 })
})

test('a test replaces a step by its name, and is warned of a replacement that nothing has used', async () => {
  const order = defineWorkflow({
    ...named,
    *run() {
      return yield* step('charge', down, { input: 9 })
    },
  })
  const warnings: unknown[] = []
  const rt = await createTestRuntime({
    actors: [order],
    activities: { charge: async ({ input }) => input + 1, refnd: async () => {} },
    logger: { ...logger, warn: (_, message) => void warnings.push(message) },
  })
  await rt.actor(order, 'o-1').start()
  const output = await rt.actor(order, 'o-1').output()
  await rt.stop()
  assert.equal(output, 10)
  assert.match(warnings.join(), /^activities.refnd has replaced nothing/)
})

test('a retry keeps the key of a step, and a reset and a fork run it under new ones', async t => {
  let isDown = true
  const order = defineWorkflow({
    ...named,
    *run({ key }) {
      return yield* step('charge', () => (isDown ? down() : key), { retry: { attempts: 1 } })
    },
  })
  const rt = await createTestRuntime({ actors: [order], logger })
  t.after(() => rt.stop())
  const actor = rt.actor(order, 'o-1')
  await actor.start(undefined, { id: 'webhook' })
  await assert.rejects(actor.output())
  isDown = false
  await actor.retry()
  assert.equal(await actor.output(), 'o-1')
  await actor.reset({ toSeq: 1, reason: 'again', rerun: true })
  await actor.output()
  await actor.fork('o-2', { atSeq: 1, rerun: true })
  assert.equal(await rt.actor(order, 'o-2').output(), 'o-2')
  const keys = rt.calls('charge').map(call => call.idempotencyKey)
  assert.deepEqual(
    keys.map(key => keys.indexOf(key)),
    [0, 0, 2, 3],
  )
})

test('many parallel steps need no replay each, and their names make a bounded number of labels', async t => {
  let runs = 0
  const order = defineWorkflow({
    ...named,
    *run({ all }) {
      runs++
      const steps = Array.from({ length: 150 }, (_, index) => step(`item ${index}`, () => index))
      return (yield* all(steps, { concurrency: 7 })).length
    },
  })
  const path = mkdtempSync(join(tmpdir(), 'perdure-'))
  const rt = await createRuntime({ actors: [order], logger, path, metrics: true })
  t.after(() => rt.stop().then(() => rmSync(path, { recursive: true })))
  await rt.actor(order, 'o-1').start()
  assert.equal(await rt.actor(order, 'o-1').output(), 150)
  assert.ok(runs < 5, `${runs} runs`)
  assert.equal(new Set((await rt.metrics()).match(/src="[^"]*"/g)).size, 101)
})

test('a wrong call of step says what to change', async t => {
  const cases: [() => Step<unknown>, RegExp][] = [
    [() => step('', down), /expected a name/],
    [() => step('sleep', down), /reserved/],
    [() => step('done', down), /reserved/],
    [() => step('charge.2', down), /a dot and a number/],
    [() => step('charge', Promise.reject(new Error()) as never), /expected a plain or async function/],
    [() => step('charge', down, { queue: 'q' } as never), /need an activity/],
    [() => step('charge', down, { attemptMs: -1 }), /step 'charge'.*attemptMs/],
  ]
  const order = defineWorkflow({
    ...named,
    *run(_, index: number) {
      yield* cases[index]![0]()
    },
  })
  const rt = await createTestRuntime({ actors: [order], logger })
  t.after(() => rt.stop())
  for (const [index, [, message]] of cases.entries())
    await assert.rejects(rt.actor(order, 'o-1').start(index), message)
  assert.throws(() => sleep(1), /outside of a workflow/)
})

test('a run that does not replay is suspended at no cost of an attempt, and continues after a rollback', async t => {
  let input: string | undefined = 'tea'
  const order = defineWorkflow({
    ...named,
    *run() {
      return yield* step('charge', ({ attempt }) => (attempt === 1 ? down() : attempt), {
        input,
        retry: { attempts: 2 },
      })
    },
  })
  const rt = await createTestRuntime({ actors: [order], logger })
  t.after(() => rt.stop())
  const actor = rt.actor(order, 'o-1')
  await actor.start()
  await rt.advance(0)
  input = 'coffee'
  await rt.crash()
  await rt.advance('1h')
  await assert.rejects(actor.retry(), /suspended.*gives the step 'charge' another input/)
  input = undefined
  await rt.crash()
  await rt.advance(0)
  assert.equal(await actor.output(), 2)
})

test('the test runtime finds a write that a replay would lose', async t => {
  const order = defineWorkflow({
    ...named,
    context: { cents: 0 },
    *run({ context, key }) {
      const target = key === 'context' ? context : { cents: 0 }
      yield* step('price', () => void target.cents++)
      yield* sleep(1)
      yield* step('charge', () => {}, { input: key === 'input' && target.cents })
    },
  })
  const reports: string[] = []
  const rt = await createTestRuntime({
    actors: [order],
    logger,
    onActorError: report => void reports.push(report.error.message),
  })
  t.after(() => rt.stop())
  for (const key of ['context', 'input', 'harmless']) await rt.actor(order, key).start()
  await rt.advance(1)
  assert.deepEqual(
    reports.map(message => message.includes("the function of 'price'")),
    [true, true],
  )
  assert.equal(rt.calls('charge').length, 1)
})

test('explore finds a step that ignores its key', async () => {
  const explored = (usesKey: boolean) =>
    explore(() => {
      const charges = new Set<unknown>()
      const order = defineWorkflow({
        ...named,
        *run() {
          yield* step('charge', ({ idempotencyKey }) => void charges.add(usesKey ? idempotencyKey : {}))
        },
      })
      return {
        actors: [order],
        async scenario(runtime) {
          await runtime.actor(order, 'o-1').start()
          await runtime.actor(order, 'o-1').output()
        },
        check: () => assert.ok(charges.size <= 1, 'charged twice'),
      }
    })
  await explored(true)
  await assert.rejects(explored(false), /charged twice/)
})

test('the timeline, the waits and the chart of an actor name its steps', async t => {
  const order = defineWorkflow({
    ...named,
    *run() {
      yield* step('reserve tea', () => 'r-1', { input: { sku: 'tea' } })
      yield* step('charge', down)
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [order], logger })
  t.after(() => rt.stop())
  await rt.actor(order, 'o-1').start()
  await rt.advance(0)
  const { api } = rt.engine.service
  const address = 'order/o-1'
  const row = (await api.timeline({ address })).rows.find(({ name }) => name === 'reserve tea')
  assert.deepEqual([row?.kind, row?.input, row?.output], ['activity', { sku: 'tea' }, 'r-1'])
  assert.match(JSON.stringify(await api.waits({ addresses: [address] })), /"path":\["charge"\]/)
  const { chart } = await api.definition({ type: 'order', ofActor: address })
  assert.deepEqual(
    chart?.children.slice(0, 2).map(({ key }) => key),
    ['reserve tea', 'charge'],
  )
})

test('a call keeps its options when the code changes them, and its history still replays', async t => {
  let attempts = 4
  const order = defineWorkflow({
    ...named,
    *run() {
      yield* step('charge', down, { retry: { attempts } })
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [order], logger })
  t.after(() => rt.stop())
  await rt.actor(order, 'o-1').start()
  await rt.advance(0)
  attempts = 1
  await rt.crash()
  await rt.advance('1h')
  assert.equal(rt.calls('charge').length, 4)
  assertReplays(rt)
})

test('after an upgrade, a pending step runs the new function under its old key', async t => {
  const keys = new Set<string>()
  const running = (pay: () => string) =>
    function* () {
      return yield* step('charge', ({ idempotencyKey }) => keys.add(idempotencyKey) && pay())
    }
  const old = defineWorkflow({ ...named, run: running(down) })
  const order = defineWorkflow({ ...named, version: '2', previous: [old], run: running(() => 'paid') })
  const rt = new VirtualTimeRuntime({ actors: [order], logger })
  t.after(() => rt.stop())
  const start = { commandId: 'webhook', target: 'order/o-1', input: undefined, version: '1' }
  await rt.engine.service.submit({ kind: 'start', ...start })
  await rt.advance(0)
  await rt.actor(order, 'o-1').upgrade()
  await rt.advance('1m')
  assert.equal(await rt.actor(order, 'o-1').output(), 'paid')
  assert.deepEqual([rt.calls('charge').length, keys.size], [2, 1])
  assertReplays(rt)
})
