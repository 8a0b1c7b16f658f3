import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { readMessage } from '#apps/orders/service/intake/intake.ts'
import type { IntakeOptions } from '#apps/orders/service/intake/options.ts'
import { isSoak, runs } from '#test/support/effort.ts'
import { noon } from '../../actors/order-life.ts'

const clean = { orderId: '7', customer: 'João', amount: 0.3, ts: noon }
const readAny = (message: object, options?: IntakeOptions) =>
  readMessage(Buffer.isBuffer(message) ? message : Buffer.from(JSON.stringify(message)), noon + 5, options)
function read(message: object, options?: IntakeOptions) {
  const found = readAny(message, options)
  assert.ok('event' in found)
  return found
}
function purchaseIn(message: object, options?: IntakeOptions) {
  const { event } = read(message, options)
  assert.ok(event.type === 'PURCHASED')
  return event
}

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
    ...['14:00:00+02', '14:00:00+0200', '17:30:00.000 +0530', '12:00 UTC', '12:00:00z'].map(clock => ({
      ...clean,
      ts: `2018-05-17 ${clock}`,
    })),
    { ...clean, amount: ' 0.3000', ts: String(noon / 1000), currency: null },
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
    [{ ...clean, type: 'REFUND', id: 1, amount: '-5.00' }, /^amount: .*minus sign/],
    [{ ...clean, amount: '1.000' }, /^amount: .*thousands/],
    [{ ...clean, amount: '0x10' }, /^amount: .*number/],
    [{ ...clean, ts: '2018-02-30 10:00+02' }, /^ts: .*ISO/],
    [{ ...clean, customer: { id: 5 } }, /^customer: /],
    [{ ...clean, items: [{ product_id: 'a', unit_price: 'ten' }] }, /^items\.0\.price: .*number/],
    [{ ...clean, customer: 'ü'.repeat(50) }, /^customer: .*256/],
    [{ ...clean, orderId: 2 ** 60 }, /^orderId: .*in quotes/],
    [{ ...clean, amount: 1.234 }, /^amount: .*two decimals/],
    [{ ...clean, items: [{ sku: 'a', price: 1.0001 }] }, /^items\.0\.price: .*two decimals/],
    [{ ...clean, items: [{ sku: 'a', price: 1, quantity: -1 }] }, /^items\.0\.quantity/],
    [{ ...clean, ts: '05/06/2018' }, /^ts: .*ISO/],
    [{ ...clean, ts: '2081-05-17' }, /^ts: .*future/],
    [{ ...clean, payments: [] }, /only the type PURCHASED/],
    [{ ...purchased, payments: [{ type: 'card', amount: 9 }] }, /^payments\.0\.value/],
    [
      { ...purchased, items: [{ sku: 'a', price: -9 }] },
      /^items: the coupons take off 9 more than the items cost/,
    ],
    [
      {
        ...clean,
        items: [
          { sku: 'a', price: 9 },
          { sku: 'b', seller: 's', price: -1 },
        ],
      },
      /1 more than .* seller 's'/,
    ],
    [{ ...clean, items: [{ sku: 'a', price: -9, freight: 1 }] }, /^items\.0: .*no freight/],
    [{ ...clean, items: [{ sku: 'a', price: '-1.000' }] }, /^items\.0\.price: .*thousands/],
    ...['APPROVE', 'REFUSE', 'RETRY_UNDO', 'SETTLED_BY_HAND', 'PURCHASE_CHECK'].map(
      (type): [object, RegExp] => [{ ...clean, type }, /^type: .*OrderCreated/],
    ),
  ]
  for (const [message, cause] of bad)
    assert.throws(() => read(message), { name: 'BadMessage', message: cause })
})

test('items and payments as shops write them are those of a clean message', () => {
  const purchased = { ...clean, type: 'PURCHASED' }
  const { items, payments } = purchaseIn({
    ...purchased,
    items: [
      { product_id: 1, seller_id: 's1', 'Unit Price': '2.50', Quantity: '2', freight_value: '1' },
      { sku: 'b', seller: null, price: 4, quantity: null, freight: '' },
    ],
    payments: [{ payment_type: 'card', payment_value: '10.00', installments: null }],
  })
  assert.deepEqual(items, [
    { sku: '1', seller: 's1', price: 5, quantity: 2, freight: 1 },
    { sku: 'b', seller: 'shop', price: 4, freight: 0 },
  ])
  assert.deepEqual(payments, [{ type: 'card', installments: 1, value: 10 }])
})

