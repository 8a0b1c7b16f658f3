/**
 * In Chromium, a reviewer's form decides on what is true when it is sent, a case shows what is owed, and the reviewer
 * keeps their place.
 */
import assert from 'node:assert/strict'
import { after, type TestContext, test } from 'node:test'
import { launchBrowser, Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { Providers } from './providers.ts'

const dayMs = 86_400_000
const WARNING = 'A block may also reject other customers'

const { path, remove } = temporaryDirectory()
const providers = new Providers()
const service = await new OrderService({
  ...(await providers.listen()),
  ...{ LLM_URL: '', LLM_MODEL: '', FRAUD_URL: '', GATEWAY_REFUND_PART: 'true', PERDURE_PATH: path },
  ...{ SHOP_TOKEN: 'shop-secret', STAFF_TOKEN: 'staff-secret', SIGNAL_KEY: 'a secret of the test' },
  ...{ CURRENCY: 'EUR,JPY,KWD,LYD,IQD', REVIEW_IF: 'shop:risk=high,amount>=600,ip.customersDay>=15.5' },
}).start()
const browser = await launchBrowser()
after(async () => {
  for (const part of [browser, service, providers]) await part[Symbol.asyncDispose]()
  remove()
})
const context = await browser.newContext()
const signIn = { form: { token: 'staff-secret' }, headers: { origin: service.url } }
await context.request.post(`${service.url}/reviews/sign-in`, signIn)

const post = async (orderId: string, message: object) =>
  assert.equal(await service.post({ orderId, ...message }), 202)
const view = (id: string) => service.get<{ state: unknown; cases: unknown[] }>(`/orders/${id}`)
const reaches = (id: string, state: string) =>
  until(async () => JSON.stringify((await view(id)).state).includes(state) || undefined)
const listMarks = async () => (await service.get<{ marks: Record<string, string>[] }>('/marks')).marks
const open = (t: TestContext, path: string) => Tab.open(t, context, `${service.url}/reviews${path}`)
const textOf = async ({ page }: Tab, selector = 'main') =>
  (await page.locator(selector).allInnerTexts()).join('\n')
const checkbox = ({ page }: Tab, name: string | RegExp) => page.getByRole('checkbox', { name }).first()
const amountInList = async (t: TestContext, id: string) => {
  const { page } = await open(t, '?kind=unpaidRefund')
  return await page.getByRole('row', { name: id }).locator('[data-column=Amount]').innerText()
}

async function putMark(mark: object): Promise<void> {
  const response = await fetch(`${service.url}/marks`, {
    method: 'PUT',
    headers: { authorization: 'Bearer staff-secret' },
    body: JSON.stringify({ by: 'lee', note: 'from a colleague', ...mark }),
  })
  assert.equal(response.status, 200)
}

/** The customer has the id of the order. */
async function placeDoubtful(id: string, more: object = {}): Promise<void> {
  await post(id, { customer: id, amount: 50, riskInputs: { risk: 'high' }, ...more })
  await reaches(id, 'reviewing')
}

async function placeCharged(id: string, more: object = {}): Promise<void> {
  await post(id, { customer: id, amount: 50, ...more })
  await reaches(id, 'awaitingCarrier')
}

/** Opens the page again until it has the text, since a page does not update itself. */
async function showsSoon(tab: Tab, text: RegExp): Promise<void> {
  await untilCostly(async () => {
    await tab.page.reload()
    assert.match(await textOf(tab), text)
    return true
  })
}

async function rejectSelected(tab: Tab, note = 'a bot'): Promise<void> {
  await tab.fill('Why do you reject', note)
  await tab.click('Reject the selected orders')
}

async function search(tab: Tab, text: string): Promise<void> {
  await tab.fill('Find orders', text)
  await tab.page.keyboard.press('Enter')
}

test('the bulk form spares a customer who was allowed before or after it was opened', async t => {
  for (const id of ['bot', 'early', 'late']) await placeDoubtful(id, { signals: { device: 'shared' } })
  await putMark({ kind: 'allow', customer: 'early' })
  const tab = await open(t, '/bulk?id=bot&signal=device')
  assert.equal(await checkbox(tab, /^early.*Allowed customer/).isChecked(), false)
  await tab.shows('A rejection cannot be undone')
  await tab.check('desk-bulk')
  await putMark({ kind: 'allow', customer: 'late' })
  await rejectSelected(tab)
  await tab.shows(/rejected 1 order\.\s+The form has skipped 1 order whose customer was allowed meanwhile/)
  await tab.click('First page')
  assert.equal(await checkbox(tab, /^late.*Allowed customer/).isChecked(), false)

  // The reviewer has now seen the allowance, and may overrule it.
  await checkbox(tab, /^late/).check()
  await rejectSelected(tab)
  await reaches('late', 'rejected')
  await reaches('early', 'reviewing')
})

test('a lost chargeback of 80 leaves 20 of 100 to refund, but not while it is open', async t => {
  const payments = [
    { type: 'voucher', value: 20 },
    { type: 'card', value: 80 },
  ]
  await post('voucher', { type: 'PURCHASED', items: [{ sku: 'lamp', price: 100 }], payments })
  await post('voucher', { type: 'PAYMENT_APPROVED' })
  await reaches('voucher', 'awaitingCarrier')
  await post('voucher', { type: 'CHARGEBACK', id: 'cb', amount: 80 })
  const tab = await open(t, '/order?id=voucher')
  await showsSoon(tab, /No refund is possible while a chargeback is open/)
  assert.doesNotMatch(await textOf(tab), /through the shop/)
  await tab.check('desk-open-dispute')

  await post('voucher', { type: 'CHARGEBACK_LOST', id: 'cb' })
  await showsSoon(tab, /refund that through the shop.*Amount: 20.00 EUR/s)
  assert.equal(await amountInList(t, 'voucher'), '20.00 EUR')
  await post('voucher', { type: 'REFUND', id: 'rest', amount: 20 })
  await showsSoon(tab, /It has no open case/)
})

test('a failure without an amount has none until its refund is known', async t => {
  await placeCharged('overtaken', { amount: 500 })
  await post('overtaken', { type: 'REFUND_FAILED', id: 're' })
  const tab = await open(t, '/order?id=overtaken')
  await showsSoon(tab, /does not know that refund yet/)
  assert.doesNotMatch(await textOf(tab, '.case'), /Amount/)
  assert.equal(await amountInList(t, 'overtaken'), '')
  await post('overtaken', { type: 'REFUNDED', id: 're', amount: 20 })
  await showsSoon(tab, /Amount: 20.00 EUR.*failed: the gateway has given no reason/s)
})

test('no form shortens a block, but PUT /marks does', async t => {
  const signals = { card: 'long blocked' }
  for (const id of ['long-1', 'long-2', 'long-3']) await placeDoubtful(id, { signals })
  const bulk = await open(t, '/bulk?id=long-1&signal=card')
  const block = { kind: 'block', signal: 'card', value: signals.card }
  await putMark({ ...block, days: 3_650, note: 'ten years' })
  const blockOfCard = async () => (await listMarks()).find(mark => mark.signal === 'card')!
  const before = await blockOfCard()

  const tab = await open(t, '/order?id=long-1')
  await tab.fill('Note', 'a thief')
  await tab.click('Refuse and block')
  await tab.shows('Blocked customer long-1')
  await tab.click(tab.page.getByText('Block further orders'))
  await tab.fill('Why do you block?', 'once more')
  await tab.click('Block')
  await tab.shows('once more')
  await checkbox(bulk, 'Also block').check()
  await rejectSelected(bulk)
  await bulk.shows('You have rejected 2 orders')
  assert.deepEqual(await blockOfCard(), before)

  await putMark({ ...block, days: 1, note: 'one day' })
  assert.equal((await blockOfCard()).note, 'one day')
})

test('each form warns of a value that has become shared since it was opened', async t => {
  const phone = '+12025550147'
  await placeCharged('regular', { signals: { card: 'own' }, ts: Date.now() - 10 * dayMs })
  for (const id of ['thief-1', 'thief-2']) await placeDoubtful(id, { signals: { phone, card: id } })
  const refusing = await open(t, '/order?id=thief-1')
  const blocking = await open(t, '/order?id=thief-1')
  const bulk = await open(t, '/bulk?id=thief-1&signal=phone')
  await placeCharged('regular-2', { customer: 'regular', signals: { phone, card: 'own' } })

  await refusing.fill('Note', 'a thief')
  await refusing.click('Refuse and block')
  await blocking.click(blocking.page.getByText('Block further orders'))
  await blocking.fill('Why do you block?', 'a thief')
  await blocking.click('Block')
  await checkbox(bulk, 'Also block').check()
  await rejectSelected(bulk)
  for (const [tab, label] of [
    [refusing, /^This phone/],
    [blocking, /^Reject.*phone/],
    [bulk, 'Also block'],
  ] as const) {
    await tab.shows('another customer turns out to share this phone number')
    await tab.shows(WARNING)
    assert.equal(await checkbox(tab, label).isChecked(), false)
  }
  await refusing.check('desk-shared')
  await reaches('thief-1', 'reviewing')

  await refusing.click('Refuse and block')
  await refusing.shows('Blocked customer thief-1')
  await placeCharged('regular-3', { customer: 'regular', signals: { phone, card: 'own' } })
})

test("an allowed customer's phone number begins unselected, and Back returns to a refused form", async t => {
  const phone = '+12025550148'
  for (const id of ['crook', 'friend']) await placeDoubtful(id, { signals: { phone, card: id } })
  const tab = await open(t, '/order?id=crook')
  await putMark({ kind: 'allow', customer: 'friend' })
  await tab.fill('Note', 'a thief')
  await tab.click('Refuse and block')
  await tab.shows(WARNING)
  assert.equal(await checkbox(tab, /^This phone/).isChecked(), false)
  await tab.click('Refuse')
  await tab.shows('Order crook: Refused')
  await tab.page.goBack()
  await tab.shows('It has no open case')
})

test('the next reviewer reads the note of a form that has left all orders out', async t => {
  for (const id of ['real-1', 'real-2']) await placeDoubtful(id, { signals: { ip: '192.0.2.7' } })
  const tab = await open(t, '/bulk?id=real-1&signal=ip')
  for (const id of [/^real-1/, /^real-2/]) await checkbox(tab, id).uncheck()
  await rejectSelected(tab, 'An office orders its tea')
  await tab.shows('You have rejected 0 orders')
  const next = await open(t, '/bulk?id=real-1&signal=ip')
  await next.shows('An office orders its tea')
  await next.check('desk-left-out')
  await (await open(t, '/order?id=real-2')).shows('An office orders its tea')
})

test('Back and an answer both return to the results of a search, whose address hides the text', async t => {
  await placeDoubtful('sought', { signals: { email: 'sought@example.com' } })
  const tab = await open(t, '')
  await search(tab, 'sought@example.com')
  await tab.click('sought')
  await tab.shows('Order sought')
  await tab.page.goBack()
  await tab.shows('You have searched for sought@example.com')
  const token = new URL(tab.page.url()).searchParams.get('for')!
  assert.doesNotMatch(tab.page.url() + Buffer.from(token, 'base64url'), /sought/)
  await tab.click('sought')
  await tab.click('Approve')
  await tab.shows('Order sought: Approved')
  await tab.shows('You have searched for sought@example.com')
  await tab.page.goto(`${service.url}/reviews/search?for=${token.slice(1)}`)
  await tab.shows('The link to this search is damaged')
})

test('an answer returns to the filtered and sorted list, and never to another site', async t => {
  for (const id of ['sorted-1', 'sorted-2', 'sorted-3']) await placeDoubtful(id)
  const tab = await open(t, '?kind=review&sort=newest')
  const currentView = () => tab.page.locator('[aria-current]').allInnerTexts().then(String)
  await tab.click('sorted-1')
  await tab.click('Approve')
  await tab.shows('Order sorted-1: Approved')
  assert.match(await currentView(), /^Doubtful order.*Newest first$/)
  await tab.click('sorted-2')
  await tab.fill('Note', 'a thief')
  await tab.click('Refuse and block')
  await tab.shows('Blocked customer')
  await tab.click('Back to your list')
  await tab.shows('Waiting for')
  assert.match(await currentView(), /^Doubtful order.*Newest first$/)

  const misled = await open(t, '/order?id=sorted-3&from=//elsewhere.invalid/reviews?a')
  assert.doesNotMatch(await misled.page.content(), /elsewhere/)
})

test('every amount has its currency and its decimals', async t => {
  for (const [currency, amount, shown, limit] of [
    ['JPY', 250_000, '250,000 JPY', '96,000 JPY'],
    ['KWD', 250.5, '250.500 KWD', '240.000 KWD'],
    ['LYD', 4_000.5, '4,000.500 LYD', '3,600.000 LYD'],
    ['IQD', 1_000_000, '1,000,000.000 IQD', '960,000.000 IQD'],
  ] as const) {
    await placeDoubtful(currency, { currency, amount, riskInputs: {} })
    const text = await textOf(await open(t, `/order?id=${currency}`))
    assert.ok(text.includes(`The amount: ${shown} (the shop's rule amount >= ${limit})`), text)
    assert.equal(text.split(`The amount: ${shown}\n`).length, 2, 'only the heading has the bare amount')
  }
  await placeCharged('yen', { amount: 15_800, currency: 'JPY' })
  assert.equal(await service.post({ orderId: 'yen', type: 'REFUND', id: 'r', amount: 20_000 }), 409)
  await showsSoon(await open(t, '/order?id=yen'), /Amount: 15,800 JPY.*only 15,800 JPY is left/s)
})

test('a chargeback of "12.500" has the currency of its order', async t => {
  const chargeback = { type: 'CHARGEBACK', id: 'cb', amount: '12.500' }
  await placeCharged('dinars', { amount: 20, currency: 'KWD' })
  await placeCharged('euros')
  await post('dinars', chargeback)
  assert.equal(await service.post({ orderId: 'euros', ...chargeback }), 400)
  await showsSoon(await open(t, '/order?id=dinars'), /Amount: 12.500 KWD/)
})

test('the page of an order in review suggests no charge, and gives the amount as a reason', async t => {
  await placeDoubtful('worded')
  const tab = await open(t, '/order?id=worded')
  const text = await textOf(tab)
  assert.match(text, /State: waiting for a review.*The amount: 50.00 EUR.*the service has not collected it/s)
  assert.doesNotMatch(text, /may have the money|^The amount$/m)
  await tab.check('desk-review')
})

test('an order whose refund is failing is being canceled', async t => {
  await placeCharged('undone')
  providers.outages.push({ call: 'refund', after: 0, ms: Infinity, fail: to => to.writeHead(500).end() })
  t.after(() => providers.outages.splice(0))
  await post('undone', { type: 'CANCEL' })
  await showsSoon(await open(t, '/order?id=undone'), /State: being canceled/)
})

test('a count that has stopped at 16 says so, and a new account is no returning customer', async t => {
  const signals = { ip: '192.0.2.16' }
  for (let n = 1; n <= 15; n++) await placeCharged(`crowd-${n}`, { signals })
  for (const n of [16, 17]) await placeDoubtful(`crowd-${n}`, { signals })
  await placeDoubtful('crowd-again', { customer: 'crowd-1', signals })
  await (await open(t, '/order?id=crowd-17')).shows('with this IP address: 16 or more')
  const bulk = await open(t, '/bulk?id=crowd-17&signal=ip')
  assert.equal(await checkbox(bulk, /^crowd-again.*New account with an accepted order/).isChecked(), false)
  assert.doesNotMatch(await textOf(bulk), /Returning customer/)
})

test('a search takes only a phone number for one, and spaces find nothing', async t => {
  await placeCharged('stranger', { signals: { phone: '1234567890' } })
  for (const [text, found] of [
    ['order-1234567890', 'No order was found'],
    ['   ', 'No order was found'],
    ['(123) 456-7890', 'stranger'],
  ]) {
    const tab = await open(t, '/marks')
    await search(tab, text!)
    await tab.shows(found!)
  }
})
