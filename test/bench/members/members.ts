/**
 * The members bench: what an order of the order service costs its members, by their number. Each member has the same
 * number of shards, of orders in flight and of earlier orders, so a flat cost means that capacity grows with the
 * members.
 */
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { OrderService } from '#test/support/order-service.ts'
import { root } from '#test/support/root.ts'
import { until, untilCostly } from '#test/support/until.ts'
import type { Bench, BenchOptions } from '../bench.ts'
import { inFlight } from '../in-flight.ts'
import { round } from '../statistics.ts'
import type { Probe } from './probe.ts'
import { Shop } from './shop.ts'

const MEMBER_PROGRAM = fileURLToPath(new URL('./member.ts', import.meta.url))
const MEMBERS = [1, 2, 4, 8]
const PER_MEMBER = { shards: 4, inFlight: 32, warmUpOrders: 500, orders: 300 }
const CORES_PER_MEMBER = 2
/** Lets the consumers report the last orders, before the cluster counts as idle. */
const REST_MS = 3_000
/** A consumer's poll waits this long for events, so each poll is repeated once in this time. */
const IDLE_MS = 10_000

interface Measurement {
  readonly mainCpuMs: number
  readonly eventsHandled: number
  readonly readPerHandled: number
  readonly repeatedDeliveries: number
  readonly warnings: number
  readonly idleRequestsPerSecond: number
}

export const membersBench: Bench = {
  name: 'members',
  question: "what an order costs the main threads of the order service's members, by their number",
  async *run(options) {
    let firstCpuMs: number | undefined
    for (const members of options.members ?? MEMBERS) {
      options.progress(`members: ${members}`)
      const { mainCpuMs, ...figures } = await measure(members, options)
      firstCpuMs ??= mainCpuMs
      yield { bench: 'members', members, mainCpuMs, relativeCpu: round(mainCpuMs / firstCpuMs), ...figures }
    }
  },
}

async function measure(members: number, options: BenchOptions): Promise<Measurement> {
  const { directory, scale = 1, checkout = root, optimizers = true } = options
  await using server = await startNatsServer()
  await using shop = new Shop()
  const nats = await connect({ servers: server.url })
  const env = {
    ...(await shop.listen(nats)),
    NATS_URL: server.url,
    SHARDS: String(PER_MEMBER.shards * members),
    SIGNAL_KEY: 'a secret of the bench',
    GATEWAY_RELEASE: 'true',
    BENCH_SLOWDOWN: String(Math.ceil((CORES_PER_MEMBER * members) / availableParallelism())),
  }
  const services = Array.from({ length: members }, (_, n) => {
    return new OrderService({ ...env, ZONE: `zone-${n}`, PERDURE_PATH: join(directory, `${members}-${n}`) })
  })
  /** Returns the number of orders that it has placed. The services get them in turn, as from a load balancer. */
  async function placeOrders(perMember: number): Promise<number> {
    const orders = members * Math.ceil(scale * perMember)
    await inFlight(
      orders,
      members * PER_MEMBER.inFlight,
      n => shop.place(services[n % members]!.url),
      () => {},
    )
    await shop.untilAllDelivered()
    return orders
  }
  try {
    await startAll(services, [...(optimizers ? [] : ['--no-opt', '--no-maglev']), MEMBER_PROGRAM, checkout])
    await placeOrders(PER_MEMBER.warmUpOrders)
    const before = await probeAll(services)
    const orders = await placeOrders(PER_MEMBER.orders)
    const after = await probeAll(services)
    const grown = (figure: keyof Probe): number => sumOf(after, figure) - sumOf(before, figure)
    if (grown('eventsRead') < grown('eventsHandled') / 2)
      throw new Error('the consumers of this build read their events in a way that probe.ts does not count')
    return {
      mainCpuMs: round(grown('mainCpuMs') / orders),
      eventsHandled: round(grown('eventsHandled') / orders),
      readPerHandled: round(grown('eventsRead') / grown('eventsHandled')),
      repeatedDeliveries: shop.repeated,
      warnings: services.flatMap(({ output }) => output.match(/"level":[45]0/g) ?? []).length,
      // A member's requests to its own shards stay in its process.
      idleRequestsPerSecond: members === 1 ? 0 : await countIdleRequests(nats),
    }
  } finally {
    await Promise.all(services.map(service => service.stop('SIGKILL')))
    await nats.close()
  }
}

/** The first service creates the cluster. Resolves once the shards are spread evenly. */
async function startAll(services: readonly OrderService[], args: readonly string[]): Promise<void> {
  await services[0]!.start(args)
  await Promise.all(services.slice(1).map(service => service.start(args)))
  await untilCostly(
    async () => (await probeAll(services)).every(({ owned }) => owned === PER_MEMBER.shards) || undefined,
  )
}

function probeAll(services: readonly OrderService[]): Promise<Probe[]> {
  return Promise.all(
    services.map(async service => {
      const from = service.output.length
      process.kill(service.pid!, 'SIGUSR2')
      return JSON.parse(await until(() => /probe: (.*)\n/.exec(service.output.slice(from))?.[1]))
    }),
  )
}

function sumOf(probes: readonly Probe[], figure: keyof Probe): number {
  return probes.reduce((sum, probe) => sum + probe[figure], 0)
}

/** Returns the requests a second that the members send to the owners of shards. */
async function countIdleRequests(nats: NatsConnection): Promise<number> {
  await delay(REST_MS)
  const requests = nats.subscribe('perdure.o.>', { callback() {} })
  await delay(IDLE_MS)
  return round((1000 * requests.getReceived()) / IDLE_MS)
}
