/** examples/shop as a user runs it. The shop declares its own services, so its types are checked apart from the others. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import { ChildProgram } from '#test/support/child-program.ts'
import { closePage, launchBrowser } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { restartPort } from '#test/support/restart-port.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const ROOT = new URL('../../', import.meta.url)
const { NODE_TEST_CONTEXT: _, ...env } = process.env
const run = (program: string, ...args: string[]) =>
  promisify(execFile)(program, args, { cwd: fileURLToPath(ROOT), env })
const buyTea = (page: Page) =>
  page.getByRole('article', { name: 'Breakfast tea' }).getByRole('button', { name: 'Buy' }).click()

test('the shop type-checks and passes its own tests', async () => {
  await run('node_modules/.bin/tsc', '-p', 'examples/shop')
  const { stdout } = await run(process.execPath, '--test', 'examples/shop/shop.test.ts')
  assert.match(stdout, /[#ℹ] pass 9\n[#ℹ] fail 0/)
})

test('the shop delivers an order, goes on after a kill, and stops in order', async t => {
  const { path, remove } = temporaryDirectory()
  for (const [key, signal, end] of [
    ['o-1', 'SIGKILL', 'SIGKILL'],
    ['o-2', 'SIGTERM', 0],
  ] as const) {
    const shop = new ChildProgram(new URL('examples/shop/main.ts', ROOT), [], {
      env: { SHOP_PATH: path, PORT: '0' },
    })
    t.after(() => shop.end())
    const lines: string[] = []
    shop.output.on('line', line => lines.push(line))
    await until(() => lines.find(line => line.startsWith('The shop is open')))
    assert.match(
      lines.join('\n'),
      new RegExp(`"duplicate":true.*GET /orders/${key} .*"state":"delivered"`, 's'),
    )
    await shop.end(signal)
    assert.equal(await shop.ended(), end)
  }
  remove()
})

test("in Chromium the page follows an order through a kill and a lost network, and gets nothing of another's", async t => {
  const { path, remove } = temporaryDirectory()
  const shops: ChildProgram[] = []
  const openShop = (PORT: string) => {
    const shop = new ChildProgram(new URL('examples/shop/main.ts', ROOT), [], {
      env: { SHOP_PATH: path, PORT },
    })
    shops.push(shop)
    const lines: string[] = []
    shop.output.on('line', line => lines.push(line))
    return until(() => /is open at (\S+)/.exec(lines.join('\n'))?.[1])
  }
  t.after(() => Promise.all(shops.map(shop => shop.end('SIGTERM'))).then(remove))
  await using browser = await launchBrowser()
  const url = await openShop(String(await restartPort()))
  const [ann, bob] = [await browser.newPage(), await browser.newPage()]
  const faults: Error[] = []
  for (const page of [ann, bob])
    page.on('pageerror', error => faults.push(error)).setDefaultTimeout(TIMEOUT_MS)
  const shows = (state: string) => ann.getByText(`Your order is ${state}`, { exact: true }).waitFor()
  const click = (name: string) => ann.getByRole('button', { name }).click()

  await ann.goto(url)
  await buyTea(ann)
  await shows('unpaid')
  const orderKey = String(new URL(ann.url()).searchParams.get('order'))
  await shops[0]!.end('SIGKILL')
  await shows('unpaid (offline)')
  await openShop(new URL(url).port)
  await click('Pay')
  await shows('shipping')

  await ann.context().setOffline(true)
  await shows('shipping (offline)')
  const scan = { method: 'POST', body: JSON.stringify({ id: 'scan', orderKey }) }
  await until(async () => (await fetch(`${url}/webhooks/delivery`, scan)).ok || undefined)
  await ann.context().setOffline(false)
  await shows('delivered')

  await bob.goto(ann.url())
  await bob.getByText('We cannot show this order').waitFor()
  const routes: string[] = Object(await (await fetch(`${url}/perdure/actors/none`)).json()).error.details
    .known
  const served = (page: typeof ann) =>
    page.evaluate(
      async ({ routes, key }) => {
        const found: Record<string, string> = {}
        const body = JSON.stringify({ watches: [{ type: 'order', key }] })
        for (const route of routes) {
          const [method, path] = route.split(' ') as [string, string]
          const target = path.replace(':key', key).replace(':selector', 'status').replace(/:\w+/g, 'order')
          const response = await fetch(`/perdure${target}`, {
            method,
            ...(method !== 'GET' && { body, headers: { 'content-type': 'application/json' } }),
          })
          const text = await response.text()
          if (!/"code":"Forbidden"|"healthy"|"ready"/.test(text) || text.includes('High Street'))
            found[route] = text
        }
        return found
      },
      { routes, key: orderKey },
    )
  assert.deepEqual(await served(bob), {})
  assert.equal(await bob.evaluate(async key => (await fetch(`/orders/${key}`)).status, orderKey), 404)
  const own = await served(ann)
  assert.deepEqual(
    Object.keys(own),
    ['GET', 'POST'].map(method => `${method} /actors/:type/:key/select/:selector`),
  )
  for (const text of Object.values(own))
    assert.deepEqual(Object.keys(JSON.parse(text).value), ['state', 'dueCents', 'tracking'])

  await buyTea(ann)
  await shows('unpaid')
  await ann.context().setOffline(true)
  await click('Cancel')
  await ann.context().setOffline(false)
  await shows('cancelled')
  assert.deepEqual(faults, [])
})

test('a visitor takes the gateway down and kills the server, and the order is charged once', async t => {
  const { path, remove } = temporaryDirectory()
  const shop = new ChildProgram(new URL('examples/shop/main.ts', ROOT), [], {
    env: { SHOP_PATH: path, PORT: String(await restartPort()) },
  })
  t.after(() => shop.end('SIGTERM').then(remove))
  const lines: string[] = []
  shop.output.on('line', line => lines.push(line))
  const printed = (pattern: RegExp) => until(() => pattern.exec(lines.join('\n'))?.[1])
  await using browser = await launchBrowser()
  const url = await printed(/is open at (\S+)/)
  const page = await browser.newPage()
  page.context().setDefaultTimeout(TIMEOUT_MS)
  const shows = (text: string | RegExp) => page.getByText(text).waitFor()
  const click = (name: string) => page.getByRole('button', { name }).click()

  const foreign = await fetch(`${url}/controls/kill`, { method: 'POST', headers: { origin: 'null' } })
  assert.equal(foreign.status, 403)

  await page.goto(url)
  await shows('1 charged, 0 charged twice')
  await click('Take down')
  await shows('Down, 0 refused')
  await buyTea(page)
  await click('Pay')
  await shows(/Down, [1-9]\d* refused/)
  const [tab] = await Promise.all([
    page.context().waitForEvent('page'),
    page.getByRole('link', { name: 'View in console' }).click(),
  ])
  await tab.getByText('the payment gateway responded with 503').first().waitFor()
  await closePage(tab)

  await click('kill -9')
  const killed = await printed(/process (\d+)\) was killed by SIGKILL/)
  await shows(new RegExp(`Up, process (?!${killed}$)`))
  await shows(/Your order is being charged\s*$/)
  await click('Bring back')
  await shows('Your order is shipping')
  await shows('2 charged, 0 charged twice')
})
