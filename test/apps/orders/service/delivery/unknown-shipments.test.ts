/** A carrier's report that names no seller of its order, such as one with a tracking number. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sendFollowUp } from '#apps/orders/service/delivery/follow-up.ts'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import { cancel, noon } from '../../actors/order-life.ts'
import { bought, type Message, openShop } from '../../actors/shop-fixture.ts'
import { connect } from '../marked-shop.ts'

/** The event that the stream's route sends, without waiting for an answer. */
function report(shipment: string, type = 'DELIVERED'): Message {
  const message = readMessage(Buffer.from(JSON.stringify({ orderId: 'o', type, shipment })), noon)
  assert.ok('event' in message)
  return message.event
}

test('over HTTP it is refused with the names of the sellers', async () => {
  await using shop = await openShop()
  await shop.send('o', ...bought())
  const post = (type: string, shipment: string) =>
    connect(shop.runtime).request('POST', '/orders', { orderId: 'o', type, shipment })
  for (const type of ['HANDED_TO_CARRIER', 'DELIVERED']) {
    assert.match(JSON.stringify(await post(type, 'TRACK-1')), /400.*a seller of this order \(a, b\)/)
    assert.equal((await post(type, 'a')).status, 202)
  }
  assert.deepEqual(await shop.cases('o'), [])
})

test('from the stream or before the purchase it opens one case, which the staff can close', async () => {
  await using shop = await openShop()
  await shop.send(
    'o',
    ...bought(),
    report('TRACK-1', 'HANDED_TO_CARRIER'),
    report('TRACK-1'),
    report('TRACK-1'),
  )
  await shop.send('early', report('TRACK-1'), report('a'), ...bought('c-2'))
  for (const id of ['o', 'early']) assert.deepEqual(await shop.cases(id), ['unknownShipment:TRACK-1'])
  assert.equal(await shop.state('o'), 'awaiting carrier')
  assert.ok(!(await shop.entries('o')).some(({ type }) => type.startsWith('SHIPMENT')))
  assert.match((await connect(shop.runtime).open('/order?id=o')).text, /names the shipment TRACK-1/)

  await shop.close('order', 'o', 'unknownShipment:TRACK-1')
  await shop.send('o', report('TRACK-1'), cancel)
  assert.deepEqual(await shop.cases('o'), [])
})

test('a cancellation that refunds such goods leaves a case, also if the report comes after it', async () => {
  await using shop = await openShop()
  await shop.send('before', ...bought(), report('TRACK-1'), cancel)
  await shop.send('after', ...bought('c-2'), cancel, report('TRACK-1'))
  await sendFollowUp(shop.runtime, 'after', 'lateShipments')
  await shop.runtime.advance('1s')
  for (const id of ['before', 'after']) assert.deepEqual(await shop.cases(id), ['shippedUnpaid'], id)
})
