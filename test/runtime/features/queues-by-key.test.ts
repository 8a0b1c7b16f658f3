/** Limits, turns, priorities and queues that are functions of an activity's input, on a virtual clock. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { behavior } from '#actors/model/definition.ts'
import type { ShardQueues } from '#runtime/features/queues/shard-queues.ts'
import { type ActivityOptions, activity, defineWorkflow } from '#runtime/index.ts'
import { type VirtualTimeOptions, VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { runs } from '#test/support/effort.ts'
import { assertReplays, listeningLogger } from '#test/support/engine-fixture.ts'
import { mostInASecond, queuedJob, startJobs } from '#test/support/queued-job.ts'

function fixture(t: Pick<TestContext, 'after'>, options: VirtualTimeOptions) {
  const rt = new VirtualTimeRuntime({ activityWaitMs: 0, logger: listeningLogger(), ...options })
  t.after(() => rt.stop())
  const poll = async (max: number, queue = 'mail') => {
    const tasks = rt.engine.api.poll({ queue, max, timeoutMs: 1 })
    await rt.advance(0)
    await rt.advance(1)
    return tasks
  }
  /** The inputs of the attempts that a worker with one slot gets, in order. */
  const work = async (count: number) => {
    const inputs: unknown[] = []
    while (inputs.length < count) {
      const [task] = await poll(1)
      if (task === undefined) break
      inputs.push(task.input)
      await rt.engine.api.complete({ token: task.token, output: task.input })
    }
    return inputs
  }
  const keys = () => (rt.engine.shard.host.queues as ShardQueues).keysInMemory
  return { rt, poll, work, keys }
}

const thousands = (n: number) => Math.floor(n / 1_000)
const inputsOf = (tasks: readonly { input: unknown }[]) => tasks.map(({ input }) => input)

test('each key has the concurrency to itself, also through a crash, and belongs to its activity', async t => {
  const options = { queue: 'mail', concurrency: 2, limitKey: thousands }
  const job = queuedJob(options)
  const other = defineWorkflow({
    type: 'other',
    version: '1',
    actors: { post: activity(async (_: { input: number }) => 0, options) },
    *run({ post }) {
      return yield* post(7)
    },
  })
  const { rt, poll } = fixture(t, { actors: [job, other], queues: 'elsewhere' })
  await startJobs(rt, job, 5)
  await startJobs(rt, job, 3, 1_000)
  const first = await poll(10)
  assert.deepEqual(inputsOf(first), [0, 1_000, 1, 1_001])
  await rt.crash()
  await rt.actor(other, 'o').start()
  assert.deepEqual(inputsOf(await poll(10)), [7])
  await rt.engine.api.complete({ token: first[1]!.token, output: 0 })
  assert.deepEqual(inputsOf(await poll(10)), [1_002])
  assertReplays(rt)
})

for (const queueOffersMax of [100_000, 40])
  for (const hasCrashed of [false, true])
    test(`one job does not wait behind another key's backlog (${queueOffersMax} in memory, crash: ${hasCrashed})`, async t => {
      const job = queuedJob({ queue: 'mail', limitKey: thousands })
      const { rt, work } = fixture(t, { actors: [job], queues: 'elsewhere', limits: { queueOffersMax } })
      await startJobs(rt, job, 600)
      await rt.advance(1)
      await startJobs(rt, job, 1, 9_000)
      if (hasCrashed) await rt.crash()
      assert.ok((await work(2)).includes(9_000))
      assert.ok(rt.engine.shard.host.queues.backlogs()[0]!.waiting <= queueOffersMax)
    })

for (const keyCount of [3, 150])
  test(`a long backlog of ${keyCount} keys is scanned once, and keeps its order within a millisecond`, async t => {
    const job = queuedJob({ queue: 'mail', limitKey: n => n % keyCount })
    const { rt, work } = fixture(t, { actors: [job], queues: 'elsewhere', limits: { queueOffersMax: 12 } })
    await startJobs(rt, job, 300)
    await rt.crash()
    const order = (await work(1)) as number[]
    const scans = t.mock.method(rt.engine.shard.journal, 'pendingWork')
    const terminated = [200, 203, 206, 209, 212, 299]
    for (const n of terminated) await rt.actor(job, `${n}`).terminate('test')
    order.push(...((await work(100)) as number[]))
    await startJobs(rt, job, 50, 300)
    order.push(...((await work(350)) as number[]))
    const byKey = (a: number, b: number) => (a % keyCount) - (b % keyCount)
    const expected = [...Array(350).keys()].filter(n => !terminated.includes(n))
    assert.deepEqual(order.sort(byKey), expected.sort(byKey))
    assert.equal(scans.mock.callCount(), 0)
  })

