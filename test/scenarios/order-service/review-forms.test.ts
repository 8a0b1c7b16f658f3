/** In Chromium, the reviewers' pages show what is at stake, and do only what a reviewer has seen and meant. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { BrowserContext } from 'playwright-core'
import { launchBrowser, Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until } from '#test/support/until.ts'
import { type Outage, Providers } from './providers.ts'

const KIM = 'kim-has-a-long-secret'
const LEE = 'lee-has-a-long-secret'

test("the reviewers' forms", async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using providers = new Providers()
  await using service = await new OrderService({
    ...(await providers.listen()),
    ...{ LLM_URL: '', LLM_MODEL: '', FRAUD_URL: '', GATEWAY_RELEASE: 'true', PERDURE_PATH: path },
    ...{ SHOP_TOKEN: 'shop-secret', STAFF_TOKEN: 'staff-secret', REVIEWER_TOKENS: `kim:${KIM},lee:${LEE}` },
    ...{ CURRENCY: 'EUR,JPY,KWD', SIGNAL_KEY: 'a secret of the test', REVIEW_IF: 'shop:risk=high' },
  }).start()
  await using browser = await launchBrowser()

  const post = async (orderId: string, message: object) =>
    assert.equal(await service.post({ orderId, ...message }), 202)
  const view = (id: string) => service.get<{ state: unknown; review?: { by: string } }>(`/orders/${id}`)
  const reaches = (id: string, state: string) =>
    until(async () => JSON.stringify((await view(id)).state).includes(state) || undefined)
  const listMarks = async () => (await service.get<{ marks: Record<string, string>[] }>('/marks')).marks
  const markOf = async (customer: string) => (await listMarks()).find(mark => mark.customer === customer)

  async function putMark(kind: string, customer: string): Promise<void> {
    const response = await fetch(`${service.url}/marks`, {
      method: 'PUT',
      headers: { authorization: 'Bearer staff-secret' },
      body: JSON.stringify({ kind, customer, by: 'lee', note: 'from a colleague' }),
    })
    assert.equal(response.status, 200)
  }

  /** The customer has the id of the order. */
  async function placeDoubtful(id: string, more: object = {}): Promise<void> {
    const signals = { card: `card of ${id}`, email: `${id}@example.com` }
    await post(id, { customer: id, amount: 50, signals, riskInputs: { risk: 'high' }, ...more })
    await reaches(id, 'reviewing')
  }

  async function placeCharged(id: string, more: object = {}): Promise<void> {
    await post(id, { customer: id, amount: 50, ...more })
    await reaches(id, 'awaitingCarrier')
  }

  function breakProvider(t: TestContext, call: string, fail: Outage['fail']): void {
    providers.outages.push({ call, after: 0, ms: Number.POSITIVE_INFINITY, fail })
    t.after(() => providers.outages.splice(0))
  }

  async function signIn(token: string): Promise<BrowserContext> {
    const context = await browser.newContext()
    await context.request.post(`${service.url}/reviews/sign-in`, {
      form: { token },
      headers: { origin: service.url },
    })
    return context
  }

  const kim = await signIn(KIM)
  const open = (t: TestContext, path: string, context = kim) =>
    Tab.open(t, context, `${service.url}/reviews${path}`)
  const textOf = async ({ page }: Tab, selector = 'main') =>
    (await page.locator(selector).allInnerTexts()).join('\n')
  const noteOf = ({ page }: Tab) => page.getByLabel('Note')

  /** Opens the page again until it has the text, since a page has no script that would update it. */
  async function showsSoon(tab: Tab, text: RegExp): Promise<void> {
    await until(async () => {
      await tab.page.reload()
      return text.test(await textOf(tab)) || undefined
    })
  }

  await t.test('Enter in any field or checkbox decides nothing', async t => {
    const signals = { card: 'stolen', email: 'enter@example.com', ip: '192.0.2.1' }
    for (const id of ['enter', 'enter-2']) await placeDoubtful(id, { signals })
    await placeCharged('enter-case')
    await post('enter-case', { type: 'DELIVERED' })
    await post('enter-case', { type: 'CHARGEBACK', id: 'cb', amount: 5 })
    await putMark('allow', 'enter')
    const marks = await listMarks()
    const tab = await open(t, '/order?id=enter-case')
    await showsSoon(tab, /Close the case/)
    const { page } = tab
    const posts: string[] = []
    page.on('request', request => void (request.method() === 'POST' && posts.push(request.url())))
    const pressed: number[] = []
    for (const path of ['/order?id=enter', '/order?id=enter-case', '/bulk?id=enter&signal=ip', '/marks']) {
      await page.goto(`${service.url}/reviews${path}`)
      for (const summary of await page.locator('summary').all()) await summary.click()
      // Each form is valid, so that the browser's own checks do not hold it back.
      for (const note of await page.locator('textarea').all()) await note.fill('A note')
      for (const box of await page.getByRole('checkbox').all()) await box.check()
      const fields = await page.locator('main :is(input, textarea):visible').all()
      for (const field of fields) await field.press('Enter')
      pressed.push(fields.length)
    }
    await tab.fill('Find orders', 'enter')
    await page.keyboard.press('Enter')
    await tab.shows('You have searched for')
    assert.deepEqual(pressed, [15, 6, 5, 0])
    assert.deepEqual(posts, [`${service.url}/reviews/search`])
    assert.deepEqual([(await view('enter')).review, await listMarks()], [undefined, marks])
  })

  await t.test('a refused form keeps what was typed', async t => {
    await placeDoubtful('kept')
    const tab = await open(t, '/order?id=kept')
    const group = tab.page.getByRole('group', { name: 'Refuse and block' })
    await group.getByLabel('This card').uncheck()
    await noteOf(tab).fill('   ')
    await tab.click('Refuse and block')
    await tab.shows('This answer needs a note')
    assert.equal(await group.getByLabel('This card').isChecked(), false)
    assert.equal(await group.getByRole('checkbox', { checked: true }).count(), 2)

    for (const box of await group.getByRole('checkbox').all()) await box.uncheck()
    await noteOf(tab).fill('A stolen card')
    await tab.click('Refuse and block')
    await tab.shows('Select what to block')
    assert.equal(await noteOf(tab).inputValue(), 'A stolen card')
    await tab.check('forms-refused')

    await tab.click(tab.page.getByText('Block further orders'))
    await tab.fill('Why do you block?', ' ')
    await tab.page.getByLabel('Days').first().fill('7')
    await tab.click('Block')
    await tab.shows('This answer needs a note')
    assert.equal(await tab.page.getByLabel('Days').filter({ visible: true }).inputValue(), '7')
  })

  await t.test("the note of an answer that comes after a colleague's is shown", async t => {
    await placeDoubtful('late')
    const tab = await open(t, '/order?id=late')
    await service.post({ type: 'APPROVE', by: 'lee' }, 'staff-secret', '/actors/order/late/send')
    await noteOf(tab).fill('I have called the bank')
    await tab.click('Refuse')
    await tab.shows('the case is no longer open')
    await tab.shows('I have called the bank')
  })

  await t.test('a double click reports the saved answer', async t => {
    for (const [id, answer, saved] of [
      ['twice', 'Approve', 'Order twice: Approved by kim'],
      ['twice-blocked', 'Refuse and block', 'Blocked card'],
    ] as const) {
      await placeDoubtful(id)
      const tab = await open(t, `/order?id=${id}`)
      // The first request reaches the service, and the browser shows only the reply to the second.
      await tab.page.route(/order\?id=/, async route => {
        if (route.request().method() === 'POST') await route.fetch({ maxRedirects: 0 })
        await route.continue()
      })
      await noteOf(tab).fill('A note')
      await tab.click(answer)
      await tab.shows(saved)
      assert.equal(await tab.page.getByRole('alert').count(), 0)
    }
  })

  await t.test("a stale page wipes no colleague's block, and approves nothing past it", async t => {
    await placeDoubtful('stale')
    await putMark('allow', 'stale')
    const marks = await open(t, '/marks')
    const allowing = await open(t, '/order?id=stale')
    const approving = await open(t, '/order?id=stale')
    const refusing = await open(t, '/order?id=stale')
    await putMark('block', 'stale')
    const block = await markOf('stale')

    await marks.click(marks.page.getByRole('row', { name: /stale/ }).getByText('Remove'))
    await marks.shows('a mark has changed')
    await allowing.click(allowing.page.getByText('Allow this customer'))
    await allowing.fill('Why do you allow?', 'A regular')
    await allowing.click('Allow')
    await allowing.shows('a mark has changed')
    await allowing.check('forms-stale')
    await approving.click('Approve')
    await approving.shows('a mark has changed')
    assert.equal((await view('stale')).review, undefined)
    await noteOf(refusing).fill('A stolen card')
    await refusing.click('Refuse and block')
    await refusing.shows('Blocked card')
    assert.deepEqual(await markOf('stale'), block)

    // The page now shows the block, so the reviewer may remove it.
    await marks.click(marks.page.getByRole('row', { name: /stale/ }).getByText('Remove'))
    await until(async () => (await markOf('stale')) === undefined || undefined)
  })

  await t.test('a case shows the amount at stake, and is in the list of its kind', async t => {
    await placeCharged('disputed', { amount: 249.9 })
    await placeCharged('yen', { amount: 15_800, currency: 'JPY' })
    for (const id of ['disputed', 'yen']) await post(id, { type: 'DELIVERED' })
    await post('disputed', { type: 'CHARGEBACK', id: 'cb', amount: 100.5 })
    breakProvider(t, 'refundPart', to => to.end(JSON.stringify({ refundId: 're', paidAmount: 300 })))
    await post('yen', { type: 'REFUND', id: 'r-1', amount: 800 })
    const tab = await open(t, '/order?id=yen')
    await showsSoon(tab, /Amount: 500 JPY/)
    assert.match(await textOf(tab), /failed: the gateway has paid only 300 JPY\s+not given/)
    await tab.check('forms-unpaid-refund')

    await post('yen', { type: 'CHARGEBACK', id: 'cb', amount: 2_000 })
    await tab.click('All open cases')
    await showsSoon(tab, /Chargeback \(3\)/)
    await tab.click('Chargeback (3)')
    await tab.page.waitForURL(/kind=chargeback/)
    assert.equal(await textOf(tab, '[data-column=Amount]'), '5.00 EUR\n100.50 EUR\n2,000 JPY')
  })

  await t.test('amounts have the decimals of their currency, and are sorted by their value', async t => {
    await placeDoubtful('small', { amount: 1_500, currency: 'JPY' })
    await placeDoubtful('large', { amount: 900 })
    await placeDoubtful('dinars', { amount: '12.500', currency: 'KWD' })
    const tab = await open(t, '?kind=review&sort=largest')
    const amounts = (await textOf(tab, '[data-column=Amount]')).split('\n')
    assert.deepEqual([...new Set(amounts)], ['900.00 EUR', '50.00 EUR', '12.500 KWD', '1,500 JPY'])
    await tab.check('forms-largest')
  })

  await t.test("a phone number that a returning customer's waiting order shares with thieves", async t => {
    const phone = '+12025550147'
    const own = { card: 'card of regular', email: 'regular@example.com' }
    await placeCharged('regular', { signals: own, ts: Date.now() - 10 * 86_400_000 })
    for (const id of ['thief-1', 'thief-2', 'thief-3'])
      await placeDoubtful(id, { amount: 2, signals: { phone, card: `card of ${id}` } })
    await placeDoubtful('real', { customer: 'regular', signals: { ...own, phone } })
    const warning = 'A block may also reject other customers'

    await t.test('is unselected, with a warning, under “Refuse and block”', async t => {
      const tab = await open(t, '/order?id=thief-1')
      await tab.shows(warning)
      const group = tab.page.getByRole('group', { name: 'Refuse and block' })
      assert.equal(await group.getByLabel('This phone number').isChecked(), false)
      assert.equal(await group.getByLabel('This card').isChecked(), true)
    })

    await t.test('has the same cautions in the form that rejects the orders together', async t => {
      const tab = await open(t, '/bulk?id=thief-1&signal=phone')
      await tab.shows(warning)
      assert.equal(await tab.page.getByRole('checkbox', { name: /^real/ }).isChecked(), false)
      assert.equal(await tab.page.getByRole('checkbox', { checked: true }).count(), 3)
    })
  })

  await t.test('a first order does not speak of what its customer has spent', async t => {
    await placeDoubtful('first')
    const text = await textOf(await open(t, '/order?id=first'))
    assert.match(text, /^The amount: 50.00 EUR$/m)
    assert.doesNotMatch(text, /has spent/)
  })

  await t.test('the page says why a charge has failed', async t => {
    await placeDoubtful('declined')
    breakProvider(t, 'charge', to => to.writeHead(402).end('insufficient funds'))
    const tab = await open(t, '/order?id=declined')
    await tab.click('Approve')
    await tab.click('declined')
    await tab.shows('Order declined')
    await showsSoon(tab, /Reason for the cancellation: .*insufficient funds/)
  })

  await t.test('the page says why a refund is failing', async t => {
    await placeCharged('owed')
    breakProvider(t, 'refund', to => to.writeHead(500).end('the balance is too low'))
    await post('owed', { type: 'CANCEL' })
    const tab = await open(t, '/order?id=owed')
    await showsSoon(tab, /The refund of the cancellation is failing.*the balance is too low/s)
    await tab.check('forms-failing-refund')
  })

  await t.test('an approved order has no buttons while the mail to the reviewers is slow', async t => {
    breakProvider(t, 'askReviewer', () => {})
    await placeDoubtful('slow')
    const tab = await open(t, '/order?id=slow')
    await tab.click('Approve')
    await tab.click('slow')
    await tab.shows('It has no open case')
    assert.match(JSON.stringify((await view('slow')).state), /asking/)
  })

  await t.test('the address of the list may end in a slash', async t => {
    await (await open(t, '/')).shows('Waiting for')
  })

  await t.test("signing out ends that reviewer's sessions in every browser", async t => {
    await placeDoubtful('copied')
    const lee = await signIn(LEE)
    const copy = await browser.newContext({ storageState: await kim.storageState() })
    const copied = await open(t, '/order?id=copied', copy)
    const own = await open(t, '')
    await own.click('Sign out')
    await own.shows('Token')
    await noteOf(copied).fill('Looks fine')
    await copied.click('Approve')
    await copied.shows('Sign in, and give it again')
    await copied.shows('Looks fine')
    assert.equal((await view('copied')).review, undefined)
    await (await open(t, '', lee)).shows('Waiting for')

    await own.fill('Token', KIM)
    await own.click('Sign in')
    await own.shows('Waiting for')
    const second = await browser.newContext({ storageState: await kim.storageState() })
    await own.click('Sign out')
    await own.shows('Token')
    await (await open(t, '', second)).shows('Token')
  })
})
