/** Runs the shop, and places one order to show its API. */
import { mkdirSync, readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { serve } from '@hono/node-server'
import { build } from 'esbuild'
import { createRuntime } from 'perdure'
import { shopApp } from './app.ts'
import { authorize } from './customers.ts'
import { actors, order } from './order.ts'
import { type Carrier, Stock } from './services.ts'
import { shipment } from './shipment.ts'

const { SHOP_PATH = './data/shop', PORT = '3000' } = process.env

mkdirSync(SHOP_PATH, { recursive: true })
const stock = new Stock(join(SHOP_PATH, 'stock.db'))
const carrier: Carrier = { book: async (_, key) => `TRACK-${key.slice(-8)}` }
const runtime = await createRuntime({
  actors,
  path: join(SHOP_PATH, 'actors'),
  services: { stock, carrier },
  authorize,
})

// A real shop builds its page before it is deployed.
const { outputFiles } = await build({
  entryPoints: [join(import.meta.dirname, 'page.tsx')],
  bundle: true,
  write: false,
})
const html = readFileSync(join(import.meta.dirname, 'index.html'), 'utf8')
const app = shopApp(runtime)
  .get('/', c => c.html(html))
  .get('/page.js', c => c.body(outputFiles[0].text, 200, { 'content-type': 'text/javascript' }))

const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(PORT) }, showOneOrder)

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, async () => {
    server.close()
    await runtime.stop({ graceMs: '5s' })
    stock.close()
  })

async function showOneOrder({ port }: AddressInfo): Promise<void> {
  const url = `http://127.0.0.1:${port}`
  const cookie = (await fetch(url)).headers.getSetCookie()[0].split(';')[0]
  const request = async (method: string, path: string, body?: object) => {
    const response = await fetch(url + path, { method, headers: { cookie }, body: JSON.stringify(body) })
    const text = await response.text()
    console.log(`${method} ${path} ${JSON.stringify(body) ?? ''}\n  ${response.status} ${text}`)
    return JSON.parse(text)
  }
  const id = `o-${(await runtime.count(order)) + 1}`
  const { key: orderKey } = await request('PUT', `/orders/${id}`, {
    sku: 'tea',
    quantity: '2',
    address: '1 High Street',
  })
  const payment = { id: 'payment-1', orderKey, cents: 1800 }
  await request('POST', '/webhooks/payment', payment)
  await request('POST', '/webhooks/payment', payment)
  await runtime.actor(shipment, orderKey).waitFor(() => true)
  await request('POST', '/webhooks/delivery', { id: 'scan-1', orderKey })
  await runtime.actor(order, orderKey).waitFor('delivered')
  await request('GET', `/orders/${id}`)
  console.log(`The shop is open at ${url} until you press Ctrl+C.`)
}