test('each guest is a customer of its own', () => {
  const ids = ['1', '2', 'ü'.repeat(42)]
  const guests = ids.map(orderId => purchaseIn({ orderId, amount: 1, customer: null }))
  assert.equal(new Set(guests.map(({ customer }) => customer)).size, 3)
  assert.deepEqual([guests[0]!.customer, guests[0]!.intake?.isGuest], ['guest:1', true])
  assert.equal(purchaseIn({ ...clean, customer: 0 }).intake?.isGuest, true)
  assert.equal(purchaseIn(clean).intake?.isGuest, undefined)
})

test('a purchase keeps its currency, and a shop with one currency refuses others', () => {
  const euros = { currencies: ['EUR'] }
  assert.equal(purchaseIn({ ...clean, currency: 'jpy' }).currency, 'JPY')
  assert.equal('currency' in purchaseIn(clean), false)
  for (const currency of ['eur', undefined])
    assert.equal(purchaseIn({ ...clean, currency }, euros).currency, 'EUR')
  for (const currency of ['JPY', { code: 'JPY' }])
    assert.throws(() => read({ ...clean, currency }, euros), {
      message: /^currency: expected EUR, found .*JPY/,
    })
})

test('a purchase that 0.7 accepted has the digest that 0.7 gave it', async () => {
  // Two digests that 0.7 computed, which tie the model below to it.
  const withSeller = {
    ...clean,
    currency: 'EUR',
    items: [{ sku: 'a', seller_id: 's1', price: 0.1, Quantity: 3 }],
  }
  assert.deepEqual(
    [clean, withSeller].map(message => read(message).check?.digest),
    ['7NN5JRzi8p9ngoComNSi9xkYt23v6rovAGhrkVK0mH8', 'JQ_Yam9d27Eb-x9m3BtzBPYzNfSEwsqnb5mo6zO6f_E'],
  )

  const id = fc.oneof(fc.stringMatching(/^ ?[a-zé0-9]{1,6} ?$/), fc.nat(3))
  const money = fc.nat(99_999).map(cents => cents / 100)
  const value = fc.oneof(id, money, fc.jsonValue({ maxDepth: 1 }))
  const ignored = (...names: string[]) => Object.fromEntries(names.map(name => [name, value]))
  const item = fc.record(
    {
      ...ignored('seller_id', 'Seller', 'product_id', 'unit_price', 'Quantity', 'freight_value', 'currency'),
      ...{ sku: id, seller: id, price: money, quantity: fc.nat(9), freight: money },
    },
    { requiredKeys: ['sku', 'price'] },
  )
  const payment = fc.record(
    {
      ...ignored('payment_type', 'payment_value', 'Installments'),
      type: id,
      installments: fc.nat(9),
      value: money,
    },
    { requiredKeys: ['type', 'value'] },
  )
  const message = fc.record(
    {
      ...ignored('currency', 'currency_code', 'signals', 'shipment'),
      ...{ orderId: id, customer: id, amount: money, items: fc.array(item), payments: fc.array(payment) },
    },
    { requiredKeys: ['orderId', 'customer', 'amount', 'items'] },
  )
  const text = (id: string | number) => String(id).trim()
  await fc.assert(
    fc.property(message, given => {
      const type = given.payments ? 'PURCHASED' : 'OrderCreated'
      const items = given.items.map(({ sku, seller = 'shop', price, quantity = 1, freight = 0 }) => ({
        sku: text(sku),
        seller: text(seller),
        price: Math.round(price * quantity * 100) / 100,
        freight,
      }))
      const payments = (given.payments ?? [{ type: 'card', value: given.amount }]).map(
        ({ type, installments = 1, value }) => ({ type: text(type), installments, value }),
      )
      const digest = hash(
        'sha256',
        JSON.stringify([type, text(given.customer), items, payments]),
        'base64url',
      )
      assert.deepEqual(read({ ...given, type }).check, { type: 'PURCHASE_CHECK', digest })
      assert.equal(purchaseIn({ ...given, type }).intake?.digest, digest)
    }),
    { numRuns: runs(4_000), ...(!isSoak && { seed: 1 }) },
  )
})
