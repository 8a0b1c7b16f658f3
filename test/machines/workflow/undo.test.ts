import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Step as LogicStep } from '#actors/model/logic.ts'
import type { Step } from '#machines/workflow/types.ts'
import { activity, defineWorkflow, undo, type WorkflowSteps } from '#runtime/index.ts'
import { explore } from '#runtime/tools/testing/index.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const work = activity(async () => {})
const actors = {
  charge: work,
  refund: work,
  release: work,
  watch: activity(async () => {}, { onStop: 'continue' }),
}
type Run = (steps: WorkflowSteps<typeof actors>) => Step<unknown>

const define = (run: Run) => defineWorkflow({ type: 'w', version: '1', actors, run: run as never })
const start = (run: Run) => new SteppedWorkflow(define(run))
const begun = ({ effects }: LogicStep<unknown>) =>
  effects.flatMap(effect => (effect.type === 'invoke' ? effect.id : []))
const fail = (run: SteppedWorkflow, id: string) =>
  run.step({ type: 'error', id, error: { name: 'Error', message: `no ${id}` } })

const order: Run = function* ({ charge, refund, release }) {
  yield* undo(() => release())
  yield* undo(() => refund())
  yield* charge()
}

test('compensations run newest first, no cancellation interrupts them, and the run keeps its error', () => {
  const run = start(order)
  assert.deepEqual(begun(fail(run, 'charge')), ['refund'])
  assert.deepEqual(run.cancel().effects, [])
  assert.deepEqual(begun(run.finish('refund')), ['release'])
  run.finish('release')
  assert.deepEqual(run.snapshot.error, { name: 'Error', message: 'no charge' })
})

test('a refund waits for the attempt of its canceled charge, unless that has onStop: continue', () => {
  const run = start(function* (steps) {
    yield* steps.all([order(steps), steps.watch()])
  })
  assert.deepEqual(begun(run.cancel()), [])
  assert.deepEqual(begun(run.finish('charge')), ['refund'])
  run.finish('refund')
  run.finish('release')
  assert.equal(run.snapshot.status, 'stopped')
})

test('a race does not wait for the attempt that has lost, but a later compensation does', () => {
  const racing: Run = function* (steps) {
    yield* undo(() => steps.refund())
    yield* steps.race({ charged: steps.charge(), late: steps.watch() })
    yield* steps.watch()
  }
  const [failing, returning] = [start(racing), start(racing)]
  for (const run of [failing, returning]) assert.deepEqual(begun(run.finish('watch')), ['watch.2'])
  assert.deepEqual(begun(fail(failing, 'watch.2')), [])
  assert.deepEqual(begun(failing.finish('charge')), ['refund'])
  assert.deepEqual(begun(returning.finish('watch.2')), [])
  assert.equal(returning.snapshot.status, 'done')
})

test('an undo after a shield counts, although the stop came during the shield', () => {
  const run = start(function* ({ shield, charge, refund, sleep }) {
    yield* shield(charge())
    yield* undo(() => refund())
    yield* sleep('1d')
  })
  run.cancel()
  assert.deepEqual(begun(run.finish('charge')), ['refund'])
})

test('a bug in a compensation fails the step, and the fixed code compensates', () => {
  const run = start(function* ({ charge }) {
    yield* undo(() => Object(undefined).refund())
    yield* charge()
  })
  assert.throws(() => fail(run, 'charge'), /TypeError/)
  run.definition = define(order)
  assert.deepEqual(begun(fail(run, 'charge')), ['refund'])
})

test('a wrong use of undo is a mistake', () => {
  const expected = /undo: expected a function that returns a step/
  assert.throws(
    () =>
      start(function* ({ refund }) {
        yield* undo(refund() as never)
      }),
    expected,
  )
  assert.throws(
    () =>
      start(function* () {
        yield* undo((async () => {}) as never)
      }),
    expected,
  )
  assert.throws(
    () =>
      start(function* ({ refund, charge }) {
        undo(() => refund())
        yield* charge()
      }),
    /'undo' was created but not awaited/,
  )
  assert.throws(() => undo(order as never), /workflow/)
  const restarting = start(function* ({ continueAsNew, watch }) {
    yield* undo(() => continueAsNew(undefined as never))
    yield* watch()
  })
  assert.throws(() => restarting.cancel(), /continueAsNew was called in a compensation/)
})

test('explore finds no crash, failure or cancellation after which an unshipped order keeps its payment', async () => {
  let isPaid = false
  const setPaid = activity(async ({ input }: { input: boolean }) => {
    isPaid = input
  })
  const saga = defineWorkflow({
    type: 'saga',
    version: '1',
    actors: { setPaid, ship: work },
    *run({ setPaid, ship }) {
      yield* undo(() => setPaid(false))
      yield* setPaid(true)
      yield* ship()
    },
  })
  const statuses = new Set<string | undefined>()
  await explore(() => ({
    actors: [saga],
    async scenario(runtime) {
      isPaid = false
      await runtime.actor(saga, 's').start()
      await runtime.actor(saga, 's').output()
    },
    async check(runtime) {
      const status = (await runtime.actor(saga, 's').getSnapshot())?.status
      statuses.add(status)
      assert.equal(isPaid, status === 'done')
    },
  }))
  assert.deepEqual(statuses, new Set(['done', 'error', 'stopped']))
})

test('a compensation that does not return its step is told so', () => {
  const run = start(function* ({ refund, charge }) {
    yield* undo((() => void refund()) as never)
    yield* charge()
  })
  assert.throws(() => fail(run, 'charge'), /undo: its function has returned no step.*without braces/)
})
