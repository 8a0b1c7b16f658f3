/** A copy of the order service outside the checkout, on the bundled package, with tokens, real providers and a language model. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { launchBrowser, Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until } from '#test/support/until.ts'
import { copyTo } from './copy.ts'
import { Providers } from './providers.ts'

test('a copy of the order service', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using providers = new Providers()
  await using service = new OrderService({
    ...(await providers.listen()),
    SHOP_TOKEN: 'shop-secret',
    STAFF_TOKEN: 'staff-secret',
  })
  await service.start(copyTo(path), path)
  const charged = (id: string) => until(() => providers.ledger.get(`charge:${id}:charge:1`))
  const doubtful = async (customer: string, decision: string) => {
    providers.modelSays = JSON.stringify({ decision, reason: 'scripted' })
    for (const n of [1, 2, 3])
      assert.equal(await service.post({ orderId: `${customer}-${n}`, customer, amount: 900 }), 202)
    return `${customer}-3`
  }

  await t.test('takes orders only from the shop, and answers only from the staff', async () => {
    const answer = { type: 'APPROVE', by: 'me' }
    assert.equal(await service.post({ orderId: 'x', customer: 'x', amount: 1 }, 'wrong'), 401)
    assert.equal(await service.post(answer, 'shop-secret', '/actors/order/x/send'), 401)
    const routes = ['/orders/x', '/reviews', '/problems', '/metrics', '/healthz', '/readyz']
    const statuses = await Promise.all(routes.map(async route => (await fetch(service.url + route)).status))
    assert.deepEqual(statuses, [401, 401, 401, 401, 200, 200])
  })

  await t.test('follows an agent that is sure, which sees nothing of the customer', async () => {
    await charged(await doubtful('Zelda', 'approve'))
    const refused = await doubtful('Quentin', 'refuse')
    await until(async () => (await service.get(`/orders/${refused}`)).state === 'rejected' || undefined)
    assert.equal(providers.answered.askReviewer, undefined)
    assert.doesNotMatch(providers.answered['chat/completions']!.join(), /Zelda|Quentin/)
  })

  await using browser = await launchBrowser()
  await t.test('otherwise asks a person, who answers on the page for staff', async t => {
    const id = await doubtful('ann', 'unsure')
    await until(() => providers.answered.askReviewer)
    const tab = await Tab.open(t, await browser.newContext(), `${service.url}/reviews`)
    await tab.fill('Token', 'staff-secret')
    await tab.page.getByLabel('Token').press('Enter')
    await tab.shows(id)
    assert.equal(await tab.page.getByText('ann-2').count(), 0)
    await tab.click(new RegExp(id))
    await tab.click('Approve')
    assert.equal((await charged(id)).amount, 900)
    assert.deepEqual(await service.get('/reviews'), { count: 0, reviews: [] })
  })

  await t.test("erases a customer with the agent's review of their order", async () => {
    for (const orderId of ['Quentin-1', 'Quentin-2']) await service.post({ orderId, type: 'DELIVERED' })
    const reviews = async () => JSON.stringify(await service.get('/actors?type=review'))
    assert.match(await reviews(), /Quentin/)
    const erase = { method: 'DELETE', headers: { authorization: 'Bearer staff-secret' } }
    await until(async () => (await fetch(`${service.url}/customers/Quentin`, erase)).ok || undefined)
    assert.doesNotMatch(await reviews(), /Quentin/)
  })

  await t.test('has no problem from that work', async () => {
    assert.deepEqual((await service.get('/problems')).problems, [])
    assert.equal(await service.stop('SIGTERM'), 0)
    assert.doesNotMatch(service.output, /STAND-IN|"level":50|had no effect/)
  })

  await t.test('reads its own orders to train on', () => {
    const args = ['training/main.ts', 'data']
    const { stderr } = spawnSync(process.execPath, args, { cwd: path, encoding: 'utf8' })
    assert.match(stderr, /too few labels.* Of all [1-9]\d* orders/)
  })
})
