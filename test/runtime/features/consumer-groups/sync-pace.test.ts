import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerOptions } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'

async function open() {
  const runtime = new VirtualTimeRuntime({ actors: [newsroom], logger: { warn() {}, error() {} } })
  const group = await runtime.consumerGroup('readers', newsroom, { events: ['story'] })
  const delivered: number[] = []
  return {
    runtime,
    delivered,
    async consume(options: ConsumerOptions = { gatherMs: '1s' }) {
      const consumer = group.consume(({ event }) => delivered.push(event.n), options)
      await runtime.advance(0)
      return consumer
    },
    /** Publishes one event from an actor of its own for each number, and then lets time pass. */
    async publishAndWait(numbers: readonly number[], ms: number) {
      await Promise.all(numbers.map(n => publish(runtime, `actor-${n}`, n)))
      await runtime.advance(ms)
    },
    acknowledged: async () => (await group.status()).handled,
    syncs: () => runtime.engine.service.getState('perdure:group/readers').then(state => state!.seq),
    [Symbol.asyncDispose]: () => runtime.stop(),
  }
}

const range = (from: number, count: number) => Array.from({ length: count }, (_, n) => from + n)

test('by default each event is delivered and acknowledged at once', async () => {
  await using w = await open()
  await w.consume({})
  for (const n of [1, 2, 3]) {
    await w.publishAndWait([n], 0)
    assert.equal(await w.acknowledged(), n)
  }
})

test('with gatherMs, the first event is delivered at once, and the next ones share their commits', async () => {
  await using w = await open()
  await w.consume()
  const syncsBefore = await w.syncs()
  await w.publishAndWait([1], 0)
  assert.deepEqual(w.delivered, [1])
  for (const n of [2, 3, 4]) await w.publishAndWait([n], 333)
  assert.deepEqual([w.delivered, await w.acknowledged()], [[1], 0])
  await w.runtime.advance(1)
  assert.deepEqual([w.delivered, await w.acknowledged()], [[1, 2, 3, 4], 1])
  await w.runtime.advance(1_000)
  assert.equal(await w.acknowledged(), 4)
  await w.runtime.advance('1h')
  assert.equal((await w.syncs()) - syncsBefore, 3)
})

test('an event after a quiet second is delivered at once, even right after a commit for earlier events', async () => {
  await using w = await open()
  await w.consume()
  await w.publishAndWait([1], 100)
  await w.publishAndWait([2], 1_000)
  await w.publishAndWait([3], 0)
  assert.deepEqual(w.delivered, [1, 2, 3])
})

for (const concurrency of [8, 1_000])
  test(`a backlog does not wait, with a concurrency of ${concurrency}`, async () => {
    await using w = await open()
    await w.consume({ gatherMs: '1s', concurrency })
    await w.publishAndWait([0], 1)
    // One actor publishes them in one commit, so the consumer reads more than a report holds.
    await publish(w.runtime, 'busy', ...range(1, 130))
    await w.runtime.advance(0)
    assert.deepEqual(w.delivered, range(0, 131))
  })

test('events that were published while no consumer ran do not wait again', async () => {
  await using w = await open()
  // They take several pages of the log.
  for (const n of range(0, 80)) await w.publishAndWait([n], 0)
  await w.runtime.advance('1s')
  await w.consume({ gatherMs: '1s', concurrency: 1_000 })
  assert.deepEqual(w.delivered, range(0, 80))
})

test('a consumer that stops acknowledges its handled events without waiting', async () => {
  await using w = await open()
  const consumer = await w.consume()
  await w.publishAndWait([1], 0)
  await consumer.stop()
  assert.equal(await w.acknowledged(), 1)
})

test('a gatherMs beyond the lease repeats no event', async () => {
  await using w = await open()
  await w.consume({ gatherMs: '1m', leaseMs: '1s' })
  await w.publishAndWait([1], 10)
  await w.publishAndWait([2], 120_000)
  assert.deepEqual([w.delivered, await w.acknowledged()], [[1, 2], 2])
})
