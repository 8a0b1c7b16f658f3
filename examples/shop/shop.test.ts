/** The shop from its web API, with a real database and journal, and a virtual clock. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createRuntime, NonRetryableError } from 'perdure'
import { createTestRuntime, explore } from 'perdure/testing'
import { shopApp } from './app.ts'
import { actors, order } from './order.ts'
import { orderV1 } from './order-v1.ts'
import { Declined, Stock } from './services.ts'
import { shipment } from './shipment.ts'

const TEAPOT = { sku: 'teapot', address: '1 High Street' }
const gateway = { charge: async () => {} }
const carrier = { book: async () => 'TRACK-1' }

async function openShop(t: TestContext) {
  const stock = new Stock(':memory:')
  const runtime = await createTestRuntime({
    actors,
    services: { stock, gateway, carrier },
  })
  t.after(async () => {
    const problems = await runtime.problems().finally(() => runtime.stop())
    assert.ok(!problems.some(({ kind }) => kind === 'inDoubt'), 'no call is left in doubt')
  })
  const app = shopApp(runtime)
  const request = async (method: string, path: string, body?: object) => {
    const response = await app.request(path, {
      method,
      headers: { cookie: 'customer=ann' },
      body: JSON.stringify(body),
    })
    await runtime.advance(0)
    return { status: response.status, ...(await response.json()) }
  }
  return { stock, runtime, request }
}

test('a webhook that comes twice pays once, also after a crash', async t => {
  const { runtime, request } = await openShop(t)
  const { key: orderKey } = await request('PUT', '/orders/o-1', TEAPOT)
  const payment = { id: 'payment-1', orderKey, cents: 4500 }
  await request('POST', '/webhooks/payment', payment)
  await runtime.crash()
  assert.deepEqual(await request('POST', '/webhooks/payment', payment), { status: 200, duplicate: true })
  assert.equal((await request('POST', '/webhooks/payment', { ...payment, id: 'payment-2' })).status, 409)
  assert.equal((await request('DELETE', '/orders/o-1')).status, 409)
  await request('POST', '/webhooks/delivery', { id: 'scan-1', orderKey })
  const { state, tracking } = await request('GET', '/orders/o-1')
  assert.deepEqual([state, tracking], ['delivered', 'TRACK-1'])
})

test('the last teapot is sold once, and offered again if it is not paid in 30 minutes', async t => {
  const { stock, runtime, request } = await openShop(t)
  const { key: orderKey, state } = await request('PUT', '/orders/o-1', TEAPOT)
  assert.equal(state, 'unpaid')
  assert.equal((await request('PUT', '/orders/o-2', TEAPOT)).state, 'soldOut')
  await runtime.advance('30m')
  assert.equal((await request('GET', '/orders/o-1')).state, 'cancelled')
  assert.equal(stock.available('teapot'), 1)
  assert.equal(
    (await request('POST', '/webhooks/payment', { id: 'late', orderKey, cents: 4500 })).status,
    409,
  )
})

test('a declined card cancels the order, and the teapot is offered again', async t => {
  t.mock.method(gateway, 'charge', () => Promise.reject(new Declined()))
  const { stock, request } = await openShop(t)
  const { key: orderKey } = await request('PUT', '/orders/o-1', TEAPOT)
  await request('POST', '/webhooks/payment', { id: 'payment-1', orderKey, cents: 4500 })
  assert.equal((await request('GET', '/orders/o-1')).state, 'cancelled')
  assert.equal(stock.available('teapot'), 1)
})

test('a paid order fails with its shipment, and a retry delivers it without a second charge', async t => {
  const charge = t.mock.method(gateway, 'charge')
  t.mock.method(carrier, 'book', () => Promise.reject(new NonRetryableError('refused')), { times: 1 })
  const { runtime, request } = await openShop(t)
  const { key: orderKey } = await request('PUT', '/orders/o-1', TEAPOT)
  await request('POST', '/webhooks/payment', { id: 'payment-1', orderKey, cents: 4500 })
  const handle = runtime.actor(order, orderKey)
  assert.equal((await handle.getSnapshot())?.status, 'error')
  await handle.retry()
  await runtime.advance(0)
  await request('POST', '/webhooks/delivery', { id: 'scan-1', orderKey })
  assert.equal((await request('GET', '/orders/o-1')).state, 'delivered')
  assert.equal(charge.mock.callCount(), 1)
})

test('a payment that comes while the stock is unreachable is collected afterwards', async t => {
  const { stock, runtime, request } = await openShop(t)
  t.mock.method(stock, 'reserve', () => assert.fail('the database is locked'), { times: 1 })
  const handle = runtime.actor(order, 'o-1')
  await handle.start({ ...TEAPOT, key: 'o-1' })
  const payment = { id: 'payment-1', orderKey: 'o-1', cents: 4500 }
  assert.equal((await request('POST', '/webhooks/payment', payment)).status, 202)
  await runtime.advance('1m')
  assert.equal((await handle.select('status')).state, 'shipping')
})

test('a wrong order is refused with the field that is wrong', async t => {
  const { request } = await openShop(t)
  const { status, error } = await request('PUT', '/orders/o-1', { ...TEAPOT, quantity: 0 })
  assert.equal(status, 400)
  assert.match(error, /quantity/)
})

test('an order that version 1 has left unpaid goes on after a deploy', async t => {
  const path = mkdtempSync(join(tmpdir(), 'shop-'))
  const services = { stock: new Stock(':memory:'), gateway, carrier }
  const before = await createRuntime({ actors: [orderV1, shipment], path, services })
  await before.actor(orderV1, 'o-1').start({ ...TEAPOT, key: 'o-1' }, { until: 'unpaid' })
  await before.stop()

  const runtime = await createRuntime({ actors, path, services })
  t.after(() => runtime.stop().then(() => rmSync(path, { recursive: true })))
  const { snapshot } = await runtime.actor(order, 'o-1').ask({ type: 'PAYMENT', cents: 4500 })
  assert.deepEqual([snapshot.version, snapshot.value], ['1', 'shipping'])
})

for (const customer of ['pays', 'never pays'])
  test(`whatever goes wrong when a customer ${customer}, only a paid teapot leaves the stock, in one parcel`, async () => {
    await explore(
      () => {
        const stock = new Stock(':memory:')
        const parcels = new Set<string>()
        const book = async (_address: string, key: string) => `TRACK-${parcels.add(key).size}`
        const charges = new Set<string>()
        const charge = async (_order: string, _cents: number, key: string) => void charges.add(key)
        let isPaid = false
        return {
          actors,
          services: { stock, gateway: { charge }, carrier: { book } },
          async scenario(runtime) {
            const handle = runtime.actor(order, 'o-1')
            await handle.start({ ...TEAPOT, key: 'o-1' }, { until: 'unpaid' })
            if (customer === 'pays') {
              isPaid = (await handle.ask({ type: 'PAYMENT', cents: 4500 })).handled
              await runtime.advance('8d')
              isPaid &&= (await handle.select('status')).state !== 'cancelled' // the card may be declined
              if (isPaid) await runtime.actor(shipment, 'o-1').send({ type: 'DELIVERED' })
            }
            await handle.output()
          },
          check() {
            assert.equal(stock.available('teapot'), isPaid ? 0 : 1, 'the stock is wrong')
            assert.equal(parcels.size, isPaid ? 1 : 0, 'the number of parcels is wrong')
            assert.equal(charges.size, isPaid ? 1 : 0, 'the number of charges is wrong')
          },
          cleanup: () => stock.close(),
        }
      },
      { lostReplies: true },
    )
  })
