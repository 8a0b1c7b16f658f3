/** Two reviewers clear a bot's orders in Chromium, and the service is killed during one of the forms. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import type { OrderEntry } from '#apps/orders/actors/order/events.ts'
import { mapInChunks } from '#apps/orders/service/staff/marks.ts'
import { launchBrowser, Tab } from '#test/support/console/tab.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { untilEqual } from '#test/support/until.ts'
import { Providers } from './providers.ts'

const KIM = 'kim-has-a-long-secret'
const LEE = 'lee-has-a-long-secret'
const BOT_IP = '198.51.100.7'
const BOT_ORDERS = isSoak ? 1_700 : 600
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

/** The real orders that share the bot's address, by the round in which they come. */
const ON_BOT_IP = new Map<number, { customer?: string; amount: number; signals?: object }>([
  [1, { customer: 'regular', amount: 9.5 }],
  [2, { amount: 8, signals: { card: 'fp-of-a-guest', email: 'another@example.com' } }],
  [3, { amount: 12, signals: { email: 'guest@example.com' } }],
  // Only a person can tell this new customer from the bot.
  [4, { customer: 'new', amount: 11 }],
  [18, { customer: 'new-and-large', amount: 418 }],
])
const NEW_CUSTOMERS_ORDER = 'real-4'

/** Places the bot's orders with the real ones among them. The orders in `bot` and `real` wait for a review. */
async function placeOrders(service: OrderService): Promise<Record<'bot' | 'accepted' | 'real', string[]>> {
  const [bot, accepted, real] = [[] as string[], [] as string[], [] as string[]]
  const earlier = { amount: 30, ts: Date.now() - 40 * 86_400_000 }
  await buy(service, { ...earlier, orderId: 'earlier-1', customer: 'regular' })
  await buy(service, { ...earlier, orderId: 'earlier-2', signals: { card: 'fp-of-a-guest' } })
  await buy(service, { ...earlier, orderId: 'earlier-3', signals: { email: 'guest@example.com' } })
  for (let round = 0; round < REAL_CASES; round++) {
    const ids = Array.from({ length: BOT_ORDERS / REAL_CASES }, (_, n) => `bot-${round}-${n}`)
    await mapInChunks(ids, async orderId => {
      const signals = { ip: BOT_IP, email: `${orderId}@example.com`, card: `fp-${orderId}` }
      const cart = { amount: 4.9, items: [{ sku: 'Sticker', price: 4.9 }], riskInputs: { accountAge: 0 } }
      const isWaiting = await buy(service, { orderId, ...cart, reference: `pi_${orderId}`, signals })
      if (isWaiting) bot.push(orderId)
      else accepted.push(orderId)
    })
    const orderId = `real-${round}`
    const { amount, customer, signals } = ON_BOT_IP.get(round) ?? {
      customer: `customer-${round}`,
      amount: 400 + round,
    }
    const ip = ON_BOT_IP.has(round) ? BOT_IP : `192.0.2.${round}`
    const items = [{ sku: 'Green tea, 100 g', price: amount }]
    assert.ok(await buy(service, { orderId, customer, amount, items, signals: { ...signals, ip } }), orderId)
    real.push(orderId)
  }
  return { bot, accepted, real }
}

async function signIn(tab: Tab, token: string): Promise<void> {
  await tab.fill('Token', token)
  await tab.click('Sign in')
}

const submitButton = (page: Page) => page.getByRole('button', { name: 'Reject the selected orders' })

/** The response lasts as long as the rejections, so this waits only for its beginning. */
async function sendForm(page: Page): Promise<void> {
  await page.getByLabel('Why do you reject').fill('a card tester')
  await submitButton(page).click({ noWaitAfter: true })
  await page.getByRole('heading', { name: 'Rejecting orders' }).waitFor()
}

/** Follows the count on the page of progress, and returns the result that the next page reports. */
async function awaitResult(page: Page): Promise<string> {
  const result = page.getByRole('status')
  for (let line = 0; !(await result.isVisible()); line++)
    await page.locator('.progress').nth(line).or(result).waitFor({ state: 'attached' })
  await page.waitForLoadState('load')
  return (await result.textContent())!
}

/** Kills the service once the page has counted some rejections. */
async function killDuringForm(page: Page, service: OrderService): Promise<void> {
  await page
    .getByText(/^[1-9]\d* of 246 done/)
    .filter({ visible: true })
    .waitFor()
  await service.stop('SIGKILL')
}

/** Returns the number of all forms, with the first. */
async function sendFurtherForms(page: Page): Promise<number> {
  let forms = 1
  for (; await submitButton(page).isVisible(); forms++) {
    await sendForm(page)
    assert.match(await awaitResult(page), /You have rejected [1-9]/)
  }
  assert.ok(forms <= 10, `${forms} forms`)
  return forms
}

