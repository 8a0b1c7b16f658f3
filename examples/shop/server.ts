/** The shop's server: the runtime, the web API and the page in one process, which main.ts starts. */
import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { serve } from '@hono/node-server'
import { build } from 'esbuild'
import { createRuntime } from 'perdure'
import { shopApp } from './app.ts'
import { controlsApp } from './controls.ts'
import { authorize } from './customers.ts'
import { actors } from './order.ts'
import { type Carrier, gatewayAt, Stock } from './services.ts'

const [path, port, outsideUrl] = process.argv.slice(2)
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL')) // main.ts was killed

const stock = new Stock(join(path, 'stock.db'))
const gateway = gatewayAt(`${outsideUrl}/gateway`)
// The keys of two shipments have parts in common, so the number is made of the whole key.
const carrier: Carrier = { book: async (_, key) => `TRACK-${hash('sha256', key).slice(0, 10).toUpperCase()}` }
const runtime = await createRuntime({
  actors,
  path: join(path, 'actors'),
  services: { stock, gateway, carrier },
  authorize,
  // Warnings get one short line each, since the console has their details.
  logger: {
    warn: (fields, message) => console.warn(message, Object(fields).actor ?? ''),
    error: (fields, message) => console.error(message, fields),
  },
})

// A real shop builds its page before it is deployed.
const pageFile = (name: string) => join(import.meta.dirname, 'page', name)
const { outputFiles } = await build({ entryPoints: [pageFile('shop.tsx')], bundle: true, write: false })
const [html, css] = ['index.html', 'shop.css'].map(name => readFileSync(pageFile(name), 'utf8'))
const app = shopApp(runtime)
  .get('/', c => c.html(html))
  .get('/shop.css', c => c.body(css, 200, { 'content-type': 'text/css' }))
  .get('/shop.js', c => c.body(outputFiles[0].text, 200, { 'content-type': 'text/javascript' }))
  .route('/controls', controlsApp(outsideUrl))

const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(port) }, address =>
  process.send?.(address.port),
)

await new Promise(stop => process.on('SIGINT', stop).on('SIGTERM', stop))
server.close()
await runtime.stop()
stock.close()
process.exit()
