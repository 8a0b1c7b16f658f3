/** Workflows with more steps at once than the limits of an actor allow, and with more recorded steps than a state may hold. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { itemsOf } from '#actors/util/shared-list.ts'
import { activity, defineWorkflow, each } from '#runtime/index.ts'
import { assertReplays, deadLetters, engineFixture } from '#test/support/engine-fixture.ts'

const range = (length: number) => Array.from({ length }, (_, index) => index)
const LIMITS = {
  actorInvocationsMax: 40,
  actorChildrenMax: 35,
  actorTimersMax: 10,
  stepEffectsMax: 35,
  digestEvery: 1,
}
const double = activity(async ({ input }: { input: number }) => input * 2)
const cleaned: number[] = []
const clean = activity(async ({ input }: { input: number }) => void cleaned.push(input))
const slow = defineWorkflow({
  type: 'slow',
  version: '1',
  actors: { clean },
  *run({ sleep, clean }, { index, cleansUp = false }: { index: number; cleansUp?: boolean }) {
    try {
      yield* sleep(1_000)
      return index
    } finally {
      if (cleansUp) yield* clean(index)
    }
  },
})

test('calls beyond the limits start in order when others end, also after a crash, a reset and in a fork', async () => {
  const wide = defineWorkflow({
    type: 'wide',
    version: '1',
    actors: { double, slow },
    *run({ double, slow, all }) {
      return yield* all([all(range(100).map(index => slow({ index }))), all(range(100).map(double))])
    },
  })
  const expected = [range(100), range(100).map(index => index * 2)]
  await using rt = await engineFixture([wide], LIMITS)
  const handle = rt.actor(wide, 'one')
  const children = () =>
    itemsOf(rt.engine.shard.journal.read('wide/one')!.record.children).map(({ id }) => id)
  await handle.start()
  await rt.advance(1_500)
  assert.deepEqual(
    children(),
    range(35).map(index => `slow.${36 + index}`),
  )
  const { seq } = (await handle.getSnapshot())!
  await rt.crash()
  await handle.fork('two', { rerun: true })
  await rt.advance(1_000)
  await handle.reset({ toSeq: seq, rerun: true, reason: 'again' })
  await rt.advance(2_000)
  assert.deepEqual(await handle.output(), expected)
  assert.deepEqual(await rt.actor(wide, 'two').output(), expected)
  assert.deepEqual(deadLetters(rt), [])
  assertReplays(rt)
})

test('a queued call that loses a race, or is left by continueAsNew, never starts', async () => {
  const stopped = defineWorkflow({
    type: 'stopped',
    version: '1',
    actors: { slow },
    *run({ slow, all, race, sleep, continueAsNew }, round: number) {
      if (round === 2) return yield* slow({ index: -1 })
      const items = all(range(100).map(index => slow({ index: 100 * round + index, cleansUp: true })))
      function* restart() {
        yield* sleep(500)
        yield* continueAsNew(2)
      }
      yield* round === 0 ? race({ items, late: sleep(500) }) : all([items, restart()])
      return yield* continueAsNew(1)
    },
  })
  await using rt = await engineFixture([stopped], LIMITS)
  const handle = rt.actor(stopped, 'one')
  await handle.start(0)
  await rt.advance(100)
  await rt.crash()
  await rt.advance(600)
  await rt.crash()
  await rt.advance(2_000)
  assert.equal(await handle.output(), -1)
  assert.deepEqual(
    cleaned.toSorted((one, other) => one - other),
    [...range(35), ...range(35).map(index => 100 + index)],
  )
  assert.deepEqual(deadLetters(rt), [])
  assertReplays(rt)
})

test('each of more sleeps than an actor has timers ends at its time', async () => {
  const delays = range(60).map(index => 10 + ((index * 37) % 50) * 10)
  const sleepy = defineWorkflow({
    type: 'sleepy',
    version: '1',
    *run({ sleep, all }) {
      const began = Date.now()
      function* twice(ms: number) {
        yield* sleep(ms)
        yield* sleep(3)
        return Date.now() - began - 3
      }
      return yield* all(delays.map(twice))
    },
  })
  await using rt = await engineFixture([sleepy], LIMITS)
  const handle = rt.actor(sleepy, 'one')
  await handle.start()
  await rt.advance(205)
  await rt.crash()
  await rt.advance(1_000)
  assert.deepEqual(await handle.output(), delays)
  assertReplays(rt)
})

const text = activity(async ({ input }: { input: number }) => `${input}`.padEnd(2_000, '.'))
const options = {
  type: 'long',
  context: { sum: 0 },
  actors: { text },
  types: { events: {} as { type: 'GO' } | { type: 'NOTE'; index: number } },
} as const
const long = defineWorkflow({
  ...options,
  version: '1',
  context: { sum: 0 },
  attributes: ({ context }) => ({ sum: context.sum }),
  *run({ text, receive, context }, count: number) {
    for (const index of range(count)) context.sum += Number.parseInt(yield* text(index), 10)
    yield* receive('GO')
    const notes: number[] = []
    for (const _ of range(50)) notes.push((yield* receive('NOTE')).index)
    return notes
  },
})

test('recorded steps beyond the limit of a state survive a crash, a reset and a fork, with a long mailbox', async () => {
  await using rt = await engineFixture([long], { stateBytesMax: 10_000, digestEvery: 1 })
  const handle = rt.actor(long, 'one')
  await handle.start(150)
  for (const index of range(50)) await handle.send({ type: 'NOTE', index })
  await rt.advance(0)
  await rt.crash()
  const { seq, context } = (await handle.getSnapshot())!
  assert.deepEqual(context, { sum: 11_175 })
  await handle.send({ type: 'GO' })
  await handle.fork('two', { atSeq: seq })
  await handle.reset({ toSeq: seq, reason: 'again' })
  for (const one of [handle, rt.actor(long, 'two')]) {
    await one.send({ type: 'GO' })
    assert.deepEqual(await one.output(), range(50))
  }
  assertReplays(rt)
})

test('an `each` of many items is measured against the limit of the record, and forked', async () => {
  const some = defineWorkflow({
    type: 'some',
    version: '1',
    actors: { texts: each(text, { concurrency: 8 }) },
    *run({ texts }, count: number) {
      return (yield* texts(range(count))).map(
        one => one.status === 'fulfilled' && Number.parseInt(one.value, 10),
      )
    },
  })
  await using rt = await engineFixture([some], { recordBytesMax: 100_000 })
  const [fits, exceeds] = [rt.actor(some, 'fits'), rt.actor(some, 'exceeds')]
  await fits.start(40)
  await exceeds.start(60)
  await rt.advance(0)
  await fits.fork('forked', { atSeq: 20, rerun: true })
  assert.deepEqual(await fits.output(), range(40))
  assert.deepEqual(await rt.actor(some, 'forked').output(), range(40))
  await assert.rejects(exceeds.output(), /its record/)
  assertReplays(rt)
})
