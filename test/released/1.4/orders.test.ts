import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unpack } from '../archives.ts'
import type { Fields } from '../shop.ts'
import { paid, ReleasedShop } from './orders.ts'

test('after an hour, the shop of 1.4 starts with other conditions', async t => {
  await using shop = await new ReleasedShop(unpack(t, '1.4/stored.tar.gz'), 1).open()
  shop.expectPayments({ 'charge:rated:charge:1': { amount: 100 }, 'charge:new:charge:1': { amount: 100 } })
  await shop.start({ REVIEW_IF: 'amount>=500' })

  await t.test('an order keeps the conditions of its purchase', async () => {
    await shop.waitForOrder('rated', {
      verdict: {
        decision: 'review',
        modelDecision: 'accept',
        reasons: [
          { signal: 'shop:risk', category: 'high', condition: 'shop:risk=high' },
          { signal: 'shop:radar', value: 71, condition: 'shop:radar>=65' },
        ],
      },
    })
    await shop.waitForOrder('scoring', {
      verdict: { decision: 'review', reasons: [{ value: 65, condition: 'shop:radar>=65' }] },
    })
    await shop.waitForCases(['rated review', 'scoring review'])

    await shop.buy('new', { riskInputs: { risk: 'High' } })
    assert.ok((await shop.request('/actors/order/rated/send', 'staff', { type: 'APPROVE', by: 'ann' })).ok)
    for (const id of ['rated', 'new']) await shop.waitForOrder(id, paid)
  })

  await t.test('a blocked IP address matches with another port', async () => {
    await shop.buy('shared', { signals: { ip: '192.0.2.1:443' } })
    await shop.waitForOrder('shared', {
      verdict: { decision: 'review', reasons: [{ signal: 'ip.blocked' }] },
    })
  })

  await t.test('an import ends an allowance only if the file has a new fraud', async () => {
    async function listAllowed() {
      const { marks } = (await (await shop.request('/marks')).json()) as { marks: Fields[] }
      return marks.filter(mark => mark.kind === 'allow').map(mark => mark.customer)
    }
    await shop.importFrauds(1)
    assert.deepEqual(await listAllowed(), ['pardoned'])
    await shop.importFrauds(2)
    await shop.waitFor(listAllowed, [])
  })

  await shop.stop()
  shop.assertPaymentsMade()
})
