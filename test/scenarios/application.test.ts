/** A whole application as a user writes it, from a transaction in PostgreSQL to a page in Chromium. Only its imports and surroundings are added. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { ChildProgram } from '#test/support/child-program.ts'
import { launchBrowser } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { pageScript } from '#test/support/page-script.ts'
import { startPostgres } from '#test/support/postgres.ts'
import { root } from '#test/support/root.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const SOURCE = join(root, 'test/scenarios/application.txt')

const MAIN = `
import { serve } from '@hono/node-server'
process.chdir(import.meta.dirname)
globalThis.payments = { charge: async () => 'charge-1' }
globalThis.sessionOf = async () => ({ name: 'ann', orders: ['o-1'] })
const { handle, placeOrder, runtime } = await import('./server.ts')
const { order } = await import('./order.ts')
async function fetch(request) {
  const [, route, value] = new URL(request.url).pathname.split('/')
  if (route === 'perdure') return handle(request)
  if (route === 'place') await placeOrder(value, 1200)
  if (route === 'scan') await runtime.actor(order, 'o-1').send({ type: 'SCANNED', place: value })
  return new Response('<main></main>', { headers: { 'content-type': 'text/html' } })
}
serve({ fetch, hostname: '127.0.0.1', port: 0 }, ({ port }) => console.log(port))
`
const RENDER = `
import { createRoot } from 'react-dom/client'
createRoot(document.querySelector('main')).render(<><Order id="o-1" /><Order id="o-2" /></>)
`
const compilerOptions = {
  module: 'nodenext',
  strict: true,
  types: ['node'],
  jsx: 'react-jsx',
  skipLibCheck: true,
  allowImportingTsExtensions: true,
  noEmit: true,
}

test('an application type-checks, and its page follows an order from its transaction to the door', async t => {
  const { path, remove } = temporaryDirectory()
  const ends: (() => unknown)[] = [remove]
  t.after(async () => {
    for (const end of ends.reverse()) await end()
  })
  const [, order, server, view] = readFileSync(SOURCE, 'utf8').split(/^\/\/ ---- .*$/m)
  const files = {
    'order.ts': `${order}`,
    'server.ts': `import { order } from './order.ts'${server}export { runtime }`,
    'page.tsx': `import type { order } from './order.ts'${view}`,
    'main.js': MAIN,
    'package.json': '{ "type": "module" }',
    'tsconfig.json': JSON.stringify({ compilerOptions }),
  }
  mkdirSync(join(path, 'node_modules'), { recursive: true })
  for (const [name, text] of Object.entries(files)) writeFileSync(join(path, name), text)
  symlinkSync(root, join(path, 'node_modules/perdure'))
  for (const name of ['@hono', '@types', 'pg', 'react', 'zod'])
    symlinkSync(join(root, 'node_modules', name), join(path, 'node_modules', name))
  await promisify(execFile)(join(root, 'node_modules/.bin/tsc'), ['-p', path]).catch(error =>
    assert.fail(error.stdout),
  )

  const postgres = await startPostgres()
  ends.push(() => postgres.stop())
  await postgres.pool.query('CREATE TABLE orders (id text PRIMARY KEY, cents integer)')
  const program = new ChildProgram(pathToFileURL(join(path, 'main.js')), [], { env: postgres.env })
  ends.push(() => program.end())
  const url = `http://127.0.0.1:${await program.ready()}`
  const post = async (route: string) => assert.ok((await fetch(`${url}/${route}`, { method: 'POST' })).ok)

  await using browser = await launchBrowser()
  const page = await browser.newPage({ locale: 'en-US' })
  page.setDefaultTimeout(TIMEOUT_MS)
  await post('place/o-2')
  await page.goto(url)
  await page.addScriptTag({ content: await pageScript(files['page.tsx'] + RENDER), type: 'module' })
  await page.getByText('order/o-1: it does not exist').waitFor()
  await post('place/o-1')
  await page.getByText('open').getByRole('button').click()
  await page.getByText(/^paid \d+\/\d+\/\d{4}/).waitFor()
  await post('scan/depot')
  await post('scan/door')
  await page.getByText('delivered').waitFor()
  await page.getByText(/order\/o-2 .* which this caller lacks/).waitFor()
})
