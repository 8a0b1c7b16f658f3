import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, type Step, step } from '#runtime/index.ts'
import { runtimeFor } from '#test/support/retry-fixture.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const work = activity(async () => {})
const common = { type: 'w', version: '1', actors: { work } }
const nothing = () => {}
const broken = () => Object(undefined).zip.trim()

/** Runs `code` after the step `work`, beside the step `work.2`. */
function running(place: 'all' | 'allSettled' | 'task', code: () => unknown) {
  return defineWorkflow({
    ...common,
    *run(steps) {
      function* branch() {
        yield* steps.work()
        code()
      }
      if (place === 'all') yield* steps.all([branch(), steps.work()])
      else if (place === 'allSettled') yield* steps.allSettled([branch(), steps.work()])
      else {
        const task = yield* steps.begin(branch)
        yield* steps.work()
        yield* task
      }
    },
  })
}

test('a bug fails the step in which it leaves its branch, and fixed code continues with all branches', () => {
  const bugs = {
    TypeError: () => new URL('no address'),
    ReferenceError: new Function('return unknownName') as () => unknown,
    RangeError: () => 'x'.repeat(-1),
    SyntaxError: () => JSON.parse('{'),
  }
  for (const place of ['all', 'allSettled', 'task'] as const)
    for (const [name, bug] of Object.entries(bugs)) {
      const run = new SteppedWorkflow(running(place, bug))
      assert.throws(() => run.finish('work'), { message: new RegExp(`^${name}: `), stack: /bugs\.test/ })
      run.definition = running(place, nothing)
      assert.deepEqual(run.finish('work').effects, [])
      run.finish('work.2')
      assert.equal(run.snapshot.status, 'done')
    }
})

test('a bug in code that a run has passed is found by the replay, although allSettled would hide it', () => {
  const run = new SteppedWorkflow(running('allSettled', nothing))
  run.finish('work')
  assert.match(run.problemUnder(running('allSettled', broken))!.message, /^TypeError: /)
})

test('a TypeError that was recorded in edition 1 stays a failure, and a later one is a bug', () => {
  // Format 6 has only edition 1.
  const start = () => new SteppedWorkflow(running('task', broken), 6)
  const [before, after] = [start(), start()]
  before.finish('work')
  for (const run of [before, after]) run.format = 7
  before.finish('work.2')
  assert.equal((before.snapshot.error as Error).name, 'TypeError')
  assert.throws(() => after.finish('work'), /TypeError/)
})

test('an error from an activity or a child is no bug, whatever its class', async t => {
  class Declined extends RangeError {}
  const retry = { nonRetryable: [TypeError, Declined] }
  const thrown = activity(async () => broken(), { retry })
  const actors = {
    thrown,
    listed: activity(() => Promise.reject(new Declined('no')), { retry }),
    returned: activity(async () => new TypeError('no')),
    child: defineWorkflow({ ...common, actors: { thrown }, run: ({ thrown }) => thrown() }),
  }
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors,
    *run(steps, name: keyof typeof actors) {
      throw yield* steps[name](undefined)
    },
  })
  const runtime = runtimeFor(t, [order])
  for (const name of ['thrown', 'listed', 'returned', 'child'] as const) {
    const run = runtime.actor(order, name)
    await run.start(name)
    await assert.rejects(run.output())
    assert.equal((await run.getSnapshot())?.status, 'error', name)
  }
})

test("a wrapped bug is a bug, unlike an activity's wrapped error or a cycle of causes", () => {
  const wrapping = (code: () => unknown) =>
    new SteppedWorkflow(
      defineWorkflow({
        ...common,
        *run({ work }) {
          try {
            yield* work()
            code()
          } catch (cause) {
            throw new Error('order failed', { cause: new Error('shipping failed', { cause }) })
          }
        },
      }),
    )
  assert.throws(() => wrapping(broken).finish('work'), { message: /^TypeError: / })
  const failed = wrapping(nothing)
  const error = { name: 'TypeError', message: 'fetch failed' }
  failed.step({ type: 'error', id: 'work', error: { ...error, cause: error } })
  const cyclic = wrapping(() => {
    const loop = new Error('loop')
    throw Object.assign(loop, { cause: loop })
  })
  cyclic.finish('work')
  assert.deepEqual([failed.snapshot.status, cyclic.snapshot.status], ['error', 'error'])
})

test('yield* on a promise, and a step without yield*, say what to write', () => {
  const charge = (async () => {}) as unknown as () => Step<void>
  const advice = /not iterable.* write yield\* step\('name', \(\) => work\(\)\)/
  const fails = (run: () => Step<void>, message: RegExp) =>
    assert.throws(() => new SteppedWorkflow(defineWorkflow({ ...common, run })), { message, stack: message })
  fails(function* () {
    yield* charge()
  }, advice)
  fails(function* () {
    const promise = charge()
    yield* promise
  }, advice)
  fails(function* () {
    step('charge', nothing)
    yield* step('ship', nothing)
  }, /the step 'charge' was created but not awaited.*write yield\* step\('charge', …\)/)
})

test('a step that is iterated or destructured without yield* is not skipped', () => {
  const fails = (run: () => Step<unknown>) =>
    assert.throws(
      () => new SteppedWorkflow(defineWorkflow({ ...common, run })),
      /write yield\* step\('rows', …\)/,
    )
  fails(function* () {
    for (const _row of step('rows', () => [1])) yield* step('pay', nothing)
  })
  fails(function* () {
    const [row] = step('rows', () => [1])
    if (row === undefined) yield* step('create', nothing)
  })
})
