import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#runtime/index.ts'
import { getJson, runtimeFor } from '#test/support/retry-fixture.ts'

const DAY_MS = 86_400_000

const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  types: { events: {} as { type: 'PAID' } },
  *run({ receive }, _: { at: number }) {
    yield* receive('PAID')
  },
})
const bill = defineWorkflow({
  type: 'bill',
  version: '1',
  retainMs: '2d',
  *run(_, _tick: { at: number }) {},
})

test('a schedule without missed is refused, and the error explains the choice', async t => {
  const runtime = runtimeFor(t, [bill])
  // @ts-expect-error: the types require `missed` too.
  const setting = runtime.schedule('billing', { cron: '@daily', start: bill, input: {} })
  await assert.rejects(setting, { code: 'InvalidEvent', message: /'missed'.*'all'.*bill.*'last'.*digest/ })
  await assert.rejects(runtime.schedule('billing'), { code: 'NotFound' })
})

test("missed: 'all' queues overlapping ticks, unless overlap is given", async t => {
  const runtime = runtimeFor(t, [bill])
  const daily = { cron: '@daily', start: bill, input: {} }
  await runtime.schedule('a', { ...daily, missed: 'all' })
  await runtime.schedule('b', { ...daily, missed: 'all', overlap: 'skip' })
  await runtime.schedule('c', { ...daily, missed: 'last' })
  const overlaps: string[] = []
  for await (const { overlap } of runtime.schedules()) overlaps.push(overlap)
  assert.deepEqual(overlaps, ['queue', 'skip', 'skip'])
})

test('a growing queue is a problem until it shrinks, and a queue from downtime is none', async t => {
  const runtime = runtimeFor(t, [payout])
  const problems = async () => (await getJson(runtime, '/problems')).problems
  const payNext = async () => {
    for await (const { key } of runtime.list(payout, { status: 'active' }))
      return await runtime.actor(payout, key).send({ type: 'PAID' })
    throw new Error('no payout is active')
  }
  await runtime.schedule('nightly', { cron: '7 3 * * *', start: payout, input: {}, missed: 'all' })
  await runtime.advance('3d')
  assert.deepEqual(await problems(), [])
  await runtime.advance('2d')
  await runtime.crash()
  const [{ activity, example }] = await problems()
  assert.equal(activity, '(ticks)')
  assert.match(example.error.message, /'nightly' has grown by 4 ticks, and waits for 'payout\/nightly-/)
  for (let paid = 0; paid < 5; paid++) {
    await payNext()
    await runtime.advance('1s')
    assert.equal((await problems()).length, paid === 0 ? 1 : 0)
  }
  assert.equal(await runtime.count(payout, { status: 'done' }), 5)

  await runtime.pause({ reason: 'down' })
  await runtime.advance('9d')
  await runtime.resume()
  await runtime.advance('1d')
  assert.deepEqual(await problems(), [])
})

test('a backfill of ticks that retention may have deleted is refused, unless rerun is set', async t => {
  const runtime = runtimeFor(t, [bill])
  const billing = await runtime.schedule('billing', { cron: '@daily', start: bill, input: {}, missed: 'all' })
  const first = (await billing.next())!
  const day = (number: number) => new Date(first.getTime() + number * DAY_MS)
  await runtime.advance('5d')
  await billing.pause('maintenance')
  await runtime.advance('1d')
  await billing.resume()
  await assert.rejects(billing.backfill(day(0), day(30)), {
    code: 'InvalidEvent',
    message: /may have run already.*'retainMs' of 'bill'.*'rerun'/,
  })
  assert.equal(await billing.backfill(day(4), day(30)), 1)
  assert.equal(await billing.backfill(day(0), day(1), { rerun: true }), 2)
})
