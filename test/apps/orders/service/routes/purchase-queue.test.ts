import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { instantServices } from '#apps/demo/instant-services.ts'
import { unstoredPurchases } from '#apps/orders/service/common/counters.ts'
import { actors } from '#apps/orders/service/definitions.ts'
import { PurchaseQueue } from '#apps/orders/service/routes/purchase-queue.ts'
import { routesOf } from '#apps/orders/service/routes/routes.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const PLACES = 16

/** A queue in mocked time, with purchases that are numbered from 0, and whose writes end only when a test says so. */
function createQueue(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  t.mock.method(Object.getPrototypeOf(performance), 'now', () => Date.now())
  const warnings = t.mock.method(console, 'warn', () => {}).mock
  const queue = new PurchaseQueue()
  const admitted = new Map<number, () => void>()
  const refused: number[] = []
  const callers: AbortController[] = []
  async function arrive(count: number, bytes = 100): Promise<void> {
    for (let left = count; left > 0; left--) {
      const number = callers.push(new AbortController()) - 1
      void queue
        .enter(`o-${number}`, bytes, callers[number]!)
        .then(endTurn => (endTurn ? admitted.set(number, endTurn) : refused.push(number)))
    }
    await nextTurn()
  }
  async function passSeconds(seconds: number): Promise<void> {
    for (let left = seconds; left > 0; left--) t.mock.timers.tick(1_000)
    await nextTurn()
  }
  return { queue, admitted, refused, callers, arrive, passSeconds, warnings }
}

test('purchases wait in order of arrival, and leave when their caller does', async t => {
  const { admitted, refused, callers, arrive } = createQueue(t)
  await arrive(PLACES + 4)
  callers[PLACES]!.abort()
  for (const number of [5, 5, 2]) admitted.get(number)!()
  await nextTurn()
  assert.deepEqual([[...admitted.keys()].slice(PLACES), refused], [[PLACES + 1, PLACES + 2], [PLACES]])
})

test('purchases that are not stored are counted, and logged once a minute', async t => {
  const { refused, callers, arrive, passSeconds, warnings } = createQueue(t)
  const readCounts = async () => (await unstoredPurchases.get()).values.map(({ value }) => value)
  const before = await readCounts()
  await arrive(500)
  callers.at(-1)!.abort()
  await passSeconds(60)
  assert.equal(warnings.callCount(), 1)
  await arrive(2, 2 ** 27)
  assert.equal(warnings.callCount(), 2)
  assert.deepEqual(await readCounts(), [before[0]! + refused.length - 1, before[1]! + 1])
})

test('writes that hang give up their places but stay bounded, and a purchase waits for 10 s', async t => {
  const { admitted, refused, arrive, passSeconds } = createQueue(t)
  await arrive(1_000)
  await passSeconds(4)
  assert.equal(admitted.size, 5 * PLACES)
  await passSeconds(5)
  assert.deepEqual([admitted.size, refused], [128 + 4 * PLACES, []])
  await passSeconds(1)
  assert.equal(admitted.size + refused.length, 1_000)
  for (let round = 0; round < 8; round++) await arrive(400).then(() => passSeconds(10))
  await arrive(2)
  assert.equal(admitted.size, 1_024)
  admitted.get(0)!()
  await nextTurn()
  assert.equal(admitted.size, 1_025)
})

test('a wait of 5 s opens more places, until a purchase is refused all the same', async t => {
  const { admitted, arrive, passSeconds } = createQueue(t)
  const admittedEachSecond: number[] = []
  await arrive(1_000)
  for (let second = 1; second <= 12; second++) {
    const running = [...admitted.values()]
    await passSeconds(1)
    for (const endTurn of running) endTurn()
    await arrive(200)
    admittedEachSecond[second] = admitted.size - running.length
  }
  assert.deepEqual(
    [4, 5, 9, 12].map(second => admittedEachSecond[second]),
    [PLACES, 128, 128, PLACES],
  )
})

test('the queue is full with 5,000 purchases, or with 64 MiB', async t => {
  const { refused, callers, arrive } = createQueue(t)
  await arrive(PLACES + 257, 256 * 1024)
  assert.deepEqual(refused, [PLACES + 256])
  for (const caller of callers) caller.abort()
  await nextTurn()
  await arrive(5_001)
  assert.deepEqual(refused.slice(257), [callers.length - 1])
})

test("a refused purchase gets 503 and is not stored, and other messages wait only for their own order's", async t => {
  await using runtime = await createTestRuntime({ actors, services: instantServices })
  const { queue, admitted, arrive } = createQueue(t)
  const app = routesOf(runtime, readSettings({}), undefined, true, {}, queue)
  const post = async (message: object, signal?: AbortSignal) =>
    await app.request('/orders', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(message),
      signal,
    })
  await arrive(PLACES)
  const refusal = await post({ orderId: 'gone', amount: 20 }, AbortSignal.abort())
  assert.deepEqual([refusal.status, refusal.headers.get('retry-after')], [503, '1'])
  const waiting = [post({ orderId: 'mine', amount: 20 }), post({ orderId: 'mine', type: 'CANCEL' })]
  assert.equal((await post({ orderId: 'other', type: 'CANCEL' })).status, 202)
  assert.equal((await app.request('/orders/mine')).status, 404)
  admitted.get(0)!()
  for (const response of waiting) assert.equal((await response).status, 202)
  assert.equal((await app.request('/orders/gone')).status, 404)
})
