/** A reviewer in Chromium refuses a thief who has typed the same junk phone number as twelve good customers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FraudVerdict } from '#apps/orders/actors/fraud/scoring.ts'
import { launchBrowser, Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until } from '#test/support/until.ts'

const dayMs = 86_400_000
const customers = Array.from({ length: 12 }, (_, n) => `customer-${n}`)

test('the customers who share a junk phone number with a blocked thief can still buy', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using service = await new OrderService({
    ...{ PERDURE_PATH: path, GATEWAY: 'off', MAIL: 'off', CARRIER: 'off', CURRENCY: 'JPY' },
    SIGNAL_KEY: 'a secret of the test',
  }).start()
  async function buy(orderId: string, customer: string, daysAgo = 0): Promise<FraudVerdict['decision']> {
    const signals = { email: `${customer}@example.com`, card: `fp_${customer}`, phone: '1234567890' }
    await service.post({ orderId, customer, amount: 7_200, ts: Date.now() - daysAgo * dayMs, signals })
    const readVerdict = async () =>
      (await service.get<{ verdict?: FraudVerdict }>(`/orders/${orderId}`)).verdict
    return (await until(readVerdict)).decision
  }
  for (const [n, customer] of customers.entries())
    if ((await buy(`good-${n}`, customer, 25 - n)) === 'review')
      await service.post({ type: 'APPROVE', by: 'kim' }, undefined, `/actors/order/good-${n}/send`)
  assert.equal(await buy('theft', 'thief'), 'review')
  assert.match(service.output, /The signal 'phone' of the order "good-9" is shared by 10 recent buyers/)

  await using browser = await launchBrowser()
  const tab = await Tab.open(t, await browser.newContext(), `${service.url}/reviews`)
  await tab.click('theft')
  await tab.shows('A block may also reject other customers, who have bought with this phone number')
  const selection = tab.page.getByRole('group', { name: 'Refuse and block' })
  assert.equal(await selection.getByRole('checkbox', { checked: true }).count(), 3)
  assert.equal(await selection.getByLabel('This phone number').isChecked(), false)
  await tab.page.getByLabel('Note').fill('A stolen card')
  await tab.check('junk-phone-review')
  await tab.click('Refuse and block')
  await tab.shows('Blocked card')
  await tab.check('junk-phone-blocked')

  assert.equal(await buy('theft-again', 'thief'), 'reject')
  // The shared number still sends the customers to a review, until the shop ignores that number.
  for (const customer of customers) assert.equal(await buy(`again-${customer}`, customer), 'review')
  await service.stop('SIGTERM')
  service.env.IGNORED_VALUES = 'phone=1234567890'
  await service.start()
  for (const customer of customers) assert.equal(await buy(`later-${customer}`, customer), 'accept')
  assert.equal(await buy('theft-later', 'thief'), 'reject')
})
