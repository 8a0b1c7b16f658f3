/** Runs the order service of a built checkout in one of its setups, and sends it orders. */
import { mkdtempSync } from 'node:fs'
import { Agent } from 'node:http'
import { join } from 'node:path'
import { generatePurchases, type Purchase } from '#apps/demo/purchases.ts'
import { atRate } from '#apps/demo/verdict-time.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { NatsCluster, startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { OrderService } from '#test/support/order-service.ts'
import { root } from '#test/support/root.ts'
import { untilCostly } from '#test/support/until.ts'
import type { BenchOptions } from './bench.ts'
import { DayProviders } from './ordinary-day.ts'
import { idleOf, NODE_FLAGS, post, SIGNAL_KEY, SIGNALS, type SignalsOf } from './service-client.ts'

export interface Setup {
  /** Absent: embedded. Two members get three NATS servers that sync each write, as the manual recommends. */
  readonly members?: 1 | 2
  readonly signals?: 'new'
  readonly env?: NodeJS.ProcessEnv
  /** Replaces the stand-ins by providers and a shop over HTTP, and measures a light load only. */
  readonly isOrdinaryDay?: true
}

export const SETUPS: Record<string, Setup> = {
  embedded: {},
  'embedded-signals': { signals: 'new' },
  'ordinary-day': { signals: 'new', isOrdinaryDay: true },
  member: { members: 1 },
  'member-signals': { members: 1, signals: 'new' },
  'no-export': { members: 1, env: { EXPORT_EVENTS: 'off' } },
  'one-shard': { members: 1, env: { SHARDS: '1' } },
  'one-shard-no-export': { members: 1, env: { SHARDS: '1', EXPORT_EVENTS: 'off' } },
  recommended: { members: 2, env: { SHARDS: '1', REPLICAS: '3' } },
}

export class RunningSetup implements AsyncDisposable {
  readonly services: OrderService[] = []
  nats: NatsCluster | undefined
  providers: DayProviders | undefined
  readonly #agent = new Agent({ keepAlive: true, timeout: 60_000 })
  readonly #signalsOf: SignalsOf
  readonly #setup: Setup
  #placed = 0

  constructor(setup: Setup) {
    this.#setup = setup
    this.#signalsOf = SIGNALS[setup.signals ?? 'none']!
  }

  async start({ directory, checkout = root, syncAlways = false }: BenchOptions): Promise<void> {
    const { members, env, isOrdinaryDay } = this.#setup
    this.providers = isOrdinaryDay && new DayProviders()
    const providerUrls = await this.providers?.listen()
    this.nats = members && (await startNats(members, syncAlways))
    for (let n = 0; n < (members ?? 1); n++) {
      const path = mkdtempSync(join(directory, 'service-'))
      const own = { PERDURE_PATH: path, NATS_URL: this.nats?.urls[n], ZONE: `zone-${n}` }
      const service = new OrderService({ ...env, ...providerUrls, ...own, SIGNAL_KEY })
      this.services.push(service)
      await service.start([...NODE_FLAGS, join(checkout, 'dist/orders/service/main.js')])
    }
    if (members === 2) await waitForStandbys(this.services[0]!)
  }

  /** Resolves when all the orders are booked. */
  async placeAtFullLoad(count: number, seed: number, inFlight = 128): Promise<void> {
    const remaining = generatePurchases(count, seed).values()
    const sender = async () => {
      for (const purchase of remaining) await this.#place(purchase)
    }
    await Promise.all(Array.from({ length: inFlight }, sender))
    await idleOf(this.services[0]!)
  }

  /** Returns the time of each verdict. */
  placeAtRate(perSecond: number, seconds: number): Promise<number[]> {
    const purchases = generatePurchases(Math.ceil(perSecond * seconds), perSecond)
    return atRate(purchases, perSecond, purchase => this.#place(purchase))
  }

  /** The services get the requests in turn, as from a load balancer. */
  #place(purchase: Purchase): Promise<void> {
    const { url } = this.services[this.#placed % this.services.length]!
    return post(url, this.#agent, purchase, this.#signalsOf(0, this.#placed++))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#agent.destroy()
    await Promise.all(this.services.map(service => service.stop('SIGKILL')))
    await this.nats?.stop()
    await this.providers?.[Symbol.asyncDispose]()
  }
}

async function startNats(members: number, syncAlways: boolean): Promise<NatsCluster> {
  if (members > 1) return await startNatsCluster({ syncAlways: true })
  return new NatsCluster([await startNatsServer({ syncAlways })])
}

async function waitForStandbys(member: OrderService): Promise<void> {
  await untilCostly(async () => {
    const { system } = await member.get<{ system: { cluster: { shards: { standby?: string }[] } } }>(
      '/system',
    )
    return system.cluster.shards.every(({ standby }) => standby !== undefined) || undefined
  })
}
