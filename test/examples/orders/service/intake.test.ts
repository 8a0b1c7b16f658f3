import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readMessage } from '#examples/orders/service/intake.js'
import { noon } from '../actors/order-life.js'

const clean = { orderId: '7', customer: 'João', amount: 0.3, ts: noon }
const read = (message: object) =>
  readMessage(Buffer.isBuffer(message) ? message : Buffer.from(JSON.stringify(message)), noon + 5, undefined)

test('a message as shops write it gives the events of a clean one', () => {
  const written = [
    {
      type: 'order.created',
      order_id: 7,
      'Customer ID': ' João ',
      Amount: 0.1 + 0.2,
      created_at: noon / 1000,
    },
    { ...clean, ts: '2018-05-17 12:00:00', estimated: null },
    { ...clean, ts: '2018-05-17T09:00:00-03:00' },
    { ...clean, scorer: 'provider', intake: { scorer: 'provider' } },
    Buffer.from(`\ufeff${JSON.stringify(clean)}\r\n`),
  ]
  for (const message of written) assert.deepEqual(read(message), read(clean))
})

test('a bad message is refused with its cause', () => {
  const purchased = { ...clean, type: 'PURCHASED', items: [], payments: [] }
  const bad: [object, RegExp][] = [
    [Buffer.from(JSON.stringify(clean), 'latin1'), /UTF-8/],
    [[clean], /one JSON object/],
    [{ ...clean, note: 'x'.repeat(300_000) }, /at most 262144 bytes/],
    [{ ...clean, amount: '1,5' }, /^amount: .*number/],
    [{ ...clean, customer: 'ü'.repeat(50) }, /^customer: .*256/],
    [{ ...clean, orderId: 2 ** 60 }, /^orderId: .*in quotes/],
    [{ ...clean, amount: 1.234 }, /^amount: .*two decimals/],
    [{ ...clean, items: [{ sku: 'a', price: 1.0001 }] }, /^items\.0\.price: .*two decimals/],
    [{ ...clean, items: [{ sku: 'a', price: 1, quantity: -1 }] }, /^items\.0\.quantity/],
    [{ ...clean, ts: '05/06/2018' }, /^ts: .*ISO/],
    [{ ...clean, ts: '2081-05-17' }, /^ts: .*future/],
    [{ ...clean, payments: [] }, /only the type PURCHASED/],
    [{ ...purchased, payments: [{ type: 'card', amount: 9 }] }, /^payments\.0\.value/],
    [{ ...purchased, items: [{ sku: 'a', price: -9 }] }, /^items\.0\.price/],
    ...['APPROVE', 'REFUSE', 'RETRY_UNDO', 'SETTLED_BY_HAND', 'PURCHASE_CHECK'].map(
      (type): [object, RegExp] => [{ ...clean, type }, /^type: .*OrderCreated/],
    ),
  ]
  for (const [message, cause] of bad)
    assert.throws(() => read(message), { name: 'BadMessage', message: cause })
})
