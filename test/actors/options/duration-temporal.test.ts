import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toMs, withMs } from '#actors/options/duration.ts'
import { toDate } from '#actors/options/time.ts'
import { activity, defineWorkflow, sleep, step } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const logger = { warn() {}, error() {} }
const duration = (text: string) => Temporal.Duration.from(text)
const GIVE_A_TIME = /P1M, but months and years have no fixed length: give a time/

test('a Temporal.Duration is converted to milliseconds, with days of 24 hours', () => {
  const converted = ['PT1H30M', 'P1W1D', '-P1WT1S', 'PT0.0004S'].map(text => toMs(duration(text)))
  assert.deepEqual(converted, [5_400_000, 691_200_000, -604_801_000, 0])
  const options = { attemptMs: duration('PT1S'), input: duration('PT1S') }
  assert.deepEqual(withMs(options), { attemptMs: 1_000, input: options.input })
})

test('only a valid date, an instant and a zoned time are times', () => {
  const instant = Temporal.Instant.fromEpochMilliseconds(5)
  for (const time of [new Date(5), instant, instant.toZonedDateTimeISO('Asia/Tokyo')])
    assert.equal(toDate(time)?.getTime(), 5)
  for (const other of [new Date(Number.NaN), Temporal.PlainDate.from('2026-01-01'), 5, null])
    assert.equal(toDate(other), undefined)
})

test('months are refused with the advice to give a time', async () => {
  const month = duration('P1M')
  assert.throws(() => activity(async () => {}, { attemptMs: month }), GIVE_A_TIME)
  const plan = { type: 'plan', version: '1', run: () => sleep(month) }
  assert.throws(() => defineWorkflow({ ...plan, retainMs: month }), GIVE_A_TIME)
  const sleeper = defineWorkflow({
    type: 'sleeper',
    version: '1',
    *run() {
      yield* sleep(month)
    },
  })
  await using runtime = await createTestRuntime({ actors: [sleeper], logger })
  await assert.rejects(runtime.advance(month), GIVE_A_TIME)
  await assert.rejects(runtime.actor(sleeper, 's').start(), GIVE_A_TIME)
})

test("a workflow, a retry and the test's clock wait for Temporal's durations and times", async () => {
  const start = Temporal.Instant.from('2026-03-01T00:00:00Z')
  let attempts = 0
  const waiter = defineWorkflow({
    type: 'waiter',
    version: '1',
    *run({ receive }) {
      const times: string[] = []
      const note = () => times.push(String(Temporal.Now.instant()))
      yield* sleep(duration('PT1H'))
      note()
      yield* sleep(Temporal.Now.zonedDateTimeISO('UTC').add({ months: 1 }))
      note()
      yield* receive('NEVER' as never, { timeoutMs: duration('PT1M') })
      yield* receive('NEVER' as never, { until: Temporal.Now.instant().add({ minutes: 1 }) })
      note()
      yield* step('call', async () => {
        if (++attempts === 1) throw Object.assign(new Error('429'), { retryAfterMs: duration('PT1H') })
      })
      note()
      return times
    },
  })
  await using runtime = await createTestRuntime({ actors: [waiter], logger, now: start })
  const handle = runtime.actor(waiter, 'w')
  await handle.start()
  await runtime.advance(duration('P1D'))
  await runtime.crash()
  await runtime.advance(Temporal.Instant.from('2026-05-01T00:00:00Z'))
  const times = ['03-01T01:00', '04-01T01:00', '04-01T01:02', '04-01T02:02'].map(time => `2026-${time}:00Z`)
  assert.deepEqual(await handle.output(), times)
  await assert.rejects(runtime.advance(start), /a time that has not passed/)
})

test('a backfill takes instants', async () => {
  const bill = defineWorkflow({ type: 'bill', version: '1', *run(_, _input: { at: number }) {} })
  await using runtime = await createTestRuntime({ actors: [bill], logger })
  const schedule = await runtime.schedule('bills', {
    cron: '0 * * * *',
    start: bill,
    input: {},
    missed: 'all',
  })
  const from = Temporal.Instant.from('2025-12-01T00:30:00Z')
  assert.equal(await schedule.backfill(from, from.add({ hours: 2 })), 2)
})
