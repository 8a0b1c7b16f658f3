/** `perdure/react` and `perdure/client` from the bundled package, as a bundler gives them to a browser. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { createElement } from 'react'
import { renderToString } from 'react-dom/server'
import { useActor } from '#runtime/addons/web/react.ts'
import { launchBrowser } from '#test/support/console/tab.ts'
import { pageScript } from '#test/support/page-script.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import { account, webFixture } from '#test/support/web-fixture.ts'

test('the client and the hook need nothing of Node.js, and have less than 17 KB gzipped', async t => {
  const source = "export { createClient, PerdureError } from 'perdure/client'; export * from 'perdure/react'"
  const { length } = gzipSync(await pageScript(source, { minify: true, external: ['react'] }))
  t.diagnostic(`${length} bytes`)
  assert.ok(length < 17_000, `${length} bytes`)
})

const PAGE = `
import { createClient } from 'perdure/client'
import { useActor, usePage } from 'perdure/react'
import { StrictMode } from 'react'
import { hydrateRoot } from 'react-dom/client'
const client = createClient({ url: '/', pauseWhenHidden: true })
function Total({ id }) {
  const { data, isLive, send } = useActor(id && client.actor('account', id), { select: 'times', argument: 2n, initialData: -1n })
  window.rendered.add(id + ' ' + data)
  return <p onClick={() => send({ type: 'ADD', n: 100 })}>{id + ' ' + data + ' ' + isLive}</p>
}
const page = ids => <StrictMode>{ids.map((id, index) => <Total key={index} id={id} />)}</StrictMode>
window.rendered = new Set()
const root = hydrateRoot(document.querySelector('main'), page(window.ids))
window.show = ids => root.render(page(ids))
function Accounts({ prefix }) {
  const { rows, next, previous, reload } = usePage(client, 'account', { prefix, limit: 4, select: 'times', argument: 2n })
  window.rendered.add(prefix + ':' + rows?.map(row => row.key))
  window.turns = { next, previous, reload, reconnect: client.reconnect }
  return <p>{rows?.map(row => row.key + '=' + row.selected).join(' ')}{rows && !next && ' end'}</p>
}
window.showAccounts = prefix => root.render(<StrictMode><Accounts prefix={prefix} /></StrictMode>)
// A headless browser hides no tab by itself.
window.hide = value =>
  Object.defineProperty(document, 'hidden', { value, configurable: true }).dispatchEvent(new Event('visibilitychange'))
window.sendFile = async () => {
  const handle = client.actor('account', 'files')
  await handle.start([new File(['hello'], 'a.txt')])
  const { file, since } = await handle.select('view')
  return [file instanceof File, file.name, await file.text(), await new Response(file.stream()).text(), since.getTime()]
}
`

test('fifty hooks are rendered on the server, hydrate under StrictMode, and share one connection', async t => {
  const { runtime, url, client, streams } = await webFixture(t)
  const ids = Array.from({ length: 50 }, (_, n) => `a${n}`)
  await Promise.all(ids.map((id, n) => runtime.actor(account, id).send({ type: 'ADD', n })))
  function Total({ id }: { id: string }) {
    const { data, isLive } = useActor(client.actor('account', id), {
      select: 'times',
      argument: 2n,
      initialData: -1n,
    })
    return createElement('p', null, `${id} ${data satisfies bigint | undefined} ${isLive}`)
  }
  const html = renderToString(ids.map(id => createElement(Total, { id, key: id })))
  assert.ok(html.startsWith('<p>a0 -1 false</p>'), html)

  await using browser = await launchBrowser()
  const page = await browser.newPage()
  const faults: Error[] = []
  page.on('pageerror', error => faults.push(error)).setDefaultTimeout(TIMEOUT_MS)
  await page.goto(`${url}/page`)
  await page.evaluate(
    `ids = ${JSON.stringify(ids)}; document.querySelector('main').innerHTML = ${JSON.stringify(html)}`,
  )
  await page.addScriptTag({ content: await pageScript(PAGE), type: 'module' })
  await page.getByText('true').nth(49).waitFor()
  assert.deepEqual(
    await page.locator('p').allTextContents(),
    ids.map((id, n) => `${id} ${2 * n} true`),
  )
  await page.getByText('a7 14').click()
  await page.getByText('a7 214 true').waitFor()
  assert.equal(streams.length, 1)

  await runtime.actor(account, 'b').send({ type: 'ADD', n: 500 })
  await page.evaluate("rendered.clear(); show(['b'])")
  await page.getByText('b 1000 true').waitFor()
  assert.deepEqual(
    await page.evaluate('[...rendered]'),
    ['b -1', 'b 1000'],
    "a hook never shows its former actor's value",
  )
  await t.test('a hidden tab gives up its connection, and catches up when it is shown', async () => {
    await page.evaluate('hide(true)')
    await until(() => streams.every(stream => stream.destroyed) || undefined)
    await runtime.actor(account, 'b').send({ type: 'ADD', n: 1 })
    await page.getByText('b 1000 false').waitFor()
    await page.evaluate('hide(false)')
    await page.getByText('b 1002 true').waitFor()
  })
  await t.test('a hook watches nothing until it has its key', async () => {
    await page.evaluate('show([undefined])')
    await page.getByText('undefined -1 false').waitFor()
    await until(() => streams.every(stream => stream.destroyed) || undefined)
    await page.evaluate("show(['a1'])")
    await page.getByText('a1 2 true').waitFor()
  })
  await t.test('a list turns its pages, reloads, and begins anew for another query or caller', async () => {
    const shows = async (script: string, text: string) => {
      await page.evaluate(script)
      await page.getByText(text, { exact: true }).waitFor()
    }
    await shows("showAccounts('a2')", 'a2=4 a20=40 a21=42 a22=44')
    await shows('turns.next()', 'a23=46 a24=48 a25=50 a26=52')
    await shows('turns.next()', 'a27=54 a28=56 a29=58 end')
    await shows('turns.previous()', 'a23=46 a24=48 a25=50 a26=52')
    await runtime.actor(account, 'a23').send({ type: 'ADD', n: 1 })
    await shows('turns.reload()', 'a23=48 a24=48 a25=50 a26=52')
    await shows('turns.reconnect()', 'a2=4 a20=40 a21=42 a22=44')
    await shows("turns.next(); rendered.clear(); showAccounts('b')", 'b=1002 end')
    const rendered = await page.evaluate<string[]>('[...rendered]')
    assert.deepEqual(
      rendered.filter(text => text.startsWith('b')),
      ['b:undefined', 'b:b'],
    )
  })
  await page.evaluate('show([])')
  await until(() => streams.every(stream => stream.destroyed) || undefined)

  assert.deepEqual(await page.evaluate('sendFile()'), [true, 'a.txt', 'hello', 'hello', 5])
  assert.deepEqual(faults, [])
})
