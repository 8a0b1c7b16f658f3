import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import { parseDuration } from '#actors/options/duration.ts'
import { activity, asks, type Duration, defineStore, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const START = Date.parse('2026-01-01T00:00:00Z')

test('a duration is one or more numbers with units', () => {
  const valid = {
    '0s': 0,
    '250ms': 250,
    '1.1s': 1_100,
    '1h30m': 5_400_000,
    '1d 12h': 129_600_000,
    '2w': 1_209_600_000,
  }
  for (const [text, ms] of Object.entries(valid)) assert.equal(parseDuration(text), ms, text)
  for (const text of ['', '30', 's', '-1s', '1h30', '1M', '1y', '10 minutes', '1e3s', 'x1s', '1sx'])
    assert.equal(parseDuration(text), undefined, text)
})

test('strings and numbers give the same fingerprint and policies', () => {
  const define = (options: object, timeoutMs: Duration, retainMs: Duration) =>
    defineWorkflow({
      type: 'job',
      retainMs,
      keep: { ms: retainMs },
      actors: { work: activity(async () => {}, options), read: asks('other', 'value', { timeoutMs }) },
      *run() {},
    })[behavior]
  const retry = { initialMs: '1s', maxMs: '2m' }
  const text = define({ attemptMs: '30s', overallMs: '1h30m', heartbeatMs: '5s', retry }, '10s', '1d')
  const ms = { attemptMs: 30_000, overallMs: 5_400_000, heartbeatMs: 5_000 }
  const numbers = define({ ...ms, retry: { initialMs: 1_000, maxMs: 120_000 } }, 10_000, 86_400_000)
  assert.equal(text.fingerprint, numbers.fingerprint)
  assert.notEqual(text.fingerprint, define({ attemptMs: '31s' }, '10s', '1d').fingerprint)
  assert.deepEqual([text.retainMs, text.keep], [86_400_000, { ms: 86_400_000 }])
  assert.deepEqual(text.logic.source('read'), numbers.logic.source('read'))
})

test('limits of time take durations, and other limits do not', () => {
  const { askTimeoutMs, idleMsMax } = limitsWith({ askTimeoutMs: '2m', idleMsMax: '1h' })
  assert.deepEqual([askTimeoutMs, idleMsMax], [120_000, 3_600_000])
  assert.throws(() => limitsWith({ pageRowsMax: '1s' } as never), /pageRowsMax.*found 1s/)
  assert.throws(() => activity(async () => {}, { retry: { attempts: '1s' } } as never), /retry\.attempts/)
})

const waiter = defineWorkflow({
  type: 'waiter',
  types: { events: {} as { type: 'GO' } },
  *run({ sleep, receive }) {
    yield* sleep('1h30m')
    const slept = Date.now() - START
    yield* receive('GO', { timeoutMs: '10m' })
    const timedOut = Date.now() - START
    yield* receive('GO')
    return [slept, timedOut, Date.now() - START]
  },
})

test('steps, calls, queries and advance take durations', async () => {
  await using runtime = await createTestRuntime({ actors: [waiter] })
  const handle = runtime.actor(waiter, 'a')
  await handle.start()
  await handle.send({ type: 'GO' }, { delayMs: '2h' })
  const timedOut = assert.rejects(handle.output({ timeoutMs: '1m' }), {
    code: 'Timeout',
    message: /60000 ms/,
  })
  await runtime.advance('1h')
  await timedOut
  assert.equal(await runtime.count(waiter, { idleMs: '59m' }), 1)
  assert.equal(await runtime.count(waiter, { idleMs: '61m' }), 0)
  const batch = await runtime.batch('old', waiter, { idleMs: '2h' }, { terminate: 'idle' })
  await batch.output()
  await runtime.advance('1h')
  assert.deepEqual(await handle.output(), [5_400_000, 6_000_000, 7_200_000])
})

test('a string that is no duration is refused with an example', async () => {
  const soon = 'soon' as never
  const example = /'30s' or '1h30m'.*'soon'/
  assert.throws(() => activity(async () => {}, { attemptMs: soon }), example)
  assert.throws(() => defineStore({ type: 's', retainMs: soon, store: { context: {}, on: {} } }), example)
  assert.throws(() => limitsWith({ leaseMs: soon }), example)
  await using runtime = await createTestRuntime({ actors: [waiter] })
  await assert.rejects(runtime.advance(soon), example)
  await assert.rejects(runtime.actor(waiter, 'a').send({ type: 'GO' }, { delayMs: soon }), example)
  await assert.rejects(runtime.actor(waiter, 'a').output({ timeoutMs: soon }), example)
  await assert.rejects(runtime.list(waiter, { idleMs: soon })[Symbol.asyncIterator]().next(), /idleMs.*'30s'/)
})

test('attempts: Infinity retries for weeks, and after a crash', async () => {
  const work = activity(
    async ({ attempt }) => {
      if (attempt < 15) throw new Error('down')
      return attempt
    },
    { retry: { attempts: Infinity, initialMs: '2d' } },
  )
  const job = defineWorkflow({ type: 'job', actors: { work }, run: ({ work }) => work() })
  await using runtime = await createTestRuntime({ actors: [job], logger: { warn() {}, error() {} } })
  const handle = runtime.actor(job, 'a')
  await handle.start()
  await runtime.advance('8d')
  await runtime.crash()
  // The waits grow beyond a long first wait.
  await runtime.advance('300w')
  assert.equal(await handle.output(), 15)
})
