/** What the staff's page says about a case. test/scenarios/order-service answers them in a browser. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NonRetryableError } from 'perdure'
import { actors, afterSale, order } from '#examples/orders/service/definitions.js'
import { readSettings } from '#examples/orders/service/settings.js'
import { reviewRoutes } from '#examples/orders/service/staff/review-routes.js'
import { bought, chargeback, openShop, refund } from '../actors/shop-fixture.js'

const refuse = () => Promise.reject(new NonRetryableError('the card account is closed'))
const failed = { as: 'failed', reason: 'the gateway will not pay it' } as const

async function pageOf({ runtime }: Awaited<ReturnType<typeof openShop>>, id: string): Promise<string> {
  return await (
    await reviewRoutes(runtime as never, readSettings({})).request(`/reviews/order?id=${id}`)
  ).text()
}

test('a case names its refund or chargeback', async () => {
  await using shop = await openShop()
  await shop.send(
    'o',
    ...bought(),
    { type: 'DELIVERED', at: Date.now() },
    refund('1', 100),
    refund('2', 5),
    chargeback,
  )
  assert.match(
    await pageOf(shop, 'o'),
    /About the refund 2<.*About the chargeback cb<.*refused: nothing is left/s,
  )
})

test('a refund that the gateway refuses is a case once it is settled as failed', async () => {
  await using shop = await openShop(actors, { refundPart: refuse })
  await shop.send('o', ...bought(), refund('1', 5))
  await shop.runtime.advance('1m')
  assert.deepEqual(await shop.cases('o'), [])
  const actor = shop.runtime.actor(afterSale, 'o')
  await actor.settle((await actor.pending())[0]!.id, failed)
  await shop.runtime.advance('1s')
  assert.match(await pageOf(shop, 'o'), /About the refund 1</)
})

test('the page warns before a failed refund is tried again after a refund elsewhere or a chargeback', async () => {
  await using shop = await openShop(actors, { refund: refuse })
  await shop.send('o', ...bought(), { type: 'CANCEL', reason: 'too late', at: Date.now() })
  const actor = shop.runtime.actor(order, 'o')
  for (const _charge of [1, 2]) {
    await actor.settle((await actor.pending())[0]!.id, failed)
    await shop.runtime.advance('1s')
  }
  assert.deepEqual(await shop.cases('o'), ['unresolved'])
  assert.doesNotMatch(await pageOf(shop, 'o'), /twice/)
  await shop.send('o', { ...refund('e', 100), type: 'REFUNDED' })
  assert.match(await pageOf(shop, 'o'), /at the gateway. If you try again/)
  await shop.send('o', chargeback)
  assert.match(await pageOf(shop, 'o'), /stands. If you try again, the customer may get the money twice/)
})

test('each payment has a row, as have the facts of the gateway', async () => {
  await using shop = await openShop()
  const elsewhere = { type: 'REFUNDED', id: 're', amount: 500, reason: 'goodwill' } as const
  await shop.send('o', ...bought(), { type: 'DELIVERED', at: Date.now() }, elsewhere, chargeback)
  await shop.send(
    'o',
    { type: 'CHARGEBACK_LOST', id: 'cb' },
    { type: 'REFUND_FAILED', id: 'x', reason: 'no card' },
  )
  const text = (await pageOf(shop, 'o')).replace(/<small>.*?<\/small>/g, '').replace(/(<[^>]*>\s*)+/g, '|')
  for (const row of [
    'Payment by card|60.00|charged|Payment by voucher|40.00|charged',
    'Refund re, made at the gateway|500.00|paid|goodwill',
    'About the refund re: ',
    'Refund x|failed at the gateway|no card',
    'Chargeback cb|30.00|lost',
    'Case “Chargeback” closed by itself',
  ])
    assert.ok(text.includes(row), `${row} in ${text}`)
})
