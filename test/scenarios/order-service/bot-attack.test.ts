/** A reviewer clears a bot's orders in Chromium, and the service is killed during one of the forms. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import type { OrderEntry } from '#apps/orders/actors/order/events.js'
import { mapInChunks } from '#apps/orders/service/staff/marks.js'
import { launchBrowser, Tab } from '#test/support/console/tab.js'
import { isSoak } from '#test/support/effort.js'
import { temporaryDirectory } from '#test/support/journal-files.js'
import { OrderService } from '#test/support/order-service.js'
import { until, untilEqual } from '#test/support/until.js'
import { Providers } from './providers.js'

const KIM = 'kim-has-a-long-secret'
const BOT_IP = '198.51.100.7'
/** 300 orders are enough for a second form. */
const BOT_ORDERS = isSoak ? 1_700 : 300
const REAL_CASES = 20

/** Returns whether the order waits for a review. */
async function buy(service: OrderService, purchase: object): Promise<boolean> {
  const response = await fetch(`${service.url}/orders?wait=verdict`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', authorization: 'Bearer shop-secret' },
    body: JSON.stringify(purchase),
  })
  const { verdict } = (await response.json()) as { verdict?: { decision: string } }
  // On a busy machine, the reply may come before the verdict. Sending a purchase again changes nothing.
  if (verdict === undefined && response.status !== 400) return await buy(service, purchase)
  return verdict!.decision === 'review'
}

/** Places the bot's orders with the real ones among them, and returns the ids of those that wait for a review. */
async function placeOrders(service: OrderService): Promise<{ bot: string[]; real: string[] }> {
  const [bot, real] = [[] as string[], [] as string[]]
  await buy(service, { orderId: 'earlier', customer: 'customer-1', amount: 30 })
  for (let round = 0; round < REAL_CASES; round++) {
    const ids = Array.from({ length: BOT_ORDERS / REAL_CASES }, (_, n) => `bot-${round}-${n}`)
    await mapInChunks(ids, async orderId => {
      const signals = { ip: BOT_IP, email: `${orderId}@example.com`, card: `fp-${orderId}` }
      if (await buy(service, { orderId, amount: 4.9, reference: `pi_${orderId}`, signals })) bot.push(orderId)
    })
    // A returning customer with a small order and a new customer with a large one share the bot's address.
    const signals = { ip: round === 1 || round === 18 ? BOT_IP : `192.0.2.${round}` }
    const [orderId, amount] = [`real-${round}`, round === 1 ? 9.5 : 400 + round]
    assert.ok(await buy(service, { orderId, customer: `customer-${round}`, amount, signals }), orderId)
    real.push(orderId)
  }
  return { bot, real }
}

/** Kills the service as soon as it has rejected the form's first order. The browser gets no reply. */
async function killDuringNextForm(page: Page, service: OrderService): Promise<void> {
  const firstId = await page.locator('label:has(:checked) a').first().textContent()
  await page.route(
    /\/reviews\/bulk/,
    async route => {
      const reply = route.fetch({ maxRedirects: 0, timeout: 0 }).catch(() => {})
      await until(async () => (await service.get(`/orders/${firstId}`)).review as object | undefined)
      await service.stop('SIGKILL')
      await reply
      await route.abort('connectionreset')
    },
    { times: 1 },
  )
}

async function assertRejectedOnce(service: OrderService, id: string): Promise<void> {
  const { events } = await service.get<{ events: { event: OrderEntry }[] }>(`/actors/order/${id}/published`)
  const decisions = events.map(({ event }) => event).filter(({ type }) => type === 'DECIDED')
  assert.deepEqual(
    decisions.map(({ agent, payload }) => [agent, payload.decision, payload.reason]),
    [['reviewer:kim', 'reject', 'Rejected in bulk: a card tester']],
    id,
  )
  const { records } = await service.get<{ records: object[] }>(`/audit?by=kim&type=order&key=${id}`)
  assert.ok(records.length > 0, `the audit log has no rejection of ${id}`)
}