for (const keyCount of [20, 61])
  test(`priorities hold among ${keyCount} keys, which are more than the index has space for`, async t => {
    const priority = (n: number) => (n * 17) % 61
    const job = queuedJob({ queue: 'mail', limitKey: (n: number) => n % keyCount, priority })
    const { rt, work } = fixture(t, { actors: [job], queues: 'elsewhere', limits: { queueOffersMax: 8 } })
    await startJobs(rt, job, 61)
    assert.deepEqual(((await work(61)) as number[]).map(priority), [...Array(61).keys()])
  })

const changedRoutes: [string, ActivityOptions<number>, ActivityOptions<number>, number[]][] = [
  ['priority', { priority: n => n }, { priority: () => 6.5 }, [0, 1, 2, 3, 4, 5, 6, 11, 7, 8, 9, 10]],
  [
    'key',
    { limitKey: n => n % 2, concurrency: 1 },
    { limitKey: () => 0, concurrency: 1 },
    [0, 2, 4, 6, 8, 10, 11],
  ],
]
for (const [what, before, after, expected] of changedRoutes)
  test(`an attempt beyond queueOffersMax moves when an upgrade changes its ${what}`, async t => {
    const job = defineWorkflow({
      type: 'job',
      version: '2',
      previous: [queuedJob({ queue: 'mail', ...before })],
      actors: { mail: activity(async (_: { input: number }) => 0, { queue: 'mail', ...after }) },
      *run({ mail }, input: number) {
        return yield* mail(input)
      },
    })
    const { rt, poll, work } = fixture(t, {
      actors: [job],
      queues: 'elsewhere',
      limits: { queueOffersMax: 4 },
    })
    const start = (input: number) =>
      rt.engine.service.submit({ kind: 'start', commandId: 's', target: `job/${input}`, input, version: '1' })
    // This one holds the slot of the odd key.
    await start(99)
    await poll(1)
    for (let n = 0; n < 12; n++) await start(n)
    await rt.actor(job, '11').upgrade()
    assert.deepEqual(await work(13), expected)
  })

test('keys take turns for the slots of the runtime too', async t => {
  const job = queuedJob({ concurrency: 100, limitKey: thousands }, ({ input }) =>
    input === 0 ? new Promise(resolve => rt.clock.after(10, () => resolve(0))) : Promise.resolve(input),
  )
  const { rt } = fixture(t, { actors: [job], limits: { activitiesRunningMax: 1 } })
  const outputs = [await startJobs(rt, job, 4), await startJobs(rt, job, 2, 1_000)]
  await rt.advance(10)
  for (const all of outputs) await all()
  assert.deepEqual(inputsOf(rt.calls('mail')), [0, 1_000, 1, 1_001, 2, 3])
})

test('lower priorities go first, over keys and activities; equal ones take turns', async t => {
  const priority = (n: number) => n % 10
  const keyed = queuedJob({ queue: 'mail', limitKey: thousands, priority })
  const plain = queuedJob({ queue: 'mail', priority: 4 }, undefined, 'plain')
  const { rt, poll } = fixture(t, { actors: [keyed, plain], queues: 'elsewhere' })
  for (const n of [5, 15, 25, 1, 1_005, 1_015, 1_002]) await startJobs(rt, keyed, 1, n)
  await startJobs(rt, plain, 1, 77)
  assert.deepEqual(inputsOf(await poll(8)), [1, 1_002, 77, 5, 1_005, 15, 1_015, 25])
})

test('with any backlog and memory, every job runs once and each key in the order of priority and age', async () => {
  const jobs = fc.array(fc.tuple(fc.nat(7), fc.nat(2)), { minLength: 1, maxLength: 30, size: 'max' })
  await fc.assert(
    fc.property(jobs, fc.constantFrom(1, 4, 12), fc.boolean(), async (list, queueOffersMax, crashes) => {
      const job = queuedJob({ queue: 'mail', limitKey: n => list[n]![0], priority: n => list[n]![1] })
      const { rt, work, keys } = fixture(
        { after() {} },
        { actors: [job], queues: 'elsewhere', limits: { queueOffersMax } },
      )
      await using _ = rt
      for (const n of list.keys()) {
        await startJobs(rt, job, 1, n)
        await rt.advance(1)
      }
      if (crashes) await rt.crash()
      const order = (await work(list.length + 1)) as number[]
      const byKey = (a: number, b: number) => list[a]![0] - list[b]![0]
      const expected = [...list.keys()].sort((a, b) => byKey(a, b) || list[a]![1] - list[b]![1])
      assert.deepEqual(order.sort(byKey), expected)
      assert.equal(keys(), 0)
    }),
    { seed: 26, numRuns: runs(60) },
  )
})

