/**
 * The chat example in a browser, with a reload and a SIGKILL during an answer. Run by `npm run test:browser`, since it needs
 * `chromium` on the PATH or a browser's path in CHROMIUM. Leaves a screenshot in `dist/chat.png`.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { chromium } from 'playwright-core'
import { callsTools, says, startModelServer } from '../../examples/agents/model-server.js'
import { haltAfter } from '../support/agent-world.js'
import { ChildProgram } from '../support/child-program.js'
import { temporaryDirectory } from '../support/journal-files.js'
import { TIMEOUT_MS } from '../support/timeouts.js'

const QUESTION = 'My tea never came. Please refund order o-1.'
const ANSWER = 'I have refunded 80 for order o-1. The money will be back on your card within three days.'

const executablePath =
  process.env.CHROMIUM ??
  process.env.PATH?.split(delimiter)
    .map(folder => join(folder, 'chromium'))
    .find(existsSync)

test('after a reload and a kill the page shows the complete answer once', async t => {
  assert.ok(executablePath, 'install Chromium, or set CHROMIUM to the path of a browser')
  const { path, remove } = temporaryDirectory()
  const halt = haltAfter(4)
  await using model = await startModelServer([
    callsTools(['refund', { id: 'o-1', amount: 80 }]),
    says('Sorry about that, your money is coming', haltAfter(5)),
    says(ANSWER, halt),
    says('You are welcome! May I also recommend', haltAfter(3)),
  ])
  const start = (port: string) =>
    new ChildProgram(new URL('../../examples/agents/chat/server.js', import.meta.url), [
      '--data',
      path,
      '--model-url',
      model.url,
      '--port',
      port,
    ])
  let server = start('0')
  t.after(() => server.end().then(remove))
  const url = new URL(await server.ready())
  await using browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] })
  const page = await browser.newPage({ viewport: { width: 720, height: 420 } })
  page.setDefaultTimeout(TIMEOUT_MS)
  const errors: Error[] = []
  page.on('pageerror', error => errors.push(error))
  const shows = (text: string) => page.getByText(text, { exact: true }).waitFor()
  const click = (name: string) => page.getByRole('button', { name }).click()
  const finalTexts = async () => {
    await page.locator('[data-status=ready]').waitFor()
    return page.locator('article p').allTextContents()
  }

  await page.goto(url.href)
  await page.getByLabel('Message').fill(QUESTION)
  await click('Send')
  await click('Approve')
  await shows('Sorry about that, your money')
  await page.reload()
  await shows('Sorry about that, your money')
  await server.end('SIGKILL')
  await page.getByRole('alert').waitFor()
  server = start(url.port)
  await shows('I have refunded 80')
  halt.resume()
  assert.deepEqual(await finalTexts(), [QUESTION, ANSWER])
  assert.equal(await page.locator('aside').count(), 1)

  await page.getByLabel('Message').fill('Thank you')
  await click('Send')
  await shows('You are welcome!')
  await click('Stop')
  const all = [QUESTION, ANSWER, 'Thank you', 'You are welcome!']
  assert.deepEqual(await finalTexts(), all)
  await page.screenshot({ path: 'dist/chat.png' })
  await page.reload({ waitUntil: 'networkidle' })
  assert.deepEqual(await finalTexts(), all)
  assert.deepEqual([model.requests.length, errors], [4, []])
})
