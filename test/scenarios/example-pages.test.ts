/** In Chromium, the pages of the examples cope with double clicks, refusals and outages, and say what has happened. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { Locator } from 'playwright-core'
import { scripted } from '#examples/agents/chat/stand-ins.ts'
import { type Answer, startModelServer, status } from '#examples/agents/model-server.ts'
import { purchased } from '#test/apps/orders/actors/order-life.ts'
import { InspectedOrders } from '#test/runtime/addons/inspector/orders.ts'
import { buildChatPages } from '#test/support/chat-pages.ts'
import { written } from '#test/support/chat-route.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { launchBrowser, Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until, untilCostly } from '#test/support/until.ts'

const example = (path: string) => new URL(`../../examples/${path}`, import.meta.url)
const browser = await launchBrowser()
after(() => browser.close())

const button = (scope: Pick<Locator, 'getByRole'>, name: string | RegExp) =>
  scope.getByRole('button', { name, exact: true })

test('the shop', async t => {
  const { path, remove } = temporaryDirectory()
  const shop = new ChildProgram(example('shop/main.ts'), [], { env: { SHOP_PATH: path, PORT: '0' } })
  t.after(() => shop.end('SIGTERM').then(remove))
  const lines: string[] = []
  shop.output.on('line', line => lines.push(line))
  const url = await until(() => /is open at (\S+)/.exec(lines.join('\n'))?.[1])
  const openAsNewCustomer = async (t: TestContext, address = url) =>
    Tab.open(t, await browser.newContext(), address)
  const buyButton = ({ page }: Tab, name: string) => button(page.getByRole('article', { name }), 'Buy')

  await t.test('gives two parcels two tracking numbers', async t => {
    const tab = await openAsNewCustomer(t)
    for (const product of ['Breakfast tea', 'Spring sencha']) {
      await buyButton(tab, product).click()
      await button(tab.page, /^Pay/).click()
      await button(tab.page, 'Deliver the parcel').click()
    }
    const numbers = tab.page.getByText(/^TRACK-/)
    await numbers.nth(1).waitFor()
    assert.equal(new Set(await numbers.allInnerTexts()).size, 2)
  })

  await t.test('places one order if the second click comes after the response', async t => {
    const tab = await openAsNewCustomer(t)
    const buy = buyButton(tab, 'Cup and saucer')
    await buy.click()
    await tab.shows('Your order is unpaid')
    await Promise.all([tab.page.waitForResponse(/orders$/), buy.click()])
    await buy.click({ trial: true })
    await tab.page.reload()
    const { orders } = await (await tab.page.request.get(`${url}/orders`)).json()
    assert.equal(orders.length, 1)
  })

  await t.test("lists the buyer's orders at its plain address, and nobody else's", async t => {
    const tab = await openAsNewCustomer(t)
    await buyButton(tab, 'Indigo teapot').click()
    await tab.shows('Your order is unpaid')
    const addressOfOrder = tab.page.url()
    await tab.page.goto(url)
    await tab.shows('Pay €45.00')
    await buyButton(tab, 'Indigo teapot').click()
    await tab.page.waitForURL(addressOfOrder)
    await tab.shows('Orders (1)')
    await tab.check('example-shop')

    const stranger = await openAsNewCustomer(t, addressOfOrder)
    await stranger.shows(
      'We cannot show this order. Please open it in the browser with which you have placed it.',
    )
    await stranger.page.goto(url)
    await stranger.shows('Buy something, and follow your order here.')
    await stranger.page.context().clearCookies()
    await buyButton(stranger, 'Breakfast tea').click()
    await stranger.shows('Please reload the page')
  })
})

test('the chat with its stand-ins', async t => {
  await buildChatPages()
  /** Changes the stand-in's next answer. */
  let interfere: ((answer: Answer) => Answer) | undefined
  await using model = await startModelServer(request => {
    const answer = interfere?.(scripted(request)) ?? scripted(request)
    interfere = undefined
    return answer
  })
  const { path, remove } = temporaryDirectory()
  const args = ['--data', path, '--model-url', model.url, '--port', '0']
  const server = spawn(process.execPath, [fileURLToPath(example('agents/chat/server.ts')), ...args])
  const exit = once(server, 'exit')
  t.after(() => {
    server.kill('SIGKILL')
    return exit.then(remove)
  })
  let printed = ''
  server.stderr.on('data', text => (printed += text))
  const url = await until(
    () => /is at (\S+)\/staff.html/.exec(printed)?.[1],
    () => printed,
  )
  const context = await browser.newContext()
  const openCustomer = (t: TestContext, id: string) => Tab.open(t, context, `${url}/#${id}`)
  const openStaff = (t: TestContext, id = '') => Tab.open(t, context, `${url}/staff.html#${id}`)
  const message = ({ page }: Tab) => page.getByLabel('Message')

  async function send(tab: Tab, text: string): Promise<void> {
    await message(tab).fill(text)
    await button(tab.page, 'Send').click()
  }

  async function post(path: string, body: object): Promise<void> {
    const headers = { 'content-type': 'application/json' }
    await (await fetch(`${url}/api/${path}`, { method: 'POST', headers, body: JSON.stringify(body) })).text()
  }

  await t.test('prints its pid although it was given --data', () => {
    assert.match(printed, new RegExp(`kill -9 ${server.pid} `))
  })

  await t.test('a refund outlasts further messages, and is approved by two clicks on a phone', async t => {
    const customer = await openCustomer(t, 'first')
    await send(customer, 'Please refund o-1.')
    await customer.shows('Waiting for our staff')
    await send(customer, 'Are you there?')
    const staff = await openStaff(t, 'first')
    await staff.shows('The customer has written since')
    await staff.check('example-staff')
    await staff.page.setViewportSize({ width: 390, height: 844 })
    const approve = button(staff.page, 'Approve')
    const { width, height } = (await approve.boundingBox())!
    assert.ok(width > height && (await staff.page.getByRole('log').boundingBox())!.width > 300)

    // The second click comes before the page has learned of the approval.
    await staff.page.route('**/api/staff/chats/*', route =>
      route.request().method() === 'GET' ? route.abort() : route.continue(),
    )
    for (const _click of [1, 2]) {
      const isPost = (response: { request(): { method(): string } }) => response.request().method() === 'POST'
      const [response] = await Promise.all([staff.page.waitForResponse(isPost), approve.click()])
      assert.equal(response.status(), 204)
    }
    await customer.shows('I have refunded 80.')
  })

  await t.test(
    'a refund that a message has overtaken is asked for again, and its refusal is shown',
    async t => {
      const customer = await openCustomer(t, 'second')
      const [asked, overtaken] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      interfere =
        answer =>
        async (...call) => {
          asked.resolve()
          await overtaken.promise
          return answer(...call)
        }
      await send(customer, 'Please refund o-1.')
      await asked.promise
      await Promise.all([
        customer.page.waitForResponse(one => one.request().method() === 'POST'),
        send(customer, 'Hello?'),
      ])
      overtaken.resolve()
      const staff = await openStaff(t, 'second')
      await button(staff.page, 'Approve').click()
      for (const { page } of [customer, staff])
        await page.locator('aside', { hasText: /^Refund.*Refused$/ }).waitFor()
      await customer.shows('Nothing was refunded.')
    },
  )

  await t.test("the staff are told who may read an answer, and everybody's drafts stay", async t => {
    const customer = await openCustomer(t, 'drafts')
    await send(customer, 'A discount?')
    const staff = await openStaff(t, 'drafts')
    await staff.shows('The customer may see your answer')
    await staff.fill('Answer for the assistant', 'Five percent')
    await message(staff).fill('One moment')
    await staff.check('example-staff-answer')
    await staff.click('Chat first')
    await staff.shows('I have refunded 80.')
    assert.equal(await message(staff).inputValue(), '')
    await staff.click(/^Chat drafts/)
    assert.equal(await staff.page.getByLabel('Answer for the assistant').inputValue(), 'Five percent')
    assert.equal(await message(staff).inputValue(), 'One moment')

    // The staff go on typing while their reply is on its way.
    await staff.page.route(/chats\/drafts$/, async route => {
      if (route.request().method() === 'POST') await message(staff).fill('And another thing')
      await route.continue()
    })
    await staff.click('Send')
    await customer.shows('One moment')
    await staff.page.getByRole('log').getByText('One moment').waitFor()
    assert.equal(await message(staff).inputValue(), 'And another thing')

    await customer.click('Edit')
    await send(customer, 'A large discount?')
    await customer.shows('this message can no longer be changed')
    await untilCostly(async () => (await message(customer).inputValue()) === 'A large discount?' || undefined)
  })

  await t.test('a file of 25 MB gets a sentence for a customer', async t => {
    const customer = await openCustomer(t, 'large')
    await customer.shows('How can we help?')
    await customer.page.evaluate(`{
      const picker = document.querySelector('[type=file]')
      const chosen = new DataTransfer()
      chosen.items.add(new File([new Uint8Array(25e6)], 'scan.pdf'))
      picker.files = chosen.files
      picker.dispatchEvent(new Event('change', { bubbles: true }))
    }`)
    await customer.shows('Sorry, scan.pdf is too large. Please choose files of up to 20 MB.')
    await customer.check('example-large-file')
  })

  await t.test("a server's error gets a sentence for a customer", async t => {
    const customer = await openCustomer(t, 'unlucky')
    await customer.shows('How can we help?')
    await customer.page.route(/chat\/unlucky$/, route => route.fulfill({ status: 503, body: 'Overloaded' }))
    await send(customer, 'Hello')
    await customer.shows('Something went wrong on our side.')
  })

  await t.test('both pages say that a long chat is cut off', async t => {
    await post('staff/chats/long', { type: 'handOver', isWithStaff: true })
    await post('chat/long', { messages: [written('m', 'Hello')] })
    for (let n = 0; n < 100; n++)
      await post('staff/chats/long', { type: 'reply', id: `r${n}`, text: `Reply ${n}` })
    for (const tab of [await openCustomer(t, 'long'), await openStaff(t, 'long')])
      await tab.shows('Only the last 100 messages are loaded.')
  })

  await t.test(
    "the staff see an older chat's new message, its failed answer, and the server's death",
    async t => {
      for (let n = 0; n < 20; n++)
        await post(`staff/chats/new-${n}`, { type: 'reply', id: 'r', text: 'Hello' })
      const staff = await openStaff(t)
      await staff.shows('Older chats are listed only if they need you')
      assert.equal(await staff.page.getByText('Chat first').count(), 0)
      interfere = () => status(401)
      await post('chat/first', { messages: [written('again', 'Thank you')] })
      await staff.click('Chat first Answer failed')
      await staff.shows('The assistant’s last answer has failed')
      server.kill('SIGKILL')
      await staff.shows('The server cannot be reached')
      await staff.check('example-staff-offline')
    },
  )
})

test("the inspector's list says that it has at most 20 actors", async t => {
  await using orders = await InspectedOrders.start({ actors: [{ type: 'order' }] })
  for (let n = 0; n < 21; n++) await orders.runtime.actor(orders.order, `o-${n}`).send(purchased())
  const tab = await Tab.open(t, await browser.newContext(), orders.runtime.inspectUrl!)
  await tab.page.getByRole('listitem').nth(19).waitFor()
  await tab.shows('This list has at most 20 actors')
})

test("the starter's first address lists the routes and the newest orders", async t => {
  const { path, remove } = temporaryDirectory()
  const starter = new ChildProgram(example('starter/src/main.ts'), [], {
    env: { PERDURE_PATH: path, PORT: '0' },
  })
  t.after(() => starter.end().then(remove))
  const lines: string[] = []
  starter.output.on('line', line => lines.push(line))
  const url = await until(() => /http:\S+/.exec(lines.join('\n'))?.[0])
  const context = await browser.newContext()
  await context.request.post(`${url}/orders/o-1`, { data: { product: 'tea', cents: 900 } })
  await (await Tab.open(t, context, url)).shows(/"POST \/orders\/:id\/approve".*"id":"o-1"/)
})
