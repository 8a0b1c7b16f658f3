/** The ids that stand for all guests, in purchases, marks and erasures. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { order, riskProfile } from '#apps/orders/service/definitions.ts'
import { openMarkedShop } from './marked-shop.ts'
import { readPurchase } from './read-purchase.ts'

const IGNORED_VALUES = 'customer=walk-in,phone=1234567890'

test("a guest's purchase keeps its customer, and the digest that 1.6 has stored", () => {
  const { customer, intake } = readPurchase({ customer: 'Guest', amount: 20 })
  assert.deepEqual(
    [customer, intake?.isGuest, intake?.digest],
    ['Guest', true, 'MvSu3hPAw_FzMEdSj_UcekSb4Hr8LuvHv8IV-gS52BQ'],
  )
  for (const account of ['Nan', 'guest1', '00', 'Na'])
    assert.equal(readPurchase({ customer: account, amount: 20 }).intake?.isGuest, undefined)
})

test('an id of all guests can be neither marked nor erased, but loses an old mark', async t => {
  const shop = await openMarkedShop(t, { IGNORED_VALUES })
  for (const customer of ['0', 'Guest', 'null', 'N/A', 'walk-in']) {
    const marked = await shop.request('PUT', '/marks', [{ kind: 'block', customer, note: 'a thief' }])
    assert.match(marked.body.error, /a guest has no account to mark/)
    const erased = await shop.request('DELETE', `/customers/${encodeURIComponent(customer)}`)
    assert.match(erased.body.error, /erase one of them as guest:ORDER_ID/)
    await shop.mark({ kind: 'none', customer })
  }
})

test('a block of an ignored value gets a warning', async t => {
  const shop = await openMarkedShop(t, { IGNORED_VALUES })
  const block = { kind: 'block', signal: 'phone', value: '123 456 7890', note: 'a thief' }
  assert.match((await shop.request('PUT', '/marks', [block])).body.warnings[0], /IGNORED_VALUES/)
})

for (const customer of ['guest', 'walk-in'])
  test(`the orders that 1.6 has stored for the account '${customer}' are erased one by one`, async t => {
    const shop = await openMarkedShop(t, { IGNORED_VALUES })
    const { intake: { isGuest: _, ...intake } = {}, ...purchase } = readPurchase({ customer, amount: 20 })
    const [bought, cancel] = [{ ...purchase, intake }, { type: 'CANCEL', reason: 'a mistake' } as const]
    for (const id of ['first', 'other']) await shop.send(id, bought, cancel)
    await shop.send('late', cancel, bought)
    await shop.send('of-ann', readPurchase({ amount: 20 }), cancel)
    const readProfile = () => shop.runtime.actor(riskProfile, customer).getSnapshot()
    assert.equal((await readProfile())?.context.purchases.length, 2)

    const erase = async (id: string) => (await shop.request('DELETE', `/customers/guest:${id}`)).body.erased
    assert.deepEqual(
      [await erase('first'), await erase('late'), await erase('of-ann')],
      [['first'], ['late'], []],
    )
    assert.equal(await readProfile(), undefined)
    assert.ok(await shop.runtime.actor(order, 'other').getSnapshot())
  })

test("erasing the shop's own id guest:17 spares another guest's order 17", async t => {
  const shop = await openMarkedShop(t)
  const cancel = { type: 'CANCEL', reason: 'a mistake' } as const
  await shop.send('5', readPurchase({ customer: 'guest:17', amount: 20 }), cancel)
  await shop.send('17', readPurchase({ customer: 'guest:99', amount: 20 }), cancel)
  assert.deepEqual((await shop.request('DELETE', '/customers/guest:17')).body.erased, ['5'])
  assert.deepEqual((await shop.request('DELETE', '/customers/guest:99')).body.erased, ['17'])
})

test("the page of an order that 1.6 has stored for the account 'guest' offers no mark of that customer", async t => {
  const shop = await openMarkedShop(t)
  await shop.send('o', { ...readPurchase({ customer: 'guest', amount: 20 }), intake: { isLarge: true } })
  const { text } = await shop.open('/order?id=o')
  assert.match(text, /value="Refuse"/)
  assert.doesNotMatch(text, /Refuse and block|Allow this/)
})