test("a reviewer clears and blocks a bot's orders, and no real case changes", async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using providers = new Providers()
  await using service = new OrderService({
    ...(await providers.listen()),
    ...{ LLM_URL: '', LLM_MODEL: '', FRAUD_URL: '', GATEWAY_RELEASE: 'true', CURRENCY: 'EUR' },
    ...{ SHOP_TOKEN: 'shop-secret', STAFF_TOKEN: 'staff-secret', REVIEWER_TOKENS: `kim:${KIM}` },
    ...{ SIGNAL_KEY: 'k'.repeat(64), REVIEW_IF: 'ip.customersDay>=8', REVIEW_FROM_AMOUNT: '400' },
  })
  await service.start(undefined, path)
  // The browser sends its form again to the same port.
  service.env.PORT = new URL(service.url).port
  const { bot, real } = await placeOrders(service)
  assert.ok(bot.length > BOT_ORDERS - 10, `${bot.length} of the bot's orders wait`)
  const openCases = async () => (await service.get<{ count: number }>('/reviews')).count
  const view = (id: string) => service.get(`/orders/${id}`)
  await untilEqual(() => providers.answered.askReviewer?.length, bot.length + real.length)
  await untilEqual(openCases, bot.length + real.length)
  const realBefore = await Promise.all(real.map(view))

  await using browser = await launchBrowser()
  const tab = await Tab.open(t, await browser.newContext(), `${service.url}/reviews`)
  const { page } = tab
  const listedIds = () => page.locator('td a').allTextContents()
  await tab.fill('Token', KIM)
  await tab.click('Sign in')

  // The real cases come first in the list of the largest reviews.
  await tab.click('Largest reviews first')
  await page.waitForURL(/sort=largest/)
  assert.deepEqual((await listedIds()).slice(0, REAL_CASES).sort(), real.toSorted())
  if (process.env.PERDURE_SCREENSHOTS) await tab.check('staff-bot-list')
  await tab.click(page.locator('td a').nth(REAL_CASES))
  await tab.shows(`${(bot.length + 1).toLocaleString('en')} orders with the same IP address`)
  if (process.env.PERDURE_SCREENSHOTS) await tab.check('staff-bot-order')
  await tab.click('See and reject them together')
  await tab.shows('Selected at first')
  await tab.check('staff-bulk')

  const submit = page.getByRole('button', { name: 'Reject the selected orders' })
  const note = page.getByLabel('Why do you reject')
  await note.fill('a card tester')
  await page.getByLabel('Also block this IP address').check()
  await killDuringNextForm(page, service)
  await Promise.all([page.waitForEvent('requestfailed'), submit.click()])
  await service.start(undefined, path)
  t.diagnostic(`${bot.length + real.length - (await openCases())} orders were rejected before the kill`)
  await page.reload()
  await tab.shows('You have rejected 249 orders')

  let forms = 2
  for (; await submit.isVisible(); forms++) {
    await note.fill('a card tester')
    await Promise.all([page.waitForEvent('load'), submit.click()])
  }
  t.diagnostic(`${forms} forms have rejected ${bot.length} orders`)
  assert.ok(forms <= 10, `${forms} forms`)
  await tab.shows('This IP address is blocked until')
  await tab.shows('You have reached the end')

  await untilEqual(openCases, real.length)
  await tab.click('All open cases')
  await tab.shows('Waiting for')
  assert.deepEqual(await listedIds(), real)
  assert.deepEqual(await Promise.all(real.map(view)), realBefore)
  await untilEqual(() => providers.releases.size, bot.length)
  assert.deepEqual([...providers.releases.values()].map(({ orderId }) => orderId).sort(), bot.toSorted())
  await mapInChunks(bot, id => assertRejectedOnce(service, id))
})
