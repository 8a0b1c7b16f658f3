/** What programs rely on when they give `workflow` and `defineActor` no options. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineActor, workflow } from 'perdure'
import { createTestRuntime } from 'perdure/testing'
import { assign, createMachine, fromPromise } from 'xstate'

const attempts = { activity: 0, promise: 0 }
const down = activity(async (): Promise<void> => {
  attempts.activity++
  throw new Error('503')
})
const fallback = workflow({
  type: 'fallback',
  version: '1',
  actors: { down },
  *run({ down }) {
    try {
      yield* down(undefined)
    } catch {
      return 'by letter'
    }
  },
})
const strict = workflow({
  type: 'strict',
  version: '1',
  *run({ sleep }) {
    yield* sleep(1)
    throw new TypeError('not a number')
  },
})
const flaky = defineActor({
  version: '1',
  machine: createMachine({
    id: 'flaky',
    initial: 'calling',
    states: {
      calling: {
        invoke: {
          src: fromPromise(async () => {
            if (++attempts.promise < 3) throw new Error('503')
          }),
          onDone: 'done',
        },
      },
      done: { type: 'final' },
    },
  }),
})
const sum = defineActor({
  version: '1',
  machine: createMachine({
    id: 'sum',
    context: { total: 0 },
    on: { ADD: { actions: assign({ total: ({ context, event }) => context.total + event.item.cents }) } },
  }),
})

test('retries, failed runs and failed steps have the defaults of 0.4', async () => {
  await using runtime = await createTestRuntime({
    actors: [fallback, strict, flaky, sum],
    logger: { warn() {}, error() {} },
  })
  const [letter, failed, retried, total] = [
    runtime.actor(fallback, 'a'),
    runtime.actor(strict, 'a'),
    runtime.actor(flaky, 'a'),
    runtime.actor(sum, 'a'),
  ]
  for (const handle of [letter, failed, retried, total]) await handle.start(undefined)
  await runtime.advance('5m')

  assert.deepEqual(attempts, { activity: 10, promise: 3 })
  assert.equal(await letter.output(), 'by letter')
  assert.equal(await failed.retry(), 0)
  assert.equal((await failed.getSnapshot())!.status, 'error')
  await retried.send({ type: 'LATE' })
  await total.start({ other: 'input' })
  await assert.rejects(total.ask({ type: 'ADD' }), { code: 'StepFailed' })
  await total.ask({ type: 'ADD', item: { cents: 5 } })
  assert.equal((await total.getSnapshot())!.context.total, 5)
  let letters = 0
  for await (const _ of runtime.deadLetters.list()) letters++
  assert.equal(letters, 1)
})
