/** Releases, late messages and the shop's feed, on virtual time. The storm has the webhook's requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { feed, releasesFeed } from '#apps/orders/actors/feed.ts'
import { keepTrying } from '#apps/orders/service/common/keep-trying.ts'
import { actorsOf, afterSale, order } from '#apps/orders/service/definitions.ts'
import { deliver } from '#apps/orders/service/delivery/delivery.ts'
import { sendFollowUp } from '#apps/orders/service/delivery/follow-up.ts'
import { eraseCustomer } from '#apps/orders/service/erasure.ts'
import { type Feeds, startFeeds } from '#apps/orders/service/feeds/feeds.ts'
import { shopWebhook } from '#apps/orders/service/feeds/webhooks.ts'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import type { IntakeOptions } from '#apps/orders/service/intake/options.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { NonRetryableError, PerdureError } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { until } from '#test/support/until.ts'
import { handedOver, hourMs, noon } from '../../actors/order-life.ts'
import { bought, openShop } from '../../actors/shop-fixture.ts'

const cancel = { type: 'CANCEL' }
const short = {
  customer: 'ann',
  amount: 5,
  reference: 'p',
  currency: 'eur',
  items: [{ sku: 'a', price: 90 }],
}

async function openService(retainDays?: number) {
  const gateway = { isDown: false, released: [] as string[] }
  const shop = await openShop(actorsOf(retainDays), {
    async charge({ reference }) {
      if (reference === 'declined') throw new NonRetryableError('declined')
      return { receiptId: 'r' }
    },
    async release({ key, reference, amount, currency }) {
      if (gateway.isDown) throw new Error('down')
      gateway.released.push([key, amount, reference, currency].join(' ').trim())
      return { released: true }
    },
  })
  const { runtime } = shop
  const now = () => (runtime as VirtualTimeRuntime).clock.now()
  async function hand(orderId: string, message: object, options?: IntakeOptions) {
    const read = readMessage(Buffer.from(JSON.stringify({ orderId, ...message })), noon, options)
    const { status } = await deliver(runtime, read)
    await runtime.advance('1s')
    return status
  }
  return {
    ...shop,
    gateway,
    hand,
    now,
    async tell(orderId: string, ...messages: object[]) {
      for (const message of messages) assert.equal(await hand(orderId, message), 202)
    },
    async start(feeds: Partial<Feeds>) {
      await startFeeds(runtime, {
        startedAt: now(),
        canRelease: undefined,
        postToShop: undefined,
        ...feeds,
      })
      await runtime.advance('1s')
    },
  }
}

test('each payment that was never charged is released once, from the setting on, while the shop is down', async () => {
  await using service = await openService()
  await service.tell('before', short)
  const startedAt = service.now()
  await service.tell('rejected', short)
  await service.start({ startedAt, canRelease: true, postToShop: () => assert.fail('down') })
  const payments = ['paid', 'declined', 'next'].map(reference => ({ type: 'card', value: 10, reference }))
  await service.tell('declined', { type: 'PURCHASED', items: [], payments }, { type: 'PAYMENT_APPROVED' })
  await service.tell('late', cancel, { amount: 7 }, { amount: 7 })
  await service.tell('refunded', { amount: 8 }, cancel)
  await service.tell('before', short)
  assert.deepEqual(service.gateway.released, [
    'rejected:charge:1 5 p EUR',
    'declined:charge:2 10 declined',
    'declined:charge:3 10 next',
    'late:charge:1 7',
  ])
  assert.deepEqual(
    [...service.requests.values()].map(one => one.reference),
    ['declined', 'paid', undefined],
  )
})

test('an erasure waits for a release, also one that its group has not begun, and a failed one is a case', async () => {
  await using service = await openService()
  const { runtime, gateway } = service
  await service.tell('before', short)
  await runtime.actor(feed, releasesFeed).send({ type: 'TURN_ON', at: service.now() })
  gateway.isDown = true
  await service.tell('o', short)
  assert.deepEqual(await eraseCustomer(runtime, 'ann'), { open: ['o'], erased: [] })
  await runtime.advance('1s')
  const actor = runtime.actor(afterSale, 'o')
  for (const call of await actor.pending()) await actor.settle(call.id, { as: 'failed', reason: 'refused' })
  await runtime.advance('1s')
  await service.close('after-sale', 'o', 'unreleased')
  assert.deepEqual(await eraseCustomer(runtime, 'ann'), { open: [], erased: ['before', 'o'] })
})

test('an erasure finds a purchase whose CANCEL came first', async () => {
  await using service = await openService()
  for (const customer of ['ann', 'bob', '0'])
    await service.tell(`of-${customer}`, cancel, { customer, amount: 5 })
  assert.deepEqual((await eraseCustomer(service.runtime, 'ann')).erased, ['of-ann'])
  assert.deepEqual((await eraseCustomer(service.runtime, 'guest:of-0')).erased, ['of-0'])
  assert.equal(await service.runtime.count(order), 1)
})

test('each late report on a refunded shipment is a case, once', async () => {
  await using service = await openService()
  await service.send('o', ...bought())
  await service.tell('o', cancel)
  assert.equal(await service.later('o'), undefined)
  await service.tell('o', { type: 'HANDED_TO_CARRIER', shipment: 'a' })
  await service.close('after-sale', 'o', 'shippedUnpaid')
  await service.tell('o', { type: 'DELIVERED', shipment: 'a' })
  assert.deepEqual(await service.cases('o'), [])
  await service.tell('o', { type: 'DELIVERED', shipment: 'b' })
  assert.deepEqual(await service.cases('o'), ['shippedUnpaid:2'])
})

test('late messages from the stream are found for 30 days', async () => {
  await using service = await openService()
  const { runtime } = service
  await runtime.actor(feed, releasesFeed).send({ type: 'TURN_ON', at: noon })
  for (const id of ['shipped', 'quiet']) await service.send(id, ...bought(id))
  for (const id of ['shipped', 'quiet', 'bought']) {
    await service.tell(id, cancel)
    await sendFollowUp(runtime, id, 'mayChange')
  }
  await runtime.advance('1h')
  await service.send('bought', ...bought())
  await runtime.advance('1h')
  assert.deepEqual(service.gateway.released, ['bought:charge:1 60', 'bought:charge:2 40'])
  await runtime.advance('29d')
  await service.send('shipped', handedOver)
  await runtime.advance('1d')
  assert.deepEqual(await service.cases('shipped'), ['shippedUnpaid'])
  const { value, seq } = (await runtime.actor(afterSale, 'quiet').getSnapshot())!
  assert.deepEqual(value, { order: 'idle', gateway: 'idle' })
  assert.ok(seq <= 50, `${seq} entries`)
})

test('a feed that is turned off blocks no retention, and begins anew when it is turned on again', async t => {
  t.mock.method(console, 'warn', () => {})
  await using service = await openService(0)
  const { runtime } = service
  // As a process with the setting has left it.
  await runtime.actor(feed, 'shop-orders').send({ type: 'TURN_ON', at: noon })
  await runtime.consumerGroup('shop-orders', order, { events: ['DECIDED'] })
  await service.tell('old', short)
  await runtime.advance('26h')
  assert.equal(await runtime.count(order), 1)
  await service.start({ postToShop: shopWebhook(readSettings({ SHOP_WEBHOOK_URL: 'Off' })) })
  await runtime.advance('2h')
  assert.equal(await runtime.count(order), 0)

  const posted: string[] = []
  await service.tell('between', short)
  await service.start({ postToShop: async ({ event }) => void posted.push(`${event.orderId} ${event.type}`) })
  await service.tell('new', short)
  assert.deepEqual(posted, ['new DECIDED', 'new SETTLED'])
})

test('a feed posts nothing from the time in which it was off, also if a crash has left its group', async () => {
  await using service = await openService()
  await service.runtime.consumerGroup('shop-orders', order, { events: ['DECIDED'] })
  await service.tell('while off', short)
  const posted = new Set<string>()
  await service.start({ postToShop: async ({ key }) => void posted.add(key) })
  await service.tell('new', short)
  assert.deepEqual([...posted], ['new'])
})

test('a feed that an outgoing member has turned off is turned on again, and misses no entry', async t => {
  await using service = await openService()
  const { runtime } = service
  t.mock.method(Date, 'now', service.now)
  await service.start({ canRelease: true })
  await runtime.actor(feed, releasesFeed).send({ type: 'TURN_OFF' })
  await (await runtime.consumerGroup(releasesFeed, order, { events: ['REJECTED', 'CANCELLED'] })).remove()
  await runtime.advance('1s')
  await service.tell('o', short)
  await until(async () => {
    await runtime.advance('1s')
    return service.gateway.released.at(0)
  })
})

test('a start without the settings loses no webhook and no release', async t => {
  const warn = t.mock.method(console, 'warn', () => {})
  await using service = await openService()
  for (const name of [releasesFeed, 'shop-orders'])
    await service.runtime.actor(feed, name).send({ type: 'TURN_ON', at: noon })
  await service.tell('before', short)
  await service.start({ postToShop: shopWebhook(readSettings({})) })
  await service.tell('during', short)
  assert.match(
    warn.mock.calls
      .map(call => call.arguments[0])
      .sort()
      .join(),
    /GATEWAY_RELEASE=false.*SHOP_WEBHOOK_URL=off/,
  )

  const posted: string[] = []
  await service.start({
    canRelease: true,
    postToShop: async ({ key, event }) => void posted.push(`${key} ${event.type}`),
  })
  assert.deepEqual(
    posted.sort(),
    ['before', 'during'].flatMap(id => [`${id} DECIDED`, `${id} RELEASED`, `${id} SETTLED`]),
  )
  assert.deepEqual(service.gateway.released.sort(), ['before:charge:1 5 p EUR', 'during:charge:1 5 p EUR'])
})

test('a feed that an outgoing member has turned on again is turned off within an hour', async t => {
  t.mock.method(console, 'warn', () => {})
  await using service = await openService()
  t.mock.timers.enable({ apis: ['setInterval'] })
  await service.start({ canRelease: false })
  const releases = service.runtime.actor(feed, releasesFeed)
  await releases.send({ type: 'TURN_ON', at: noon })
  t.mock.timers.tick(hourMs)
  await service.runtime.advance('1s')
  assert.deepEqual((await releases.getSnapshot())?.context, {})
})

test('the setup of a group is tried again while its shard is away, but not after a conflict', async t => {
  t.mock.method(console, 'warn', () => {})
  await using service = await openService()
  const open = t.mock.method(service.runtime, 'consumerGroup')
  open.mock.mockImplementationOnce(() => Promise.reject(new PerdureError('Unavailable', 'no responders')))
  await service.start({ canRelease: true })
  await service.tell('o', short)
  assert.equal(service.gateway.released.length, 1)
  const openOther = () => service.runtime.consumerGroup(releasesFeed, afterSale)
  await assert.rejects(keepTrying(releasesFeed, openOther), { code: 'IdConflict' })
})

test('a reference makes no purchase or chargeback fail, unless references are checked', async () => {
  await using service = await openService()
  const chargeback = { type: 'CHARGEBACK', id: 'cb', amount: 5 }
  await service.tell('o', ...[undefined, 'a', { id: 1 }].map(reference => ({ amount: 5, reference })))
  await service.tell('o', chargeback, { ...chargeback, reference: 'a' }, { ...chargeback, reference: [] })
  await service.tell('o', ...[1, 2].map(amount => ({ type: 'REFUNDED', id: 'e', amount })))

  await service.tell('late', cancel)
  for (const id of ['checked', 'late']) {
    const buy = (reference: unknown) => service.hand(id, { amount: 5, reference }, { checksReferences: true })
    assert.deepEqual([await buy('a'), await buy('a'), await buy('b')], [202, 202, 409])
    await assert.rejects(buy({ id: 1 }), /reference: expected a text/)
  }
})

test('a webhook needs a secret that libraries can read', () => {
  const SHOP_WEBHOOK_URL = 'http://127.0.0.1:1/hooks'
  assert.throws(() => readSettings({ SHOP_WEBHOOK_URL }), /also set SHOP_WEBHOOK_SECRET/)
  assert.throws(() => readSettings({ SHOP_WEBHOOK_URL, SHOP_WEBHOOK_SECRET: 'my secret' }), /in Base64/)
})
