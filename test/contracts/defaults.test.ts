/** What definitions, activities and consumers do without options. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type AnyActorLogic, createMachine, fromPromise } from 'xstate'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import type { ActivitySource } from '#actors/model/logic.ts'
import { QueueWorker } from '#runtime/addons/worker/queue-worker.ts'
import {
  type ActivityOptions,
  type AnyDefinition,
  activity,
  createRuntime,
  createWorker,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  NonRetryableError,
  step,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, deadLetters, gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'

const quiet = { warn() {}, error() {} }

function open(t: TestContext, ...actors: AnyDefinition[]) {
  const logged: string[] = []
  const logger = { ...quiet, warn: (...line: unknown[]) => void logged.push(JSON.stringify(line)) }
  const rt = new VirtualTimeRuntime({ actors, logger, activityWaitMs: 20, limits: { digestEvery: 1 } })
  t.after(() => rt.stop())
  return Object.assign(rt, { logged })
}

async function inDirectory(run: (path: string) => Promise<void>): Promise<void> {
  const path = mkdtempSync(join(tmpdir(), 'perdure-defaults-'))
  await run(path).finally(() => rmSync(path, { recursive: true, force: true }))
}

const failing = (options?: ActivityOptions, error = new Error('503')) =>
  activity(() => Promise.reject(error), options)

const calling = (type: string, job: AnyActorLogic | AnyDefinition) =>
  defineWorkflow({
    type,
    version: '1',
    actors: { job: job as AnyActorLogic },
    *run({ job }) {
      yield* job([0])
    },
  })

const invoking = (src: AnyActorLogic) =>
  createMachine({
    id: 'machine',
    initial: 'calling',
    states: { calling: { invoke: { src, onDone: 'end' } }, end: { type: 'final' } },
  })

test('each function that defines an actor refuses what belongs to another, and messages name the function that was called', () => {
  const machine = createMachine({ id: 'door' })
  const store = { context: {}, on: {} }
  assert.throws(
    () => defineMachine({ type: 'a', store } as never),
    /defineMachine takes no store: use defineStore/,
  )
  assert.throws(() => defineStore({ machine } as never), /defineStore takes no machine: use defineMachine/)
  assert.throws(() => defineMachine(machine as never), /write defineMachine\(\{ machine \}\)/)
  for (const define of [defineMachine, defineStore, defineWorkflow])
    assert.throws(() => Reflect.apply(define, undefined, [{ verison: '1' }]), {
      message: new RegExp(`^${define.name} has no option`),
    })
})

test('an activity is retried without a limit wherever it is called, unless its options set one', async t => {
  const down = failing()
  const machine = invoking(down)
  const defined = defineMachine({ machine })
  const cases = {
    waits: [
      down,
      machine,
      each(machine),
      each(down),
      defined,
      defined.machine,
      each(defined),
      invoking(defined.machine),
      calling('c', down).machine,
    ],
    ends: [failing({ retry: { attempts: 12 } }), failing({ once: true }), failing({ overallMs: '1m' })],
  }
  const parents = Object.entries(cases).flatMap(([expected, jobs]) =>
    jobs.map((job, index) => calling(`${expected}-${index}`, job)),
  )
  const rt = open(t, ...parents)
  for (const parent of parents) await rt.actor(parent, 'a').start()
  await rt.advance('5m')
  for (const parent of parents)
    assert.equal(
      (await rt.actor(parent, 'a').getSnapshot())?.status === 'active',
      parent.type.startsWith('waits'),
      parent.type,
    )
  assertReplays(rt)
  const fingerprintWith = (job: AnyActorLogic | AnyDefinition) => calling('p', job)[behavior].fingerprint
  assert.equal(fingerprintWith(each(defined)), fingerprintWith(each(machine)))
})

test('no default flattens a long first wait or cuts a long attempt', async t => {
  const slow = calling('slow', failing({ retry: { attempts: 5, initialMs: '1d' } }))
  const signed = calling(
    'signed',
    activity(({ elsewhere }) => elsewhere(), { attemptMs: '30d' }),
  )
  const rt = open(t, slow, signed)
  for (const definition of [slow, signed]) await rt.actor(definition, 'a').start()
  await rt.advance('170h')
  for (const definition of [slow, signed])
    assert.equal((await rt.actor(definition, 'a').getSnapshot())?.status, 'active')
})

test('waits grow only to a given retry.maxMs', async t => {
  const brisk = calling('brisk', failing({ retry: { attempts: 12, maxMs: '1s' } }))
  const rt = open(t, brisk)
  await rt.actor(brisk, 'a').start()
  await rt.advance('12s')
  assert.equal(rt.calls('job').length, 12)
})

test('a plain promise has no time limit, and is repeated after a crash but not after an error', async t => {
  const reply = gate()
  let calls = 0
  const order = defineMachine({
    machine: invoking(
      fromPromise(async () => {
        calls++
        await reply.opened
        throw new Error('504')
      }),
    ),
  })
  const rt = open(t, order)
  await rt.actor(order, 'a').start(undefined)
  await rt.advance('8d')
  assert.equal(calls, 1)
  await rt.crash()
  reply.open()
  await assert.rejects(rt.actor(order, 'a').output(), /504/)
  assert.equal(calls, 2)
  assertReplays(rt)
})

class Declined extends Error {}
class Stolen extends Declined {}

const catching = (job: AnyActorLogic | AnyDefinition, expected: typeof Declined) =>
  defineWorkflow({
    type: 'catching',
    version: '1',
    actors: { job: job as AnyActorLogic },
    *run({ job }) {
      try {
        return yield* job(undefined)
      } catch (error) {
        return error instanceof expected
      }
    },
  })

test('a listed class and NonRetryableError are instances in catch and onError, also from a child', async t => {
  const stolen = failing({ retry: { nonRetryable: [Declined] } }, new Stolen())
  const machine = createMachine({
    id: 'machine',
    initial: 'calling',
    output: true,
    states: {
      calling: {
        invoke: {
          src: stolen,
          onError: { guard: ({ event }) => event.error instanceof Declined, target: 'end' },
        },
      },
      end: { type: 'final' },
    },
  })
  const definitions: AnyDefinition[] = [
    defineWorkflow({
      type: 'inline',
      version: '1',
      *run() {
        try {
          return yield* step('charge', () => Promise.reject(new Stolen()), {
            retry: { nonRetryable: [Declined] },
          })
        } catch (error) {
          return error instanceof Declined
        }
      },
    }),
    catching(calling('child', stolen), Declined),
    catching(failing({}, new NonRetryableError('no')), NonRetryableError),
    defineMachine({ machine }),
    defineMachine({ machine, executor: 'reference' }),
  ]
  for (const definition of definitions) {
    const rt = open(t, definition)
    await rt.actor(definition, 'a').start(undefined)
    assert.equal(await rt.actor(definition, 'a').output(), true)
    assertReplays(rt)
  }
})

test('a worker gets more than ten attempts, and its NonRetryableError ends them', () =>
  inDirectory(async path => {
    const job = activity(
      ({ attempt }) => Promise.reject(attempt < 12 ? new Error('503') : new NonRetryableError('no')),
      { queue: 'jobs', retry: { initialMs: 0 } },
    )
    const order = catching(job, NonRetryableError)
    await using runtime = await createRuntime({
      actors: [order],
      path,
      logger: quiet,
      queues: { jobs: { elsewhere: true } },
    })
    await using _ = await createWorker({ path, queue: 'jobs', activities: { job }, logger: quiet })
    await runtime.actor(order, 'a').start()
    assert.equal(await runtime.actor(order, 'a').output(), true)
  }))

const paid = defineWorkflow({
  type: 'paid',
  types: { events: {} as { type: 'PAID' } },
  version: '1',
  input: z.object({ cents: z.number(), sku: z.string(), count: z.number().default(1) }),
  *run({ receive }) {
    yield* receive('PAID')
  },
})
const INPUT = { cents: 1, sku: 'a' }

test('a second start with another input and an event for an ended actor are refused, and repeats are not', async t => {
  const rt = open(t, paid)
  const order = rt.actor(paid, 'a')
  const other = { ...INPUT, cents: 2 }
  await Promise.all([order.start(INPUT), assert.rejects(order.start(other), { code: 'AlreadyExists' })])
  // The record then forgets the start.
  await rt.advance('8d')
  await order.send({ type: 'PAID' }, { id: 'hook' })
  assert.equal((await order.start({ sku: 'a', cents: 1 })).created, false)
  await assert.rejects(order.start(other), { code: 'AlreadyExists', message: /reopen: 'ended'/ })
  assert.equal((await order.send({ type: 'PAID' }, { id: 'hook' })).duplicate, true)
  await assert.rejects(order.send({ type: 'PAID' }, { start: INPUT }), { code: 'NotHandled' })
  assert.equal(deadLetters(rt).length, 0)
  const command = { kind: 'message', commandId: 'late', target: order.id, event: { type: 'PAID' } } as const
  await new Promise(respond =>
    rt.engine.shard.host.deliver({ command, bytes: 0, wantsNoReply: true, respond }),
  )
  assert.deepEqual(
    deadLetters(rt).map(({ error }) => error.code),
    ['NotHandled'],
  )
  assertReplays(rt)
})

test('a second start is a repeat if its schema makes the same input of it', async t => {
  const signup = defineWorkflow({ type: 'signup', version: '1', input: z.string().toLowerCase(), *run() {} })
  const handle = open(t, signup).actor(signup, 'a')
  await handle.start('Ann')
  assert.equal((await handle.start('ANN')).created, false)
  await assert.rejects(handle.start('Bob'), { code: 'AlreadyExists' })
})

test('an event can be sent again exactly while a reset has undone it', async t => {
  const rt = open(t, paid)
  const order = rt.actor(paid, 'a')
  const isDuplicate = async () => (await order.send({ type: 'PAID' }, { id: 'hook' })).duplicate
  await order.start(INPUT)
  await isDuplicate()
  for (const [resets, expected] of [
    [[1], false],
    [[2], true],
    [[1, 2], true],
    [[3], false],
  ] as const) {
    for (const toSeq of resets) await order.reset({ toSeq, reason: 'a fix' })
    await rt.crash()
    assert.equal(await isDuplicate(), expected, `after resets to ${resets}`)
  }
  assertReplays(rt)
})

for (const hold of ['pause', 'quarantine'])
  test(`after a ${hold}, a due deadline prevents the attempt, and another due timer only precedes it`, async t => {
    const charged: string[] = []
    const charge = (options?: ActivityOptions) =>
      activity(({ actor }) => void charged.push(actor.id.split('/')[1]!), options)
    const orders = [
      charge(),
      charge({ once: true }),
      charge({ concurrency: 9 }),
      calling('child', charge()),
    ].map((job, index) =>
      defineWorkflow({
        type: `order${index}`,
        version: '1',
        actors: { job: job as AnyActorLogic },
        *run({ job, race, all, sleep, key }) {
          if (key === 'late') yield* race({ paid: job(undefined), late: sleep('1m') })
          else yield* all([job(undefined), sleep('1m')])
        },
      }),
    )
    const rt = open(t, ...orders)
    const handles = orders.flatMap(order => ['late', 'patient'].map(key => rt.actor(order, key)))
    await rt.pause({ reason: 'an incident' })
    for (const handle of handles) await handle.start()
    if (hold === 'quarantine') for (const handle of handles) await handle.quarantine('an incident')
    await rt.advance('2m')
    await rt.resume()
    if (hold === 'quarantine') for (const handle of handles) await handle.release()
    for (const handle of handles) await handle.output()
    assert.deepEqual(
      charged,
      orders.map(() => 'patient'),
    )
    assertReplays(rt)
  })

test('an attempt that has timed out keeps its place until it returns or a minute has passed, and repeated timeouts give advice', async t => {
  const ends: (() => void)[] = []
  const report = calling(
    'report',
    activity(() => new Promise<void>(end => ends.push(end)), { concurrency: 1, attemptMs: '5s' }),
  )
  const rt = open(t, report)
  await rt.actor(report, 'a').start()
  await until(() => ends.length === 1 || undefined)
  await rt.advance('64s')
  assert.equal(ends.length, 1)
  assert.doesNotMatch(rt.logged.join(), /raise its 'attemptMs'/)
  await rt.advance('1s')
  await until(() => ends.length === 2 || undefined)
  await rt.advance('20s')
  assert.equal(ends.length, 2)
  assert.match(rt.logged.join(), /raise its 'attemptMs'/)
  ends[1]!()
  await until(() => ends.length === 3 || undefined)
  ends[2]!()
  await rt.actor(report, 'a').output()
  assertReplays(rt)
})

test('an attempt that has timed out on a worker keeps its slot until it returns', async t => {
  const ends: (() => void)[] = []
  const report = calling(
    'report',
    activity(() => new Promise<void>(end => ends.push(end)), { queue: 'jobs', attemptMs: '5s' }),
  )
  const queues = { jobs: { elsewhere: true } }
  const rt = new VirtualTimeRuntime({ actors: [report], logger: quiet, activityWaitMs: 0, queues })
  t.after(() => rt.stop())
  const { api, clock, blobs } = rt.engine.service
  const worker = new QueueWorker({
    ...{ api, clock, blobs, limits, logger: listeningLogger() },
    ...{ queue: 'jobs', concurrency: 1, perSecond: undefined, leaseMs: 60_000, graceMs: 0 },
    activities: new Map([['job', report[behavior].logic.source('job') as ActivitySource]]),
  })
  worker.start()
  await rt.actor(report, 'a').start()
  await until(() => ends.length === 1 || undefined)
  await rt.advance('30s')
  assert.equal(ends.length, 1)
  ends[0]!()
  await rt.advance('2s')
  await until(() => ends.length === 2 || undefined)
  ends[1]!()
  await rt.actor(report, 'a').output()
  await Promise.all([worker.stop(), rt.advance('1m')])
})

const emitting = defineWorkflow({
  type: 'emitting',
  types: { emitted: {} as { type: 'created' | 'canceled' } },
  version: '1',
  *run({ emit, sleep }) {
    emit({ type: 'created' })
    yield* sleep(0)
    emit({ type: 'canceled' })
  },
})

test('a consumer waits out an outage in order, and its group is a problem meanwhile', async t => {
  const rt = open(t, emitting)
  const problems = async () => (await rt.engine.service.api.problems({})).consumerGroups
  const handled: string[] = []
  const recovery = gate()
  let attempts = 0
  const group = await rt.consumerGroup('view', emitting)
  group.consume(
    async ({ event }) => {
      if (++attempts < 12) throw new Error('down')
      await recovery.opened
      handled.push(event.type)
    },
    { retry: { initialMs: 0 } },
  )
  await rt.actor(emitting, 'a').start()
  await until(() => attempts === 12 || undefined)
  const during = await problems()
  recovery.open()
  assert.deepEqual(during, [{ name: 'view', type: 'emitting', retrying: 1, isFull: false }])
  await until(async () => (await group.status()).handled === 2 || undefined)
  assert.deepEqual(handled, ['created', 'canceled'])
  assert.equal(await problems(), undefined)
})

test("a consumer gives up after the runtime's own retryAttempts", async () => {
  await using rt = new VirtualTimeRuntime({ actors: [emitting], logger: quiet, limits: { retryAttempts: 2 } })
  const attempts: string[] = []
  const group = await rt.consumerGroup('view', emitting)
  group.consume(
    async ({ event }) => {
      if (attempts.push(event.type) <= 2) throw new Error('down')
    },
    { retry: { initialMs: 0 } },
  )
  await rt.actor(emitting, 'a').start()
  await until(() => attempts.includes('canceled') || undefined)
  assert.deepEqual(attempts, ['created', 'created', 'canceled'])
  await until(async () => (await group.status()).deadLettered === 1 || undefined)
})

test('a group whose places are full waits, and is a problem until it has caught up', async t => {
  const rt = open(t, emitting)
  const problems = async () => (await rt.engine.service.api.problems({})).consumerGroups
  let isDown = true
  const group = await rt.consumerGroup('view', emitting, { events: ['created'] })
  await Promise.all(Array.from({ length: 1_010 }, (_, key) => rt.actor(emitting, `${key}`).start()))
  group.consume(() => assert.ok(!isDown, 'down'), {
    concurrency: 250,
    retry: { initialMs: '20s', factor: 1 },
  })
  await until(async () => (await problems())?.[0]?.retrying === 1_000 || undefined)
  assert.equal((await problems())?.[0]?.isFull, true)
  isDown = false
  await rt.advance('30s')
  await until(async () => (await group.status()).handled === 1_010 || undefined)
  assert.equal(await problems(), undefined)
})

test("the log says once that a child's events reach no group", async t => {
  const parent = calling('parent', emitting)
  const rt = open(t, parent)
  await rt.consumerGroup('view', parent)
  for (const key of 'ab') await rt.actor(parent, key).start()
  await rt.advance('2m')
  assert.equal(rt.logged.filter(line => line.includes('reach no consumer group')).length, 1)
})
