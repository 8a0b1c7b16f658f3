/** GATEWAY=off and SHADOW=on, on virtual time. test/scenarios/order-service has the switches between them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { actors, order } from '#apps/orders/service/definitions.ts'
import { sendFollowUp } from '#apps/orders/service/delivery/follow-up.ts'
import { trialModeIn } from '#apps/orders/service/delivery/trial.ts'
import { eraseCustomer } from '#apps/orders/service/erasure.ts'
import { startFeeds } from '#apps/orders/service/feeds/feeds.ts'
import { openProviders } from '#apps/orders/service/providers.ts'
import { routesOf } from '#apps/orders/service/routes/routes.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { NonRetryableError } from '#runtime/index.ts'
import { approved, noon } from '../../actors/order-life.ts'
import { bought, chargeback, openShop, refund, reversed } from '../../actors/shop-fixture.ts'

const off = { GATEWAY: 'off', MAIL: 'off', CARRIER: 'off', REVIEW_FROM_AMOUNT: '500' }
const underpaid = { customer: 'ann', amount: 50, items: [{ sku: 'a', price: 90 }] }
const unapproved = { ...underpaid, type: 'PURCHASED', payments: [{ type: 'card', value: 50 }] }
const refunded = (id: string, amount: number) => ({ type: 'REFUNDED', id, amount })

async function openTrial(env: NodeJS.ProcessEnv = off) {
  const settings = readSettings(env)
  const shop = await openShop(actors, {
    ...(await openProviders(settings, () => {})),
    async book({ orderId }) {
      if (orderId === 'unbookable') throw new NonRetryableError('no such address')
      return { bookingId: 'b' }
    },
  })
  const { runtime } = shop
  await startFeeds(runtime, {
    startedAt: noon,
    canRelease: undefined,
    postToShop: undefined,
    trialMode: trialModeIn(settings),
  })
  const app = routesOf(runtime, settings, undefined)
  const request = (orderId: string, message: object, to = app) =>
    to.request('/orders', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ orderId, ts: noon, ...message }),
    })
  return {
    ...shop,
    request,
    read: async (path: string) =>
      await (await app.request(path, { headers: { accept: 'text/html' } })).text(),
    /** Returns the open cases afterwards. */
    async tell(orderId: string, ...messages: object[]) {
      for (const message of messages) {
        assert.equal((await request(orderId, message)).status, 202)
        await runtime.advance('5s')
      }
      return await shop.cases(orderId)
    },
  }
}

test('a rejected order has a case until the platform has refunded all of it', async () => {
  await using shop = await openTrial()
  assert.deepEqual(await shop.tell('o', underpaid, refunded('r1', 20)), ['platformRefund'])
  assert.match(await shop.read('/reviews/order?id=o'), /is paid elsewhere.*Amount: 30.00/s)
  assert.match(await shop.read('/reviews'), /New orders are paid elsewhere/)
  assert.deepEqual((await eraseCustomer(shop.runtime, 'ann')).open, ['o'])
  assert.deepEqual(await shop.tell('o', refunded('r2', 30)), [])
  assert.deepEqual(await shop.tell('o', { type: 'REFUND_FAILED', id: 'r2' }), [
    'unpaidRefund:r2',
    'platformRefund',
  ])
})

test('a dispute about a part of the payment puts that case off until it has ended', async () => {
  await using shop = await openTrial()
  assert.deepEqual(await shop.tell('o', underpaid), ['platformRefund'])
  assert.deepEqual(await shop.tell('o', chargeback), ['chargeback:cb'])
  assert.deepEqual(await shop.tell('o', { type: 'CHARGEBACK_LOST', id: 'cb' }), ['platformRefund'])
  assert.deepEqual(await shop.tell('o', refunded('r', 20)), [])
})

test('a rejected order gets that case only once it is paid, over HTTP and from the stream', async () => {
  await using shop = await openTrial()
  for (const id of ['http', 'stream']) assert.deepEqual(await shop.tell(id, unapproved), [])
  assert.deepEqual(await shop.tell('http', approved), ['platformRefund'])
  await sendFollowUp(shop.runtime, 'stream', 'mayChange')
  await shop.send('stream', approved)
  await shop.runtime.advance('1m')
  assert.deepEqual(await shop.cases('stream'), ['platformRefund'])
})

