/** What Temporal's samples about workflow code show, as Perdure workflows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, type BackgroundTask, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const step = activity(async ({ input }: { input: string }) => input)

test('updates with a validator', async () => {
  const counter = defineWorkflow({
    type: 'counter',
    types: { events: {} as { type: 'ADD'; n: number } },
    context: { count: 0 },
    accepts: { ADD: ({ n }) => n > 0 || `expected a positive number, found ${n}` },
    *run({ receive, reply, context }) {
      for (;;) {
        const event = yield* receive('ADD')
        reply(event, context.count)
        context.count += event.n
      }
    },
  })
  await using runtime = await createTestRuntime({ actors: [counter] })
  const handle = runtime.actor(counter, 'c')
  assert.equal(await handle.call({ type: 'ADD', n: 2 }, { start: undefined }), 0)
  await assert.rejects(handle.call({ type: 'ADD', n: -1 }), /expected a positive number, found -1/)
  assert.equal(await handle.call({ type: 'ADD', n: 3 }), 2)
})

test('safe message handlers across continueAsNew', async () => {
  const pool = defineWorkflow({
    type: 'pool',
    actors: { step },
    types: { events: {} as { type: 'ASSIGN' } },
    *run({ step, receive, reply, continueAsNew }, first: number) {
      for (let node = first; node < first + 3; node++) {
        const event = yield* receive('ASSIGN')
        reply(event, yield* step(`node ${node}`))
      }
      yield* continueAsNew(first + 3)
    },
  })
  await using runtime = await createTestRuntime({ actors: [pool] })
  const handle = runtime.actor(pool, 'p')
  await handle.start(0)
  const nodes = Array.from({ length: 10 }, (_, node) => `node ${node}`)
  const assignAll = () => Promise.all(nodes.map(id => handle.call({ type: 'ASSIGN' }, { id })))
  assert.deepEqual(await assignAll(), nodes)
  await runtime.crash()
  assert.deepEqual(await assignAll(), nodes)
  assert.equal(runtime.calls('step').length, 10)
})

test('a clean-up that cannot be cancelled', async () => {
  const job = defineWorkflow({
    type: 'job',
    actors: { step },
    *run({ step, shield, sleep }) {
      try {
        yield* step('work')
      } finally {
        yield* shield(function* () {
          yield* sleep(1_000)
          yield* step('clean up')
        })
      }
      yield* step('never')
    },
  })
  await using runtime = await createTestRuntime({ actors: [job] })
  const handle = runtime.actor(job, 'j')
  await handle.start(undefined, { until: 'sleep' })
  await handle.cancel('no longer needed')
  await runtime.advance(1_000)
  assert.equal((await handle.getSnapshot())?.status, 'stopped')
  assert.deepEqual(
    runtime.calls('step').map(({ input }) => input),
    ['work', 'clean up'],
  )
})

test('a sliding window of children', async () => {
  const record = defineWorkflow({
    type: 'record',
    *run({ sleep }, seconds: number) {
      yield* sleep(seconds * 1_000)
      return Date.now()
    },
  })
  const batch = defineWorkflow({
    type: 'batch',
    actors: { record },
    *run({ record, begin, race, all }, durations: number[]) {
      const began = Date.now()
      const window: Record<string, BackgroundTask<number>> = {}
      const tasks: BackgroundTask<number>[] = []
      for (const [index, seconds] of durations.entries()) {
        if (index >= 2) delete window[(yield* race(window)).first]
        window[index] = yield* begin(record(seconds))
        tasks.push(window[index])
      }
      return (yield* all(tasks)).map(at => (at - began) / 1_000)
    },
  })
  await using runtime = await createTestRuntime({ actors: [batch] })
  const handle = runtime.actor(batch, 'b')
  await handle.start([5, 1, 2, 3, 2])
  await runtime.advance(10_000)
  assert.deepEqual(await handle.output(), [5, 1, 3, 6, 7])
})
