/** The calls that a stop has interrupted follow the limits of the next deploy. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { ActivityOptions } from '#runtime/index.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { JOBS, jobsWith } from '#test/support/limited-jobs.ts'
import { until } from '#test/support/until.ts'

async function deploy(
  t: TestContext,
  before: ActivityOptions<unknown>,
  after: ActivityOptions<unknown>,
  queues = {},
) {
  const [old, { job, seen }] = [jobsWith(before, { hang: true }), jobsWith(after)]
  const fixture = await BackupFixture.open(t, [job])
  const first = await fixture.start('data', { actors: [old.job] })
  for (const key of JOBS) await first.actor(old.job, key).start()
  await until(() => old.seen.running === (before.concurrency ?? JOBS.length) || undefined)
  await first.stop({ graceMs: 0 })
  const stoppedAt = Date.now()
  await until(() => Date.now() - stoppedAt > Number(after.retry?.pauseAfterMs ?? 0) || undefined)
  const runtime = await fixture.start('data', { queues })
  return { fixture, seen, jobs: JOBS.map(key => runtime.actor(job, key)) }
}

for (const [change, before, after, queues] of [
  ['an added limit', {}, { concurrency: 2 }],
  ['a lowered limit', { concurrency: 10 }, { concurrency: 2 }],
  ["a queue's new limit", { queue: 'builds' }, { queue: 'builds' }, { builds: { concurrency: 2 } }],
] as const)
  test(`${change} holds for the calls that were running`, async t => {
    const { fixture, seen, jobs } = await deploy(t, before, after, queues)
    await Promise.all(jobs.map(job => job.output()))
    assert.ok(seen.most <= 2, `${seen.most} ran at once`)
    assert.deepEqual(seen.begun.toSorted(), JOBS.toSorted())
    await fixture.stopAll()
    fixture.verify('data')
  })

test('under the same limit, an interrupted call keeps its turn', async t => {
  const { seen } = await deploy(t, { concurrency: 1 }, { concurrency: 1 })
  assert.equal(await until(() => seen.begun[0]), JOBS[0])
})

for (const [kind, options] of Object.entries({ plain: {}, keyed: { limitKey: () => 'tenant' } }))
  test(`interrupted calls that return to a ${kind} queue go before those that waited`, async t => {
    const { seen, jobs } = await deploy(t, { ...options, concurrency: 4 }, { ...options, concurrency: 1 })
    await Promise.all(jobs.map(job => job.output()))
    assert.deepEqual(seen.begun.slice(0, 4).sort(), JOBS.slice(0, 4))
  })

test('a call that returns to a queue keeps the age of its idempotency key', async t => {
  const { seen, jobs } = await deploy(t, {}, { concurrency: 2, retry: { pauseAfterMs: 300 } })
  for (const job of jobs)
    await until(async () => (await job.pending()).every(({ state }) => state === 'paused') || undefined)
  assert.deepEqual(seen.begun, [])
})
