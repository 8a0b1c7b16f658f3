import assert from 'node:assert/strict'
import { test } from 'node:test'
import { balanceOf } from '../balance.ts'
import { delivered, handedOver } from '../order-life.ts'
import { bought, chargeback, openShop, refund } from '../shop-fixture.ts'

const lost = (returned?: number) =>
  ({ type: 'CHARGEBACK_LOST', id: 'cb', ...(returned && { returned }) }) as const

for (const [when, losses] of [
  ['with the loss', [lost(10), lost(10), lost()]],
  ['after the loss, in two parts', [lost(), lost(4), lost(10), lost(4)]],
] as const)
  test(`what the gateway gives back of a lost dispute ${when} is counted once, and can be refunded`, async () => {
    await using shop = await openShop()
    await shop.send('o', ...bought(), handedOver, delivered, refund('r-1', 10), chargeback, ...losses)
    assert.equal(balanceOf(await shop.entries('o')), 100 - 10 - 30 + 10)
    await shop.send('o', refund('r-2', 71), refund('r-3', 70))
    assert.deepEqual(await shop.refunds('o'), ['paid', 'only 70 is left of the charges', 'paid'])
  })
