/**
 * The members bench: what an order of the order service costs its members, by their number. Each member has the same
 * number of shards, of orders in flight and of earlier orders, so a flat cost means that capacity grows with the
 * members.
 *
 * It counts function calls, messages and bytes, since members that share cores take several times the CPU time for the
 * same work. What the members do by the clock, such as heartbeats, is measured in an idle cluster, and subtracted.
 * Only a single member is timed. The rates of larger clusters are calculated from its time and their function calls.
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
import type { Bench, BenchOptions, Line } from '../bench.ts'
import { inFlight } from '../in-flight.ts'
import { round } from '../statistics.ts'
import type { Probe } from './probe.ts'
import { Shop } from './shop.ts'

const MEMBER_PROGRAM = fileURLToPath(new URL('./member.ts', import.meta.url))
const MEMBERS = [1, 2, 4, 8, 16]
const PER_MEMBER = { shards: 4, inFlight: 32, warmUpOrders: 32, orders: 160 }
/** A time needs a warm-up for V8's optimizers, which counts do not. */
const TIMED = { warmUpOrders: 3_000, orders: 1_000 }
const CORES_PER_MEMBER = 2
/** Lets the consumers report the last orders, before the cluster counts as idle. */
const REST_MS = 3_000
/** A consumer's poll waits this long for events, so each poll is repeated once in this time. */
const IDLE_MS = 10_000

export const membersBench: Bench = {
  name: 'members',
  question:
    "the function calls, messages and bytes of an order in the order service's members, by their number",
  async *run(options): AsyncGenerator<Line> {
    options.progress('members: the CPU time of one')
    const { mainCpuMs } = await measure(1, options, true)
    yield { bench: 'members', members: 1, mainCpuMs }
    let first: Measurement | undefined
    for (const members of new Set([1, ...(options.members ?? MEMBERS)])) {
      options.progress(`members: ${members}`)
      const { mainCpuMs: _, ...counts } = await measure(members, options)
      first ??= { mainCpuMs, ...counts }
      const capacity = (members * first.calls) / counts.calls
      const calculated = {
        capacity: round(capacity),
        calculatedPerSecond: round((1000 * capacity) / mainCpuMs),
      }
      yield { bench: 'members', members, ...counts, ...calculated }
    }
  },
}

type Measurement = Readonly<Record<string, number> & Record<'calls' | 'mainCpuMs', number>>

/** The probes of all members, and when they were taken. */
interface Reading {
  readonly probes: readonly Probe[]
  readonly at: number
}

async function measure(members: number, options: BenchOptions, isTimed = false): Promise<Measurement> {
  const { directory, scale = 1, checkout = root, orders: inFlightEach = PER_MEMBER.inFlight } = options
  await using server = await startNatsServer()
  await using shop = new Shop()
  const nats = await connect({ servers: server.url })
  const env = {
    ...(await shop.listen(nats)),
    NATS_URL: server.url,
    SHARDS: String(PER_MEMBER.shards * members),
    SIGNAL_KEY: 'a secret of the bench',
    GATEWAY_RELEASE: 'true',
    BENCH_TIMED: String(isTimed),
    BENCH_SLOWDOWN: String(Math.ceil((CORES_PER_MEMBER * members) / availableParallelism())),
  }
  const services = Array.from({ length: members }, (_, n) => {
    return new OrderService({
      ...env,
      ZONE: `zone-${n}`,
      PERDURE_PATH: join(directory, `${members}-${isTimed}-${n}`),
    })
  })
  /** Returns the number of orders that it has placed. The services get them in turn, as from a load balancer. */
  async function placeOrders(perMember: number): Promise<number> {
    const orders = members * Math.ceil(scale * perMember)
    await inFlight(
      orders,
      Math.ceil(members * inFlightEach),
      n => shop.place(services[n % members]!.url),
      () => {},
    )
    await shop.untilAllDelivered()
    return orders
  }
  try {
    await startAll(services, [MEMBER_PROGRAM, checkout])
    await placeOrders(isTimed ? TIMED.warmUpOrders : PER_MEMBER.warmUpOrders)
    const read = async () => ({ probes: await probeAll(services), at: performance.now() })
    await delay(REST_MS)
    const idleFrom = await read()
    await delay(IDLE_MS)
    const before = await read()
    const requests = countRequests(nats)
    const orders = await placeOrders(isTimed ? TIMED.orders : PER_MEMBER.orders)
    return {
      ...perOrder([idleFrom, before, await read()], orders),
      followRequests: round(requests.follow / orders),
      repeatedDeliveries: shop.repeated,
      warnings: services.flatMap(({ output }) => output.match(/"level":[45]0/g) ?? []).length,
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

/** The cluster is idle between the first two readings, and handles the orders between the last two. */
function perOrder(
  [idleFrom, before, after]: readonly [Reading, Reading, Reading],
  orders: number,
): Measurement {
  const grown = (figure: keyof Probe, from: Reading, to: Reading): number =>
    to.probes.reduce((sum, probe, n) => sum + probe[figure] - from.probes[n]![figure], 0)
  const idlePerMs = (figure: keyof Probe): number =>
    grown(figure, idleFrom, before) / (before.at - idleFrom.at)
  const each = (figure: keyof Probe): number =>
    (grown(figure, before, after) - idlePerMs(figure) * (after.at - before.at)) / orders
  if (each('eventsRead') < each('eventsHandled') / 2)
    throw new Error('the consumers of this build read their events in a way that probe.ts does not count')
  return {
    mainCpuMs: round(each('mainCpuMs')),
    calls: round(each('calls')),
    messagesSent: round(each('messagesSent')),
    messagesReceived: round(each('messagesReceived')),
    kbSent: round(each('bytesSent') / 1000),
    kbReceived: round(each('bytesReceived') / 1000),
    eventsHandled: round(each('eventsHandled')),
    readPerHandled: round(each('eventsRead') / each('eventsHandled')),
    idleMessagesPerSecond: round((1000 * idlePerMs('messagesSent')) / before.probes.length),
  }
}

/**
 * Counts the requests to follow and unfollow orders. A request to unfollow names no type, so all of those count. A
 * member's requests to its own shards stay in its process.
 */
function countRequests(nats: NatsConnection): { readonly follow: number } {
  const counts = { follow: 0 }
  nats.subscribe('perdure.o.>', {
    callback(_, { subject }) {
      if (subject.endsWith('.order.follow') || subject.endsWith('.unfollow')) counts.follow++
    },
  })
  return counts
}
