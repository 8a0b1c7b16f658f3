/**
 * The case `ordinary-day` of the service's bench: two orders a second, with providers that take a while and a shop that
 * gets webhooks. Few orders share a commit at that rate, so each costs far more than under full load.
 */
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { limits } from '#actors/limits/limits.ts'
import { LIVE_SETTINGS, type OrderService } from '#test/support/order-service.ts'
import type { Figures } from './loads/cases.ts'
import type { RunningSetup } from './service-setup.ts'
import { Latencies, round } from './statistics.ts'

const ORDERS_PER_SECOND = 2
const PROVIDER_MS = 200
/** The service may acknowledge a webhook a second late, and materializes that commit later still. */
const SETTLE_MS = 1_000 + limits.materializeIntervalMs

/** The gateway, the mail service, the carrier and the shop, on one port. */
export class DayProviders implements AsyncDisposable {
  /** How long the providers take. The shop always answers at once. */
  answerMs = 0
  #lastRequestAt = 0
  readonly #server = createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
    this.#lastRequestAt = performance.now()
    const body = JSON.stringify({ receiptId: 'r', messageId: 'm', bookingId: 'b', released: true })
    const answer = () => response.writeHead(200, { 'content-type': 'application/json' }).end(body)
    request.resume().on('end', () => setTimeout(answer, request.url === '/shop' ? 0 : this.answerMs))
  })

  /** Returns the service's settings. */
  async listen(): Promise<NodeJS.ProcessEnv> {
    await once(this.#server.listen(0, '127.0.0.1', 4096), 'listening')
    const url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
    return {
      ...LIVE_SETTINGS,
      GATEWAY_URL: url,
      GATEWAY_RELEASE: 'true',
      MAIL_URL: url,
      CARRIER_URL: url,
      SHOP_WEBHOOK_URL: `${url}/shop`,
      SHOP_WEBHOOK_SECRET: `whsec_${Buffer.from('the secret of the shop in the bench').toString('base64')}`,
    }
  }

  /** Resolves when the service has finished its work. Asking the service itself would add to its CPU time. */
  async waitForSilence(): Promise<void> {
    do {
      await delay(SETTLE_MS)
    } while (performance.now() - this.#lastRequestAt < SETTLE_MS)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.close().closeAllConnections()
  }
}

export async function measureOrdinaryDay(running: RunningSetup, seconds: number): Promise<Figures> {
  const [service, providers] = [running.services[0]!, running.providers!]
  await providers.waitForSilence()
  providers.answerMs = PROVIDER_MS
  const before = await readUsage(service)
  const times = await running.placeAtRate(ORDERS_PER_SECOND, seconds)
  await providers.waitForSilence()
  const after = await readUsage(service)

  const perOrder = (name: keyof typeof after) => round((after[name] - before[name]) / times.length)
  const latencies = new Latencies()
  for (const ms of times) latencies.note(ms)
  return {
    perSecond: ORDERS_PER_SECOND,
    commits: perOrder('commits'),
    ...(!Number.isNaN(after.writtenKb) && { writtenKb: perOrder('writtenKb') }),
    cpuMs: perOrder('cpuMs'),
    p50Ms: latencies.percentile(50),
    p99Ms: latencies.percentile(99),
  }
}

/** Returns what the service has used since its start. Only Linux tells the bytes written; elsewhere they are NaN. */
async function readUsage(service: OrderService) {
  const metrics = await service.metrics()
  const metric = (name: string) => Number(new RegExp(`^${name}\\S* (\\S+)`, 'm').exec(metrics)?.[1])
  const ioFile = `/proc/${service.pid}/io`
  const io = existsSync(ioFile) ? readFileSync(ioFile, 'utf8') : ''
  return {
    commits: metric('perdure_commit_seconds_count'),
    writtenKb: Number(/^wchar: (\d+)/m.exec(io)?.[1]) / 1_000,
    cpuMs: 1_000 * metric('process_cpu_seconds_total'),
  }
}
