/** Runs the shop, and places one order to show its API. */
import { mkdirSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { serve } from '@hono/node-server'
import { createRuntime } from 'perdure'
import { shopApp } from './app.ts'
import { actors, order } from './order.ts'
import { type Carrier, Stock } from './services.ts'
import { shipment } from './shipment.ts'

const { SHOP_PATH = './data/shop', PORT = '3000' } = process.env

mkdirSync(SHOP_PATH, { recursive: true })
const stock = new Stock(join(SHOP_PATH, 'stock.db'))
const carrier: Carrier = { book: async (_, key) => `TRACK-${key.slice(-8)}` }
const runtime = await createRuntime({ actors, path: join(SHOP_PATH, 'actors'), services: { stock, carrier } })

const server = serve(
  { fetch: shopApp(runtime).fetch, hostname: '127.0.0.1', port: Number(PORT) },
  showOneOrder,
)

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, async () => {
    server.close()
    await runtime.stop({ graceMs: '5s' })
    stock.close()
  })

async function showOneOrder({ port }: AddressInfo): Promise<void> {
  const url = `http://127.0.0.1:${port}`
  const request = async (method: string, path: string, body?: object) => {
    const response = await fetch(url + path, { method, body: JSON.stringify(body) })
    console.log(
      `${method} ${path} ${JSON.stringify(body) ?? ''}\n  ${response.status} ${await response.text()}`,
    )
  }
  const orderKey = `o-${(await runtime.count(order)) + 1}`
  await request('PUT', `/orders/${orderKey}`, { sku: 'tea', quantity: '2', address: '1 High Street' })
  const payment = { id: 'payment-1', orderKey, cents: 1800 }
  await request('POST', '/webhooks/payment', payment)
  await request('POST', '/webhooks/payment', payment)
  await runtime.actor(shipment, orderKey).waitFor(() => true)
  await request('POST', '/webhooks/delivery', { id: 'scan-1', orderKey })
  await runtime.actor(order, orderKey).waitFor('delivered')
  await request('GET', `/orders/${orderKey}`)
  console.log(`The shop is open at ${url} until you press Ctrl+C.`)
}
