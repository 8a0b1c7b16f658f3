/**
 * Both pages of the chat example in Chromium. The steps continue a conversation, and leave screenshots in
 * `dist/screenshots`.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { Page } from 'playwright-core'
import {
  type Answer,
  callsTools,
  reasons,
  says,
  startModelServer,
  status,
} from '#examples/agents/model-server.ts'
import { haltAfter } from '#test/support/agent-fixture.ts'
import { buildChatPages } from '#test/support/chat-pages.ts'
import { written } from '#test/support/chat-route.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { closePage, launchBrowser } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const inDist = (path: string) => fileURLToPath(new URL(`../../dist/${path}`, import.meta.url))
const SERVER = new URL('../../examples/agents/chat/server.ts', import.meta.url)
const TEAPOT = `<body style="margin:0"><svg viewBox="0 0 300 200" style="display:block;background:#e8dcc5">
  <path d="M0 160h300v40H0z" fill="#a9825a"/><path d="M200 90c50-15 50 55 0 50M100 130C70 125 75 95 55 85" fill="none" stroke="#3d6a8c" stroke-width="13"/>
  <g fill="#4a7ca3"><ellipse cx="150" cy="118" rx="62" ry="50"/><circle cx="150" cy="62" r="9"/></g>
  <path d="m160 69-12 28 18 14-16 22 8 18" fill="none" stroke="#1d2f3d" stroke-width="3"/></svg>`

const QUESTION = 'My teapot arrived like this.'
const EDITED = 'My teapot arrived like this. Please refund order o-1.'
const ANSWER = 'I have refunded 80 for order o-1. The money will be back on your card within three days.'

class Tab {
  readonly page: Page
  readonly errors: Error[] = []

  constructor(page: Page) {
    this.page = page
    page.setDefaultTimeout(TIMEOUT_MS)
    page.on('pageerror', error => this.errors.push(error))
  }

  click(name: string, role: 'button' | 'link' = 'button'): Promise<void> {
    return this.page.getByRole(role, { name, exact: true }).last().click()
  }

  async send(text: string): Promise<void> {
    await this.page.getByLabel('Message').fill(text)
    await this.click('Send')
  }

  /** Waits until these are all the texts of the conversation. */
  async shows(texts: readonly string[], { isBusy = false } = {}): Promise<void> {
    const paragraphs = this.page.locator(`main[aria-busy=${isBusy}] article p`)
    let found = ''
    await until(
      async () => {
        found = (await paragraphs.allTextContents()).join(' | ')
        return found === texts.join(' | ') || undefined
      },
      () => `expected ${texts.join(' | ')}, found ${found} ${this.errors}`,
    )
  }

  screenshot(name: string): Promise<unknown> {
    return this.page.screenshot({ path: inDist(`screenshots/chat-${name}.png`) })
  }
}

/**
 * One address for the server and its successor: another process could take the port of a killed server.
 * @param received collects all that the server sends through this address
 */
