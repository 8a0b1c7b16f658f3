/** Schedules that were stored in format 4 go on under the present rules, and their histories replay. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#machines/index.ts'
import { assertReplays, deadLetters, releasedFixture } from '#test/support/engine-fixture.ts'

const HOUR = 3_600_000
const job = defineWorkflow({
  type: 'job',
  version: '1',
  types: { events: {} as { type: 'DONE' } },
  *run({ receive }) {
    yield* receive('DONE')
  },
})

/*
 * The archive is the data directory of a process that was killed on 1 January 2026 at 03:30. Its schedules, set at 00:00:
 * - idle: '0 1,13 * * *' in New York, no tick yet
 * - aws: '0 12 * * ? *', which ticked every hour
 * - queued, paused: hourly with overlap 'queue'; the actor of 01:00 is active, and 02:00 and 03:00 wait
 * - hidden: hourly; the actor of 01:00 is active, and that of a later trigger has ended
 * - filling: daily, killed while it started the second tick of a backfill from 20 to 31 December
 */
test('schedules of format 4 go on: idle, paused, with queued ticks and in the middle of a backfill', async () => {
  await using runtime = await releasedFixture('schedules-format-4.tar.gz', [job], 3.6 * HOUR)
  assert.ok(assertReplays(runtime) > 50)

  const ticksOf = async (id: string, status?: 'active') => {
    const found: string[] = []
    for await (const { key } of runtime.list(job, status && { status }))
      if (key.startsWith(id)) found.push(key.slice(id.length + 1))
    return found
  }
  const hoursOf = async (id: string) => (await ticksOf(id)).map(time => time.slice(11, 16)).join(' ')
  const endAll = async (id: string) => {
    for (const time of await ticksOf(id, 'active'))
      await runtime.actor(job, `${id}-${time}`).send({ type: 'DONE' })
    await runtime.advance(0)
  }
  await runtime.advance(0)
  assert.deepEqual(runtime.engine.shard.host.runner.runningKeys(), [], 'no activity waits for an actor')

  await endAll('queued')
  assert.equal(await hoursOf('queued'), '01:00 02:00')
  await endAll('paused')
  assert.equal(await hoursOf('paused'), '01:00')
  await (await runtime.schedule('paused')).resume()
  await runtime.advance(0)
  assert.equal(await hoursOf('paused'), '01:00 02:00')

  assert.equal((await ticksOf('filling')).length, 2)
  for (let count = 3; count <= 12; count++) {
    await endAll('filling')
    assert.equal((await ticksOf('filling')).length, count)
  }

  await runtime.advance(9 * HOUR)
  assert.equal(await hoursOf('hidden'), '01:00 03:30')
  assert.equal(await hoursOf('idle'), '06:00')
  assert.equal(await hoursOf('aws'), '00:12 01:12 02:12 03:12 12:00')
  for await (const { id, started, failed } of runtime.schedules())
    assert.deepEqual([started, failed], [(await ticksOf(id)).length, 0], id)
  assertReplays(runtime)
  assert.deepEqual(deadLetters(runtime), [])
})