async function findAccepted(tab: Tab, accepted: readonly string[]): Promise<void> {
  await tab.click('See the accepted orders with this IP address')
  await tab.shows('To cancel an order, open it')
  assert.ok(accepted.length > 0)
  assert.deepEqual((await tab.page.locator('td a').allTextContents()).sort(), accepted.toSorted())
  await tab.check('staff-accepted')
  const link = await tab.page.locator('td a').first().getAttribute('href')
  await tab.page.goto(new URL(link!, tab.page.url()).href)
  await tab.shows('Cancel this order')
}

async function assertRejectedOnce(service: OrderService, id: string): Promise<void> {
  const { events } = await service.get<{ events: { event: OrderEntry }[] }>(`/actors/order/${id}/published`)
  const decisions = events.map(({ event }) => event).filter(({ type }) => type === 'DECIDED')
  assert.deepEqual(
    decisions.map(({ payload }) => [payload.decision, payload.reason]),
    [['reject', 'Rejected in bulk: a card tester']],
    id,
  )
  const [, reviewer] = /^reviewer:(kim|lee)$/.exec(decisions[0]!.agent)!
  const { records } = await service.get<{ records: object[] }>(`/audit?by=${reviewer}&type=order&key=${id}`)
  assert.ok(records.length > 0, `the audit log has no rejection of ${id}`)
}

const SETTINGS = {
  ...{ LLM_URL: '', LLM_MODEL: '', FRAUD_URL: '', GATEWAY_RELEASE: 'true', CURRENCY: 'EUR' },
  ...{ SHOP_TOKEN: 'shop-secret', STAFF_TOKEN: 'staff-secret', REVIEWER_TOKENS: `kim:${KIM},lee:${LEE}` },
  ORDER_LINK: 'https://shop.example/orders/{orderId}',
  ...{ SIGNAL_KEY: 'k'.repeat(64), REVIEW_IF: 'ip.customersDay>=8', REVIEW_FROM_AMOUNT: '400' },
}

test('two reviewers clear and block a bot, find its accepted orders, and change no real case', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using providers = new Providers()
  await using service = new OrderService({ ...(await providers.listen()), ...SETTINGS })
  await service.start(undefined, path)
  // The browser sends its form again to the same port.
  service.env.PORT = new URL(service.url).port
  const { bot, accepted, real } = await placeOrders(service)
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
  await signIn(tab, KIM)

  // The real cases come first in the list of the largest reviews.
  await tab.click('Largest reviews first')
  await page.waitForURL(/sort=largest/)
  assert.deepEqual((await listedIds()).slice(0, REAL_CASES).sort(), real.toSorted())
  if (process.env.PERDURE_SCREENSHOTS) await tab.check('staff-bot-list')
  await tab.click(page.locator('td a').nth(REAL_CASES))
  await tab.shows(`${(bot.length + ON_BOT_IP.size - 1).toLocaleString('en')} orders with the same IP address`)
  if (process.env.PERDURE_SCREENSHOTS) await tab.check('staff-bot-order')
  await tab.click('See and reject them together')
  await tab.shows('Selected at first')
  await tab.check('staff-bulk')

  const lee = await Tab.open(t, await browser.newContext(), page.url())
  await signIn(lee, LEE)
  await lee.shows('Selected at first')
  const newCustomer = (of: Page) => of.locator(`[name="order.${NEW_CUSTOMERS_ORDER}"]`)
  assert.ok(await newCustomer(lee.page).isChecked())

  await newCustomer(page).uncheck()
  await page.getByLabel('Also block this IP address').check()
  await sendForm(page)
  await killDuringForm(page, service)
  if (process.env.PERDURE_SCREENSHOTS) await tab.check('staff-bulk-progress')
  await service.start(undefined, path)
  t.diagnostic(`${bot.length + real.length - (await openCases())} orders were rejected before the kill`)
  await Promise.all([page.reload({ waitUntil: 'commit' }), sendForm(lee.page)])
  const [, leesResult] = await Promise.all([awaitResult(page), awaitResult(lee.page)])
  assert.match(leesResult, /has skipped 1 order that a reviewer had left out/)

  const forms = await sendFurtherForms(page)
  t.diagnostic(`${forms} forms have rejected ${bot.length} orders`)
  await tab.shows('This IP address is blocked until')
  await tab.shows('You have reached the end')

  await lee.click('First page')
  await lee.shows('Left out by kim')
  assert.equal(await lee.page.locator('[name^="order."]:checked').count(), 0)
  if (process.env.PERDURE_SCREENSHOTS) await lee.check('staff-bulk-rest')
  await findAccepted(lee, accepted)

  await untilEqual(openCases, real.length)
  await tab.click('All open cases')
  await tab.shows('Waiting for')
  assert.deepEqual(await listedIds(), real)
  assert.deepEqual(await Promise.all(real.map(view)), realBefore)
  await untilEqual(() => providers.releases.size, bot.length)
  assert.deepEqual([...providers.releases.values()].map(({ orderId }) => orderId).sort(), bot.toSorted())
  await mapInChunks(bot, id => assertRejectedOnce(service, id))
})