test("every end but the shop's own cancellation opens the case, and none reports a refund", async () => {
  await using shop = await openTrial()
  const ids = ['shop', 'reviewer', 'operator', 'unbookable', 'unanswered', 'disputed']
  for (const id of ids) await shop.tell(id, { customer: id, amount: id === 'unanswered' ? 900 : 30 })
  await shop.tell('shop', { type: 'CANCEL' })
  const byReviewer = { type: 'CANCEL', at: noon, reason: 'fraud', reviewer: 'kim' } as const
  await shop.send('reviewer', byReviewer)
  await shop.runtime.actor(order, 'operator').cancel('by mistake')
  assert.deepEqual(await shop.tell('disputed', chargeback), ['chargeback:cb'])
  await shop.tell('disputed', reversed)
  await shop.runtime.advance('97h')
  for (const id of ids) {
    assert.deepEqual(await shop.cases(id), id === 'shop' ? [] : ['platformRefund'], id)
    const entries = await shop.entries(id)
    const { isPaidElsewhere, payload } = entries.find(({ type }) => type === 'SETTLED')!
    assert.deepEqual([isPaidElsewhere, payload.refunded], [true, 0])
    assert.ok(!entries.some(({ type, payload }) => type === 'REFUNDED' || payload.by === 'refund'))
    assert.deepEqual(await shop.tell(id, refunded('r', id === 'unanswered' ? 900 : 30)), [], id)
  }
})

test('a reviewer is not told to repeat a refund that the platform has made', async () => {
  await using shop = await openTrial()
  for (const [id, amount] of Object.entries({ accepted: 400, reviewed: 600 })) {
    await shop.tell(id, { customer: id, amount }, refunded('r', amount - 70))
    assert.match(await shop.read(`/reviews/order?id=${id}`), /I will refund 70.00/)
  }
})

test('a REFUND is refused with the name of REFUNDED, also once there is a gateway', async () => {
  await using shop = await openTrial()
  await shop.tell('o', { customer: 'ann', amount: 30 })
  for (const app of [undefined, routesOf(shop.runtime, readSettings({}), undefined)]) {
    const response = await shop.request('o', refund('r', 5), app)
    assert.equal(response.status, 400)
    assert.match(await response.text(), /send REFUNDED/)
  }
  // The stream cannot look the order up.
  await shop.send('o', refund('r', 5))
  assert.match(String(await shop.refunds('o')), /send REFUNDED/)
  assert.equal(shop.requests.size, 0)
  assert.deepEqual(await shop.tell('o', refunded('r', 5)), [])
})

test('an order from before GATEWAY=off waits for its gateway', async () => {
  await using shop = await openTrial()
  await shop.send('o', ...bought())
  await shop.runtime.advance('1m')
  assert.match(await shop.read('/actors/order/o'), /needs its gateway/)
  assert.match(String(await shop.state('o')), /charging/)
})

test('a shadow order is accepted whatever its verdict, and the pages say so', async () => {
  await using shop = await openTrial({ ...off, SHADOW: 'ON' })
  await shop.tell('unbookable', { ...underpaid, estimated: noon + 1_000 })
  const { verdict, shadowVerdict, reason, cases, state } = JSON.parse(await shop.read('/orders/unbookable'))
  assert.deepEqual(
    [verdict.decision, shadowVerdict.decision, reason, cases],
    ['accept', 'reject', undefined, []],
  )
  assert.deepEqual(state.open, { stage: 'awaitingCarrier', schedule: 'overdue' })
  for (const path of ['/reviews', '/reviews/order?id=unbookable'])
    assert.match(await shop.read(path), /only scored/)
})

test('a shadow run takes no provider', () => {
  for (const name of ['GATEWAY', 'MAIL', 'CARRIER'])
    assert.throws(() => readSettings({ ...off, SHADOW: 'on', [name]: '' }), /with SHADOW=on, also set/)
})
