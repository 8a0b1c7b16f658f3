/** How the page is served: under any path, in few bytes, and with Stately's inspector beside it. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { getRequestListener } from '@hono/node-server'
import { createRuntime } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { closePage, Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { restartPort } from '#test/support/restart-port.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const FIRST_VIEW_BYTES_MAX = 150_000

/** Stands for Stately's page: it announces itself as theirs does, and shows the states that it is sent. */
const STATELY = `<body><script>
  addEventListener('message', ({ data }) => data.snapshot && document.body.append(data.sessionId + ' ' + data.snapshot.value + ';'))
  parent.postMessage({ type: '@statelyai.connected' }, '*')
</script>`

export async function servingTasks(t: TestContext, fixture: Fixture): Promise<void> {
  if (fixture.isCluster) return
  const { runtime, browser } = fixture

  await t.test('the first view is under 150 KB, behind a router that removes the mount path', async t => {
    let bytes = 0
    const origin = await serve(t, (request, response) => {
      const { socket } = request
      const before = socket.bytesWritten
      response.on('finish', () => {
        bytes += socket.bytesWritten - before
      })
      if (!request.url!.startsWith('/ops')) return void response.writeHead(404).end()
      request.url = request.url!.replace(/^\/ops\/?/, '/')
      runtime.console(request, response)
    })
    const context = await browser.newContext()
    t.after(() => context.close())
    const tab = await Tab.open(t, context, `${origin}/ops`)
    await tab.shows('GatewayError')
    t.diagnostic(`${bytes} bytes`)
    assert.ok(bytes > 10_000 && bytes < FIRST_VIEW_BYTES_MAX, `${bytes} bytes`)
  })

  await t.test(
    'the fetch handler serves the page, its files and the API under a path with the name of a route',
    async t => {
      const origin = await serve(
        t,
        getRequestListener(request => runtime.console.fetch(request), { overrideGlobalObjects: false }),
      )
      const base = `${origin}/api/actors/`
      const page = await fetch(base, { headers: { 'accept-encoding': 'identity' } })
      assert.equal(page.headers.get('content-encoding'), null)
      assert.match(
        page.headers.get('content-security-policy')!,
        /^default-src 'none'; script-src 'self'; style-src 'self';/,
      )
      const loader = await fetch(
        new URL(/script type="module" src="(.+?)"/.exec(await page.text())![1]!, base),
      )
      assert.match(loader.headers.get('cache-control')!, /immutable/)
      assert.match(await loader.text(), /modulepreload/)
      assert.match(
        await (await fetch(`${base}-/files/licenses.txt`)).text(),
        /elkjs .*EPL-2\.0[\s\S]*preact /,
      )
      assert.equal((await fetch(`${base}-/files/other.js`)).status, 404)
      assert.equal((await fetch(base, { method: 'POST' })).status, 405)
      assert.equal((await fetch(`${base}-/api/actors/order/o-1`)).status, 200)
    },
  )

  await t.test(
    "Stately's inspector shows one actor beyond its slots, and continues after a restart",
    async t => {
      const { path, remove } = temporaryDirectory()
      const start = (port: number) =>
        createRuntime({
          authorize: () => true,
          actors: [fixture.order],
          path,
          limits: { inspectActorsMax: 1 },
          inspect: { actors: [{ type: 'order' }], port },
        })
      let inspected = await start(await restartPort())
      t.after(() => inspected.stop().then(remove))
      for (const key of ['a', 'b'])
        await inspected.actor(fixture.order, key).start({ customer: 'ann', total: 900 })
      await using context = await browser.newContext()
      context.setDefaultTimeout(TIMEOUT_MS)
      await context.route('https://stately.ai/**', route =>
        route.fulfill({ contentType: 'text/html', body: STATELY }),
      )
      const tab = await context.newPage()
      await tab.goto(`${await serve(t, inspected.console)}/#/actors/order/b`)
      const [page] = await Promise.all([
        context.waitForEvent('page'),
        tab.getByRole('link', { name: 'Stately' }).click(),
      ])
      await closePage(tab)
      const frame = page.frameLocator('iframe')
      await frame.getByText('order/b review').waitFor()
      assert.equal(await frame.getByText('order/a').count(), 0)

      const port = Number(new URL(inspected.inspectUrl!).port)
      await inspected.stop()
      await page.getByText('The runtime cannot be reached').waitFor()
      inspected = await start(port)
      await inspected.actor(fixture.order, 'b').send({ type: 'REJECT' })
      await frame.getByText('order/b canceled').waitFor()
    },
  )

  await t.test(
    "the page says what it waits for until Stately's inspector has loaded from its address",
    async t => {
      let inspectorPage = 'This site is down'
      const origin = await serve(t, (_request, response) => {
        response.writeHead(200, { 'content-type': 'text/html' }).end(inspectorPage)
      })
      const { path, remove } = temporaryDirectory()
      const inspected = await createRuntime({
        authorize: () => true,
        actors: [fixture.order],
        path,
        inspect: { actors: [{ type: 'order' }], port: 0, statelyUrl: `${origin}/inspect` },
      })
      t.after(() => inspected.stop().then(remove))
      await inspected.actor(fixture.order, 'a').start({ customer: 'ann', total: 900 })
      await using context = await browser.newContext()
      context.setDefaultTimeout(TIMEOUT_MS)
      const page = await context.newPage()
      const frame = page.frameLocator('iframe')
      const notice = page.getByText(`Waiting for Stately's inspector to load from ${new URL(origin).host}`)

      const response = await page.goto(`${inspected.inspectUrl}stately`)
      assert.ok(response!.headers()['content-security-policy']!.includes(`frame-src ${origin};`))
      await frame.getByText('This site is down').waitFor()
      assert.ok(await notice.isVisible())
      assert.match((await notice.textContent())!, /perdure console/)

      inspectorPage = STATELY
      await page.reload()
      await frame.getByText('order/a review').waitFor()
      assert.ok(await notice.isHidden())
    },
  )
}
