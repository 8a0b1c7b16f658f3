/** The grace period of a stop, on a virtual clock. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import type { ActivityOptions, StopOptions } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { queuedJob, startJobs } from '#test/support/queued-job.ts'

/** One running attempt, which ends when the gate opens or its signal is aborted. */
async function running(t: TestContext, options: ActivityOptions) {
  const { open, opened } = gate<string>()
  const signals: AbortSignal[] = []
  const job = queuedJob(options, ({ signal }) => {
    signals.push(signal)
    return Promise.race([opened, once(signal, 'abort').then(() => signal.throwIfAborted())])
  })
  const logger = listeningLogger()
  const rt = new VirtualTimeRuntime({ actors: [job], activityWaitMs: 0, logger })
  t.after(() => rt.stop())
  await startJobs(rt, job, 1)
  await rt.advance(0)
  const outputs: unknown[] = []
  rt.actor(job, '0').subscribe(({ status, output }) => status === 'done' && outputs.push(output))
  return { rt, job, open, signals, outputs, logger }
}

const cases: [ActivityOptions, StopOptions | undefined, abortedAfterMs: number][] = [
  [{}, undefined, 5_000],
  [{ once: true }, undefined, 5_000],
  [{ once: true }, { graceMs: 0 }, 0],
  [{ once: true }, { graceMs: '20s' }, 20_000],
  [{}, { graceMs: '20s' }, 20_000],
]
for (const [options, how, ms] of cases)
  test(`stop(${JSON.stringify(how)}) aborts an activity with ${JSON.stringify(options)} after ${ms} ms`, async t => {
    const { rt, signals } = await running(t, options)
    const began = rt.clock.now()
    const aborted = once(signals[0]!, 'abort').then(() => rt.clock.now() - began)
    const stopped = rt.engine.stop(how)
    if (ms > 0) {
      await rt.advance(ms - 1)
      rt.clock.ring(began + ms)
    }
    assert.equal(await aborted, ms)
    await stopped
  })

test('the grace period ends with the last activity; meanwhile commands are applied and no attempt begins', async t => {
  const { rt, job, open, signals, outputs } = await running(t, {})
  const stopped = rt.engine.stop({ graceMs: '1h' })
  await startJobs(rt, job, 1, 1)
  await rt.advance(0)
  open('paid')
  await stopped
  assert.deepEqual(outputs, ['paid'])
  assert.deepEqual(
    signals.map(signal => signal.aborted),
    [false],
  )
})

test('invalid options are refused and stop nothing; the argument of a listener is ignored', async t => {
  const { rt, open, signals, logger } = await running(t, {})
  await assert.rejects(rt.engine.stop({ graceMs: 'soon' as never }), /option graceMs: expected milliseconds/)
  await assert.rejects(rt.engine.stop({ graceMs: -1 }), /found -1/)
  await assert.rejects(rt.engine.stop({ grace: 5 } as never), /did you mean 'graceMs'/)
  assert.equal(signals[0]!.aborted, false)
  const stopped = rt.engine.stop('SIGTERM' as never)
  open('paid')
  await stopped
  assert.deepEqual([signals[0]!.aborted, logger.logged], [false, []])
})