test('each key has the rate to itself, and is forgotten once its rate has no effect', async t => {
  const times: number[][] = [[], []]
  const job = queuedJob({ perSecond: 2, limitKey: thousands }, async ({ input }) =>
    times[thousands(input as number)]!.push(rt.clock.now() - began),
  )
  const { rt, keys } = fixture(t, { actors: [job] })
  const began = rt.clock.now()
  await startJobs(rt, job, 5)
  await startJobs(rt, job, 1, 1_000)
  await rt.advance(100)
  await startJobs(rt, job, 1, 1_001)
  await rt.advance(2_000)
  assert.deepEqual([times[0]!.length, mostInASecond(times[0]!), times[1]], [5, 2, [0, 500]])
  assert.equal(keys(), 1)
  await rt.advance(1_000)
  assert.equal(keys(), 0)
})

test('thousands of keys and queues leave nothing in memory', async t => {
  const run = activity(async ({ input }: { input: number }) => input, {
    concurrency: 1,
    limitKey: n => `tenant-${n}`,
    queue: n => `host-${n % 50}`,
  })
  const many = defineWorkflow({
    type: 'many',
    version: '1',
    actors: { run },
    *run({ run, all }, from: number) {
      return (yield* all(Array.from({ length: 25 }, (_, n) => run(from + n)))).length
    },
  })
  const { rt, keys } = fixture(t, { actors: [many], limits: { activitiesRunningMax: 100 } })
  const handles = Array.from({ length: 80 }, (_, n) => rt.actor(many, String(n)))
  await Promise.all(handles.map((handle, n) => handle.start(25 * n)))
  await Promise.all(handles.map(handle => handle.output()))
  await rt.advance(0)
  assert.deepEqual([rt.calls('run').length, keys(), rt.engine.shard.host.queues.backlogs()], [2_000, 0, []])
})

test('a computed queue has its own workers and settings', async t => {
  const job = queuedJob({ queue: n => `host-${n}` })
  const logger = listeningLogger()
  const { rt, poll } = fixture(t, { actors: [job], queues: { 'host-1': { elsewhere: true } }, logger })
  const outputs = await startJobs(rt, job, 2)
  await rt.advance(0)
  await rt.crash()
  assert.deepEqual(await poll(5, 'host-2'), [])
  const [task] = await poll(5, 'host-1')
  await rt.engine.api.complete({ token: task!.token, output: 'worker' })
  assert.deepEqual([await outputs(), logger.logged], [['runtime', 'worker'], []])
})

const mistakes: [object, RegExp][] = [
  [
    { limitKey: () => undefined },
    /its limitKey function must return a number or a string of 1 to 256 characters, found undefined$/,
  ],
  [{ limitKey: () => 'x'.repeat(257) }, /found 'x{40}'\.\.\. 217 more characters$/],
  [{ limitKey: () => Promise.reject(new Error('late')) }, /found a promise$/],
  [{ priority: () => 'high' }, /its priority function must return a finite number, found 'high'$/],
  [
    { queue: (input: { a: { b: string } }) => input.a.b },
    /^activity 'mail' was not run: its queue function threw: Cannot read/,
  ],
]
for (const [options, message] of mistakes)
  test(`a function that fails ends its activity with a clear error: ${message.source.slice(0, 40)}`, async t => {
    const job = queuedJob({ concurrency: 1, ...options })
    const errors: Error[] = []
    const { rt } = fixture(t, { actors: [job], onActorError: ({ error }) => errors.push(error) })
    assert.deepEqual(await (await startJobs(rt, job, 1))(), ['InvalidDefinition'])
    await rt.advance(0)
    assert.deepEqual([errors.length, rt.calls('mail')], [1, []])
    assert.match(errors[0]!.message, message)
    assertReplays(rt)
  })

test('options without an effect are refused; the functions are no part of the structure', () => {
  assert.throws(() => queuedJob({ priority: 1 }), /option priority: expected queue, concurrency or perSecond/)
  assert.throws(() => queuedJob({ queue: 'q', priority: Number.NaN }), /option priority: expected a number/)
  assert.throws(
    () => queuedJob({ limitKey: thousands }),
    /option limitKey: expected concurrency or perSecond/,
  )
  const fingerprint = (options: ActivityOptions<number>) => queuedJob(options)[behavior].fingerprint
  assert.equal(
    fingerprint({ concurrency: 1 }),
    fingerprint({ concurrency: 1, limitKey: thousands, priority: 3 }),
  )
  assert.equal(fingerprint({ queue: n => `a${n}` }), fingerprint({ queue: String }))
  assert.notEqual(fingerprint({ queue: 'a' }), fingerprint({ queue: () => 'a' }))
})
