/** Steps under iterator helpers, which pass no result on to the generators that they run. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow, sleep, step } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, engineFixture, suspendedBy } from '#test/support/engine-fixture.ts'

const charge = (cents: number) => step('charge', ({ input }) => `receipt-${input}`, { input: cents })

/** An order that pays in some way after a second, and returns its receipts after an hour. */
function orderWith(payAll: (pay: (cents: number) => Generator<never>) => Iterable<unknown>) {
  return defineWorkflow({
    type: 'order',
    version: '1',
    *run() {
      const receipts: string[] = []
      function* pay(cents: number) {
        receipts.push(yield* charge(cents))
      }
      yield* sleep('1s')
      yield* payAll(pay as never) as Generator<never>
      yield* sleep('1h')
      return receipts
    },
  })
}

const withFlatMap = orderWith(pay => [100, 200].values().flatMap(pay))
const withLoop = orderWith(function* (pay) {
  for (const cents of [100, 200]) yield* pay(cents)
})

for (const [what, order, charges] of [
  ['a generator under flatMap', withFlatMap, 0],
  ['a step under flatMap', orderWith(() => [100].values().flatMap(charge)), 0],
  ['a generator under take', orderWith(pay => pay(100).take(5)), 1],
] as const)
  test(`${what} suspends its run after ${charges} calls, and a loop resumes it`, async () => {
    await using rt = await engineFixture([order])
    await rt.actor(order, 'o').start()
    await rt.advance('1m')
    assert.match(suspendedBy(rt, 'order/o')!, /the step 'charge' runs under an iterator helper/)
    assert.equal(rt.calls('charge').length, charges)
    await rt.deploy({ actors: [withLoop] })
    await rt.advance('2h')
    assert.deepEqual(await rt.actor(withLoop, 'o').output(), ['receipt-100', 'receipt-200'])
  })

test('helpers over data, sleeps under a helper, and a wrapper that passes results on are no mistakes', async () => {
  const order = orderWith(function* (pay) {
    yield* [1, 2].values().flatMap(sleep)
    for (const cents of [1].values().flatMap(n => [n * 100])) {
      const wrapped = pay(cents)[Symbol.iterator]()
      for (let next = wrapped.next(); next.done !== true;) next = wrapped.next(yield next.value)
    }
  })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start()
  await rt.advance('2h')
  assert.deepEqual(await rt.actor(order, 'o').output(), ['receipt-100'])
})

test('a run of format 13 replays as it ran', async () => {
  let format = 13
  const logger = { warn() {}, error() {} }
  await using rt = new VirtualTimeRuntime({ actors: [withFlatMap], logger, format: () => format })
  await rt.actor(withFlatMap, 'o').start()
  await rt.advance('1m')
  format = 14
  await rt.crash()
  await rt.advance('2h')
  assert.deepEqual(await rt.actor(withFlatMap, 'o').output(), [undefined, undefined])
  assertReplays(rt)
})