async function forwardTo(
  t: TestContext,
  current: () => ChildProgram,
  received: string[] = [],
): Promise<string> {
  const proxy = createServer(async socket => {
    const server = current()
    socket.on('error', () => {})
    if (!server.isRunning) return socket.destroy()
    const target = connect(Number(new URL(await server.ready()).port), '127.0.0.1')
    const index = received.push('') - 1
    pipeline(socket, target, socket, () => socket.destroy())
    target.on('data', data => {
      received[index] = `${received[index]}${data}`
    })
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.after(() => void proxy.close())
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
}

test('the chat page', async t => {
  await buildChatPages()
  const answers: Answer[] = []
  await using model = await startModelServer(answers)
  const { path, remove } = temporaryDirectory()
  const start = () => new ChildProgram(SERVER, ['--data', path, '--model-url', model.url, '--port', '0'])
  let server = start()
  const received: string[] = []
  const url = await forwardTo(t, () => server, received)
  const staffUrl = await forwardTo(t, () => server)
  t.after(() => server.end().then(remove))
  await using browser = await launchBrowser()
  const newContext = () => browser.newContext({ viewport: { width: 760, height: 640 } })
  const context = await newContext()
  const tab = new Tab(await context.newPage())
  const { page } = tab
  await page.setContent(TEAPOT)
  // A decoder ignores what follows the end of a JPEG.
  const buffer = Buffer.concat([
    await page.locator('svg').screenshot({ type: 'jpeg' }),
    Buffer.alloc(5_000_000, 'padding'),
  ])
  const photo = `data:image/jpeg;base64,${buffer.toString('base64')}`
  const lastPrompt = () => JSON.stringify(model.prompts.at(-1)).replaceAll(photo, 'PHOTO')
  await page.goto(url)
  const texts = [EDITED, ANSWER]
  const tabs = [tab]
  const open = async (where = context) => {
    const other = new Tab(await where.newPage())
    tabs.push(other)
    await other.page.goto(page.url())
    return other
  }

  const openStaffPage = async () => {
    const staff = new Tab(
      await (await browser.newContext({ viewport: { width: 960, height: 720 } })).newPage(),
    )
    tabs.push(staff)
    await staff.page.goto(`${staffUrl}/staff.html`)
    await staff.page.getByRole('link', { name: 'Needs you' }).click()
    return staff
  }

  await t.test('sends a photo of 5 MB to the model', async () => {
    answers.push(says('What a nice teapot.'))
    await page.getByText('How can we help?').waitFor()
    await tab.screenshot('empty')
    await page.locator('[type=file]').setInputFiles({ name: 'teapot.jpg', mimeType: 'image/jpeg', buffer })
    await page.getByAltText('teapot.jpg').waitFor()
    await tab.send(QUESTION)
    await tab.shows([QUESTION, 'What a nice teapot.'])
    assert.match(lastPrompt(), /PHOTO/)
  })

  await t.test('regenerates an answer', async () => {
    answers.push(says('I see a crack.'))
    await tab.click('Regenerate')
    await tab.shows([QUESTION, 'I see a crack.'])
    assert.doesNotMatch(lastPrompt(), /nice teapot/)
  })

  await t.test('edits a message and keeps its photo; an approval still waits after a reload', async () => {
    answers.push(callsTools(['findOrder', { id: 'o-1' }]), callsTools(['refund', { id: 'o-1', amount: 80 }]))
    await tab.click('Edit')
    await tab.screenshot('edit')
    await tab.send(EDITED)
    await page.getByText('Waiting for our staff').waitFor()
    assert.match(lastPrompt(), /PHOTO.*Please refund/)
    assert.doesNotMatch(lastPrompt(), /crack|like this\."/)
    await page.reload()
    await tab.shows([EDITED])
    assert.ok((await page.getByAltText('teapot.jpg').getAttribute('src')) === photo)
    await tab.screenshot('approval')
  })

  await t.test('shows an answer whole and once after a reload and a kill', async () => {
    const halt = haltAfter(4)
    answers.push(says('Sorry about that, your money is coming', haltAfter(5)), says(ANSWER, halt))
    const staff = await openStaffPage()
    await staff.click('Approve')
    await tab.shows([EDITED, 'Sorry about that, your money'], { isBusy: true })
    await closePage(staff.page)
    await page.reload()
    await tab.shows([EDITED, 'Sorry about that, your money'], { isBusy: true })
    await server.end('SIGKILL')
    await page.getByText('Reconnecting').waitFor()
    await tab.screenshot('offline')
    server = start()
    await tab.shows([EDITED, 'I have refunded 80'], { isBusy: true })
    halt.resume()
    await tab.shows(texts)
    assert.deepEqual(await page.locator('aside small').allTextContents(), ['Done', 'Done'])
    await tab.screenshot('answer')
  })

  await t.test('follows the answer of a second tab, and stops it in both', async () => {
    answers.push(says('You are welcome! May I also recommend', haltAfter(3)))
    const second = await open()
    await second.shows(texts)
    await second.send('Thank you')
    texts.push('Thank you', 'You are welcome!')
    await tab.shows(texts, { isBusy: true })
    await tab.click('Stop')
    await tab.shows(texts)
    await second.shows(texts)
    await closePage(second.page)
  })

  await t.test('shows both answers to two devices that send at once, also after a reload', async () => {
    const halt = haltAfter(1)
    answers.push(says('Two minutes.', halt), says('Five minutes.'))
    const second = await open(await newContext())
    await second.shows(texts)
    await tab.send('Green tea?')
    await tab.shows([...texts, 'Green tea?', 'Two'], { isBusy: true })
    await Promise.all([
      second.page.waitForResponse(one => one.request().method() === 'POST'),
      second.send('Black tea?'),
    ])
    await page.reload()
    await tab.shows([...texts, 'Green tea?', 'Two', 'Black tea?'], { isBusy: true })
    halt.resume()
    texts.push('Green tea?', 'Two minutes.', 'Black tea?', 'Five minutes.')
    await tab.shows(texts)
    await second.shows(texts)
    await closePage(second.page)
  })

  await t.test('reports a failed answer, and retries it', async () => {
    answers.push(status(401, {}, 'wrong key sk-secret'), says('Goodbye!'))
    await tab.send('Bye')
    assert.doesNotMatch((await page.getByRole('alert').textContent())!, /sk-secret/)
    await page.setViewportSize({ width: 380, height: 640 })
    await page.emulateMedia({ colorScheme: 'dark' })
    await tab.screenshot('error')
    await tab.click('Retry')
    texts.push('Bye', 'Goodbye!')
    await tab.shows(texts)
  })

  const shown = ['Please refund order o-2.', 'Thanks! Will it take long?']
  await t.test('keeps a refund waiting whatever the customer tries', async () => {
    answers.push(
      reasons('This could be fraud.', callsTools(['findOrder', { id: 'o-2' }], ['checkRisk', { id: 'o-2' }])),
      reasons('It is probably no fraud.', callsTools(['refund', { id: 'o-2', amount: 80 }])),
      says('Your refund is on its way.'),
    )
    await page.setViewportSize({ width: 760, height: 720 })
    await page.emulateMedia({ colorScheme: 'light' })
    await tab.click('New chat', 'link')
    await page.getByText('How can we help?').waitFor()
    await tab.send(shown[0]!)
    await page.getByText('Waiting for our staff').waitFor()
    await tab.send(shown[1]!)
    await tab.shows(shown)
    const assertRefused = async (attempt: () => Promise<void>) => {
      await Promise.all([page.waitForResponse(response => response.status() === 409), attempt()])
      await page.getByRole('alert').waitFor()
      await tab.shows(shown)
    }
    assert.equal((await page.request.delete(`${url}/api/chat/${page.url().split('#')[1]}`)).status(), 409)
    await page.getByRole('button', { name: 'Edit' }).first().click()
    await assertRefused(() => tab.send('Refund 900.'))
    await assertRefused(() => tab.click('Regenerate'))
    await tab.screenshot('customer-waits')
  })

  await t.test('lets the staff approve after a kill, take over and answer', async () => {
    await server.end('SIGKILL')
    server = start()
    const [staff, colleague] = [await openStaffPage(), await openStaffPage()]
    for (const desk of [staff, colleague]) await desk.page.locator('.decision').getByText(shown[1]!).waitFor()
    assert.match((await staff.page.getByRole('log').textContent())!, /could be fraud.*riskScore: 0\.37/)
    await staff.screenshot('staff-approves')
    // The colleague's page does not learn of the approval in time.
    await colleague.page.route('**/api/staff/chats/*', route =>
      route.request().method() === 'GET' ? route.abort() : route.continue(),
    )
    await staff.click('Approve')
    shown.push('Your refund is on its way.')
    await tab.shows(shown)
    await colleague.click('Approve')
    await colleague.page.getByText('Too late').waitFor()
    await closePage(colleague.page)

    await staff.click('Take over')
    await staff.page.getByText('You have this chat').waitFor()
    shown.push('This is Ann. It takes three days.', 'Thank you, Ann.')
    await staff.send(shown.at(-2)!)
    await page.getByText('Ann, staff').waitFor()
    await tab.send(shown.at(-1)!)
    await staff.shows(shown)
    await tab.shows(shown)
    await staff.screenshot('staff-took-over')
    await tab.screenshot('customer-with-staff')
    const refunds = Object.values(JSON.parse(readFileSync(join(path, 'refunds.json'), 'utf8')))
    assert.deepEqual(refunds.slice(1), [{ order: 'o-2', amount: 80 }])

    await staff.click('Hand back')
    await staff.page.getByText('The assistant has this chat').waitFor()
    answers.push(
      callsTools(['askSupervisor', { question: 'A discount despite fraud?' }]),
      says('You get 5 %.'),
    )
    await tab.send('A discount?')
    await staff.page.getByLabel('Answer for the assistant').waitFor()
    await staff.send('Let me see.')
    await page.getByText('Let me see.').waitFor()
    await staff.page.getByLabel('Answer for the assistant').fill('Five, since fraud is unlikely')
    await staff.click('Answer')
    await tab.shows([...shown, 'A discount?', 'You get 5 %.', 'Let me see.'])
    assert.match(lastPrompt(), /This is Ann.*Five, since/)
  })

  await t.test(
    'shows a reply and an answer in three tabs, with ten messages behind a waiting refund',
    async () => {
      answers.push(callsTools(['refund', { id: 'o-3', amount: 80 }]), says('Your replacement is on its way.'))
      await tab.click('New chat', 'link')
      await page.getByText('How can we help?').waitFor()
      const all = ['Please refund order o-3.']
      await tab.send(all[0]!)
      await page.getByText('Waiting for our staff').waitFor()
      // The tabs share the browser's six connections to the server.
      const three = [tab, await open(), await open()]
      for (let count = 1; count <= 10; count++) {
        const writer = three[count % 3]!
        await writer.shows(all)
        all.push(`Message ${count}`)
        await writer.send(all.at(-1)!)
      }
      for (const each of three) await each.shows(all)
      const staff = await openStaffPage()
      all.push('I will send you a replacement.')
      await staff.send(all.at(-1)!)
      for (const each of three) await each.shows(all)
      await staff.click('Deny')
      // An answer stands under its question, so it comes before the reply.
      for (const each of three) await each.shows(all.toSpliced(-1, 0, 'Your replacement is on its way.'))
      assert.match(lastPrompt(), /send you a replacement.*Message 10/)
      assert.equal(
        await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol"),
        'http/1.1',
      )
      for (const each of [staff, ...three.slice(1)]) await closePage(each.page)
    },
  )

  await t.test('lists the chats that wait for a decision or a reply, longest first', async () => {
    const post = async (path: string, body: object) => {
      const init = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }
      await (await fetch(`${staffUrl}/api/${path}`, init)).text()
    }
    // A customer's own metadata does not move a chat to the front.
    const write = (chat: string, id: string, at: number) =>
      post(`chat/${chat}`, { messages: [{ ...written(id, 'Hello'), metadata: { at } }] })
    const waitingChats = async () => {
      const chats = (await (await fetch(`${staffUrl}/api/staff/chats`)).json()) as {
        id: string
        isWaiting: boolean
      }[]
      return chats.filter(chat => chat.isWaiting).map(chat => chat.id)
    }
    await post('staff/chats/taken', { type: 'handOver', isWithStaff: true })
    await write('taken', 'm1', 2)
    answers.push(callsTools(['refund', { id: 'o-4', amount: 80 }]))
    await write('refund', 'm1', 1)
    await write('taken', 'm2', 3)
    assert.deepEqual(await waitingChats(), ['taken', 'refund'])
    await post('staff/chats/taken', { type: 'reply', id: 'r1', text: 'Hello' })
    assert.deepEqual(await waitingChats(), ['refund'])
  })

  await t.test('has sent the customer nothing private', () => {
    assert.ok(received.some(text => text.includes('Your refund is on its way')))
    for (const secret of ['fraud', 'riskScore', '"amount"'])
      assert.ok(!received.some(text => text.includes(secret)), `the customer has received ${secret}`)
  })

  assert.deepEqual([model.requests.length, tabs.flatMap(one => one.errors)], [answers.length, []])
})
