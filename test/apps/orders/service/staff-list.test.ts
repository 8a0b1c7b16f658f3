/** The pages and the sorting of the list of open cases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSoak } from '#test/support/effort.ts'
import { delivered, handedOver } from '../actors/order-life.ts'
import { bought, chargeback, refund } from '../actors/shop-fixture.ts'
import { openMarkedShop, shareVirtualClock } from './marked-shop.ts'

type Shop = Awaited<ReturnType<typeof openMarkedShop>>

/** The orders of one call share the time of their cases. Their ids have characters that a cursor must escape. */
async function placeReviews(shop: Shop, prefix: string, count: number): Promise<string[]> {
  const ids = Array.from({ length: count }, (_, n) => `${prefix} #${n},ü.(*)`)
  for (const [n, orderId] of ids.entries())
    await shop.request('POST', '/orders', { orderId, amount: 100.5 + (n % 7) })
  await shop.runtime.advance('1s')
  return ids
}

async function readPage(shop: Shop, query: string) {
  const { status, text } = await shop.open(query)
  assert.equal(status, 200, text)
  const links = [...text.matchAll(/href="\/reviews\/order\?([^"]*)"/g)]
  return {
    ids: links.map(([, search]) => new URLSearchParams(search).get('id')!),
    next: /href="\/reviews([^"]*)" rel="next"/.exec(text)?.[1]?.replaceAll('&amp;', '&'),
  }
}

async function readAllPages(shop: Shop, query: string): Promise<string[]> {
  const { ids, next } = await readPage(shop, query)
  return next === undefined ? ids : [...ids, ...(await readAllPages(shop, next))]
}

test('the list reaches every case', async t => {
  const shop = await openMarkedShop(t, { REVIEW_FROM_AMOUNT: '100' })
  shareVirtualClock(t, shop.runtime)
  await shop.buy('disputed', {})
  const early = await placeReviews(shop, 'early', 120)
  await shop.send('disputed', chargeback)
  const late = await placeReviews(shop, 'late', isSoak ? 5_000 : 90)
  await shop.buy('large', { amount: 150 })
  const reviews = [...early, ...late, 'large']
  const all = [...reviews, 'disputed'].sort()

  await t.test('with the oldest or the newest first', async () => {
    const oldestFirst = await readAllPages(shop, '')
    assert.deepEqual(oldestFirst.toSorted(), all)
    assert.deepEqual([oldestFirst[120], oldestFirst.at(-1)], ['disputed', 'large'])
    const newestFirst = await readAllPages(shop, '?sort=newest')
    assert.deepEqual(newestFirst.toSorted(), all)
    assert.deepEqual([newestFirst[0], newestFirst.at(-121)], ['large', 'disputed'])
  })

  await t.test('and sorts only reviews by their amount', async () => {
    const largestFirst = await readAllPages(shop, '?kind=review&sort=largest')
    assert.deepEqual(largestFirst.toSorted(), reviews.toSorted())
    assert.equal(largestFirst[0], 'large')
    assert.deepEqual((await readPage(shop, '?kind=chargeback&sort=largest')).ids, ['disputed'])
  })

  await t.test('and reads only the orders of its page', async t => {
    const { next } = await readPage(shop, '')
    const actor = t.mock.method(shop.runtime, 'actor')
    const { ids } = await readPage(shop, next!)
    assert.equal(ids.length, 100)
    assert.deepEqual(new Set(actor.mock.calls.map(call => call.arguments[1])), new Set(ids))
  })

  await t.test('although earlier cases are closed between two pages', async () => {
    const first = await readPage(shop, '')
    for (const id of [...first.ids.slice(0, 5), first.ids.at(-1)!])
      await shop.send(id, { type: 'REFUSE', by: 'kim', reason: 'a bot' })
    assert.deepEqual([...first.ids, ...(await readAllPages(shop, first.next!))].sort(), all)
  })

  await t.test('and says so if the link to a page is damaged', async () => {
    const { status, text } = await shop.open('?after=order%2Fearly')
    assert.equal(status, 400)
    assert.match(text, /The link to this page is damaged/)
  })
})

test('each kind has all its cases, by the time of those cases', async t => {
  const shop = await openMarkedShop(t)
  for (const id of ['first', 'second']) await shop.send(id, ...bought(id), handedOver, delivered)
  await shop.send('second', refund('r', 500))
  await shop.send('first', chargeback)
  await shop.send('second', chargeback, { ...chargeback, id: 'other' })
  assert.match((await shop.open('')).text, /Chargeback \(3\).*Refund not paid \(1\)/)
  assert.deepEqual(await readAllPages(shop, '?kind=chargeback'), ['first', 'second', 'second'])
  assert.deepEqual(await readAllPages(shop, '?kind=chargeback&sort=newest'), ['second', 'second', 'first'])
  assert.deepEqual(await readAllPages(shop, '?kind=unpaidRefund'), ['second'])
})

test('each kind counts all its cases, also if there are too many orders to list them', async t => {
  const shop = await openMarkedShop(t)
  await shop.send('several', ...bought(), handedOver, delivered, chargeback, { ...chargeback, id: 'other' })
  // After a day, each chargeback without an order opens a case of another kind.
  for (let n = 0; n < 200; n++) await shop.post(`o-${n}`, chargeback)
  await shop.runtime.advance('25h')
  assert.match((await shop.open('')).text, /Chargeback \(2\).*\(200\)/)
})
