/**
 * A sale: measures the order service's capacity with webhooks, and then offers it a multiple of that. Callers open a
 * new connection when all theirs are busy, and give up after 30 s. A probe asks /healthz, each time on a new one.
 *
 *   node test/bench/sale.ts [--members 2] [--times 10 | --rate N] [--seconds 20] [--checkout DIR]
 */

import { Agent, request } from 'node:http'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Providers } from '#test/scenarios/order-service/providers.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until } from '#test/support/until.ts'
import { buildAsShipped } from './as-shipped.ts'
import { NODE_FLAGS } from './service-client.ts'

const { values: flags } = parseArgs({
  options: {
    members: { type: 'string', default: '0' },
    times: { type: 'string', default: '10' },
    rate: { type: 'string' },
    seconds: { type: 'string', default: '20' },
    checkout: { type: 'string', default: '.' },
  },
})
const CAPACITY_ORDERS = 500
/** DECIDED, CHARGED and BOOKED. */
const WEBHOOKS_PER_ORDER = 3
const shop = new Agent({ keepAlive: true, maxFreeSockets: Number.POSITIVE_INFINITY })
const services: OrderService[] = []
let ordersSent = 0

interface Answer {
  /** 0 without an answer. */
  readonly status: number
  readonly ms: number
}

function ask(url: string, body?: object): Promise<Answer> {
  const began = performance.now()
  const options = body
    ? { agent: shop, method: 'POST', headers: { 'content-type': 'application/json' } }
    : { agent: false }
  return new Promise(resolve => {
    const end = (status = 0) => resolve({ status, ms: Math.round(performance.now() - began) })
    const sent = request(url, { ...options, timeout: 30_000 }, response => end(response.resume().statusCode))
    sent
      .on('timeout', () => sent.destroy())
      .on('error', () => end())
      .end(JSON.stringify(body))
  })
}

function buy(): Promise<Answer> {
  const orderId = `o-${ordersSent++}`
  return ask(`${services[ordersSent % services.length]!.url}/orders`, {
    orderId,
    customer: orderId,
    amount: 50,
  })
}

/** Orders a second, until their last webhook has arrived. */
async function measureCapacity({ webhooks }: Providers): Promise<number> {
  const [began, last] = [performance.now(), ordersSent + CAPACITY_ORDERS]
  const keepBuying = async () => {
    while (ordersSent < last) await buy()
  }
  await Promise.all(Array.from({ length: 32 }, keepBuying))
  await until(() => webhooks.size >= WEBHOOKS_PER_ORDER * last || undefined)
  return Math.round((1000 * CAPACITY_ORDERS) / (performance.now() - began))
}

async function offer(rate: number): Promise<Answer[]> {
  const [began, count] = [performance.now(), rate * Number(flags.seconds)]
  const answers: Promise<Answer>[] = []
  while (answers.length < count) {
    const due = Math.min(count, (rate * (performance.now() - began)) / 1000)
    while (answers.length < due) answers.push(buy())
    await delay(5)
  }
  return await Promise.all(answers)
}

function summarize(answers: readonly Answer[]): string {
  const statuses = [...new Set(answers.map(({ status }) => status))].sort()
  const parts = statuses.map(status => {
    const times = answers.flatMap(answer => (answer.status === status ? answer.ms : []))
    return `${times.length} got ${status || 'no answer'} within ${times.reduce((a, b) => Math.max(a, b))} ms`
  })
  return parts.join(', ')
}

async function runSale(path: string): Promise<void> {
  await using nats = Number(flags.members) > 0 ? await startNatsServer() : undefined
  await using providers = new Providers()
  const { SHOP_WEBHOOK_URL, SHOP_WEBHOOK_SECRET } = await providers.listenWithShop()
  const env = { SHOP_WEBHOOK_URL, SHOP_WEBHOOK_SECRET, NATS_URL: nats?.url, SHARDS: '1' }
  const reportMemory =
    "data:text/javascript,process.on('exit',()=>console.log('maxRSS',process.resourceUsage().maxRSS))"
  const checkout = resolve(flags.checkout)
  const program = await buildAsShipped(pathToFileURL(join(checkout, 'apps/orders/service/main.ts')), checkout)
  const probeUrls: string[] = []
  do {
    const PROBE_PORT = String(await freePort())
    const service = new OrderService({ ...env, PROBE_PORT, PERDURE_PATH: join(path, PROBE_PORT) })
    services.push(service)
    await service.start([...NODE_FLAGS, '--import', reportMemory, program])
    await until(async () => (await ask(`${service.url}/readyz`)).status === 200 || undefined)
    probeUrls.push(`http://127.0.0.1:${PROBE_PORT}/healthz`)
  } while (services.length < Number(flags.members))

  await measureCapacity(providers) // to warm up
  const rate = Number(flags.rate ?? Number(flags.times) * (await measureCapacity(providers)))
  const webhooksBefore = providers.webhooks.size
  const probes: Promise<Answer>[] = []
  const probing = setInterval(() => probes.push(...probeUrls.map(url => ask(url))), 1_000)
  console.log(`${rate} purchases a second for ${flags.seconds} s: ${summarize(await offer(rate))}`)
  clearInterval(probing)
  console.log(`webhooks meanwhile: ${providers.webhooks.size - webhooksBefore}`)
  console.log(`probes: ${summarize(await Promise.all(probes))}`)
  shop.destroy()
  for (const service of services) {
    await service.stop('SIGTERM')
    console.log(`peak memory: ${Math.round(Number(/maxRSS (\d+)/.exec(service.output)?.[1]) / 1024)} MiB`)
  }
}

const { path, remove } = temporaryDirectory()
try {
  await runSale(path)
} finally {
  await Promise.all(services.map(service => service.stop('SIGKILL')))
  remove()
}
