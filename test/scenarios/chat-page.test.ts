/** The chat example in Chromium. The steps continue one conversation, and leave screenshots in `dist/screenshots`. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { Page } from 'playwright-core'
import { type Answer, callsTools, says, startModelServer, status } from '#examples/agents/model-server.js'
import { haltAfter } from '#test/support/agent-fixture.js'
import { ChildProgram } from '#test/support/child-program.js'
import { closePage, launchBrowser } from '#test/support/console/tab.js'
import { temporaryDirectory } from '#test/support/journal-files.js'
import { TIMEOUT_MS } from '#test/support/timeouts.js'
import { until } from '#test/support/until.js'

const inDist = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))
const SERVER = new URL('../../examples/agents/chat/server.js', import.meta.url)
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

  click(name: string): Promise<void> {
    return this.page.getByRole('button', { name, exact: true }).last().click()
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

/** One address for the server and its successor: another process could take the port of a killed server. */
async function forwardTo(t: TestContext, current: () => ChildProgram): Promise<string> {
  const proxy = createServer(async socket => {
    const server = current()
    socket.on('error', () => {})
    if (!server.isRunning) return socket.destroy()
    const target = connect(Number(new URL(await server.ready()).port), '127.0.0.1')
    pipeline(socket, target, socket, () => socket.destroy())
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.after(() => void proxy.close())
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
}

test('the chat page', async t => {
  await build({
    entryPoints: ['page.tsx', 'index.html'].map(name => inDist(`../examples/agents/chat/${name}`)),
    outdir: inDist('examples/agents/chat/public'),
    loader: { '.html': 'copy' },
    format: 'esm',
    bundle: true,
    minify: true,
  })
  const answers: Answer[] = []
  await using model = await startModelServer(answers)
  const { path, remove } = temporaryDirectory()
  const start = () => new ChildProgram(SERVER, ['--data', path, '--model-url', model.url, '--port', '0'])
  let server = start()
  const url = await forwardTo(t, () => server)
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
    await page.getByText('Needs approval').waitFor()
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
    await tab.click('Approve')
    await tab.shows([EDITED, 'Sorry about that, your money'], { isBusy: true })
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

  await t.test('gives two tabs that send at once their own answers, and a reload both', async () => {
    const halt = haltAfter(1)
    answers.push(says('Two minutes.', halt), says('Five minutes.'))
    // It hears nothing from the first tab, as on another device.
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
    await second.shows([...texts, 'Black tea?', 'Five minutes.'])
    texts.push('Green tea?', 'Two minutes.', 'Black tea?', 'Five minutes.')
    await tab.shows(texts)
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

  await t.test('shows a call as denied after a message in place of its approval', async () => {
    answers.push(callsTools(['refund', { id: 'o-2', amount: 90 }]), says('All right.'))
    await tab.send('Refund o-2')
    await page.getByText('Needs approval').waitFor()
    await tab.send('Never mind')
    await page.getByText('Denied').waitFor()
    await tab.shows([...texts, 'Refund o-2', 'Never mind', 'All right.'])
  })

  assert.deepEqual([model.requests.length, tabs.flatMap(one => one.errors)], [answers.length, []])
})
