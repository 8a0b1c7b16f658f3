import assert from 'node:assert/strict'
import { test } from 'node:test'
import { answerAsProviders, paid, ReleasedShop } from '../1.5/orders.ts'
import { unpack } from '../archives.ts'
import { assertHas } from '../shop.ts'

test('after an hour, the shop of 3.0 repeats its unanswered charges, and keeps the longer block', async t => {
  await using shop = await new ReleasedShop(unpack(t, '3.0/stored.tar.gz'), 1, request =>
    request.url === '/gateway/refund' ? { body: { refunded: true } } : answerAsProviders(request),
  ).open()
  shop.expectPayments({
    'charge:charging:charge:1': { amount: 5 },
    'charge:canceled:charge:1': { amount: 5 },
    'refund:canceled:charge:1': { amount: 5 },
    'charge:stranger:charge:1': { amount: 5 },
  })
  await shop.start()
  await shop.waitForOrder('charging', paid)
  await shop.waitForOrder('canceled', { state: 'cancelled', refunded: 5 })
  assertHas(await (await shop.request('/marks')).json(), { marks: [{ kind: 'block', note: 'for a year' }] })

  await shop.waitForCases(['stranger review'])
  assert.ok((await shop.request('/actors/order/stranger/send', 'staff', { type: 'APPROVE', by: 'ann' })).ok)
  await shop.waitForOrder('stranger', paid)

  await shop.stop()
  shop.assertPaymentsMade()
})
