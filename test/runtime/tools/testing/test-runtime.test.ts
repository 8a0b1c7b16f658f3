/** How long `advance` waits for activities. The tests control the real time that the runtime reads. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime, type TestRuntimeOptions } from '#runtime/tools/testing/index.ts'
import { realTime } from '#runtime/tools/testing/virtual-clock.ts'

const logger = { warn() {}, error() {} }

/** Lets a day pass while a workflow calls an activity `count` times, each of which takes `takesMs`. */
async function afterADay(
  t: TestContext,
  count: number,
  takesMs: number,
  options?: Partial<TestRuntimeOptions>,
) {
  let elapsed = 0
  let running: { readonly endsAt: number; end(): void } | undefined
  t.mock.method(realTime, 'elapsed', () => elapsed)
  t.mock.method(realTime, 'pause', async () => {
    elapsed += 100
    if (running !== undefined && elapsed >= running.endsAt) running.end()
  })
  const save = activity(() => new Promise<void>(end => (running = { endsAt: elapsed + takesMs, end })), {
    retry: { attempts: 1 },
  })
  const invoice = defineWorkflow({
    type: 'invoice',
    actors: { save },
    *run({ save }) {
      for (let saved = 0; saved < count; saved++) yield* save()
    },
  })
  await using runtime = await createTestRuntime({ actors: [invoice], logger, ...options })
  const handle = runtime.actor(invoice, 'i')
  await handle.start()
  await runtime.advance('1d')
  return (await handle.getSnapshot())?.status
}

test('advance gives each attempt three seconds', async t => {
  assert.equal(await afterADay(t, 4, 2_500), 'done')
})

test('an attempt that takes longer times out', async t => {
  assert.equal(await afterADay(t, 1, 3_500), 'error')
})

test('activityWaitMs sets that time', async t => {
  assert.equal(await afterADay(t, 1, 3_500, { activityWaitMs: '5s' }), 'done')
  await assert.rejects(createTestRuntime({ actors: [], activityWaitMs: -1 }), /option activityWaitMs/)
})

test('advance returns although one activity follows another without end', async t => {
  assert.equal(await afterADay(t, Number.POSITIVE_INFINITY, 1_000), 'error')
})

test('timers fire at their times while two calls of advance overlap', async () => {
  const hourly = defineWorkflow({
    type: 'hourly',
    *run({ sleep }) {
      const hours: number[] = []
      while (hours.length < 3) {
        yield* sleep('1h')
        hours.push(new Date().getUTCHours())
      }
      return hours
    },
  })
  await using runtime = await createTestRuntime({ actors: [hourly] })
  const handle = runtime.actor(hourly, 'h')
  await handle.start()
  await Promise.all([runtime.advance('3h'), runtime.advance('1h')])
  assert.deepEqual((await handle.getSnapshot())?.output, [1, 2, 3])
  await assert.rejects(runtime.advance(Number.POSITIVE_INFINITY), /advance: expected milliseconds/)
})
