import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unpack } from '../archives.ts'
import { assertHas, type Shop } from '../shop.ts'
import { booked, openShop } from './orders.ts'

test('the service finishes the orders of 0.7, with the same settings, routes and requests', async t => {
  await using shop = await openShop(unpack(t, '0.7/stored.tar.gz'), '2026-12-31T03:00:00Z')
  await shop.start()
  await cancelBookedOrder(shop)
  await deliverUnpaidOrder(shop)
  await placeNewOrders(shop)
  await shop.stop()
})

async function cancelBookedOrder(shop: Shop): Promise<void> {
  assert.deepEqual(
    [
      await shop.post(booked),
      await shop.post({ ...booked, amount: 20 }),
      await shop.post({ ...booked, amount: 1.001 }),
      await shop.post(booked, 'staff'),
    ],
    [202, 409, 400, 401],
  )
  await shop.post({ type: 'CANCEL', orderId: booked.orderId, reason: 'too late' })
  await shop.waitForOrder(booked.orderId, { status: 'done' })
  assertHas(await shop.readOrder(booked.orderId), {
    state: 'cancelled',
    charged: 19.99,
    refunded: 19.99,
    reason: 'too late',
  })
  assertHas(shop.requests['refund:booked%20%C3%A9:charge:1'], {
    url: '/gateway/refund',
    authorization: 'Bearer gateway',
    key: 'booked é:charge:1',
    orderId: 'booked é',
    amount: 19.99,
    receiptId: 'r-booked é',
  })
  assertHas(shop.requests['cancelBooking:booked%20%C3%A9:book:shop'], {
    url: '/carrier/cancelBooking',
    authorization: 'Bearer carrier',
    seller: 'shop',
  })
  assert.ok(!shop.requests['charge:booked%20%C3%A9:charge:1'])
}

async function deliverUnpaidOrder(shop: Shop): Promise<void> {
  for (const type of ['PAYMENT_APPROVED', 'HANDED_TO_CARRIER', 'DELIVERED'])
    await shop.post({ type, order_id: 'unpaid' })
  await shop.waitForOrder('unpaid', { status: 'done' })
  assertHas(await shop.readOrder('unpaid'), { state: 'delivered', charged: 25, refunded: 0 })
  assertHas(shop.requests['charge:unpaid:charge:1'], {
    url: '/gateway/charge',
    instrument: 'voucher',
    amount: 25,
  })
  assertHas(shop.requests['notify:unpaid:confirm'], {
    url: '/mail/notify',
    authorization: 'Bearer mail',
    customer: 'bo',
    about: 'confirmed',
  })
  assertHas(shop.requests['book:unpaid:book:cy'], { url: '/carrier/book', seller: 'cy' })
}

async function placeNewOrders(shop: Shop): Promise<void> {
  await shop.post({ orderId: 'declined', customer: 'di', amount: 5 })
  await shop.waitForOrder('declined', { state: 'cancelled' })
  assert.ok(
    (await shop.request('/orders?wait=verdict', 'shop', { orderId: 'doubtful', customer: 'ed', amount: 900 }))
      .ok,
  )
  await shop.waitForCases(['doubtful review'])
  assertHas(shop.requests.doubtful, { url: '/fraud/score', authorization: 'Bearer fraud' })
  const approve = (token: string) =>
    shop.request('/actors/order/doubtful/send', token, { type: 'APPROVE', by: 'me' })
  assert.ok(!(await approve('shop')).ok)
  assert.ok((await approve('staff')).ok)
  await shop.waitForOrder('doubtful', { charged: 900 })
  for (const [route, token, status] of [
    ['/orders/unpaid', 'shop', 200],
    ['/orders/none', 'shop', 404],
    ['/reviews', 'shop', 401],
    ['/healthz', 'none', 200],
    ['/metrics', 'none', 401],
    ['/metrics', 'staff', 200],
  ] as const)
    assert.equal((await shop.request(route, token)).status, status, route)
}
