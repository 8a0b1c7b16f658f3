/**
 * The bench of what the histories in a cluster's checkpoints cost the order service: two members on three synced NATS
 * servers, with many stored orders. With `--checkout`, that build runs on the same orders beside this one. Storing the
 * orders takes minutes, so `--data DIRECTORY` keeps their backup for further runs, and `DIRECTORY.nats` the restored
 * cluster. It needs Linux.
 */
import { execFile } from 'node:child_process'
import { cpSync, existsSync, renameSync, rmSync } from 'node:fs'
import { Agent } from 'node:http'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { limits } from '#actors/limits/limits.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { generatePurchases } from '#apps/demo/purchases.ts'
import { checkpointInterval, readCheckpoints, readStreams } from '#cluster/index.ts'
import { withCluster } from '#runtime/tools/cli/sources/source.ts'
import { type NatsCluster, startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { OrderService } from '#test/support/order-service.ts'
import { root } from '#test/support/root.ts'
import { until, untilCostly } from '#test/support/until.ts'
import type { Bench, BenchOptions, Line } from './bench.ts'
import { cpuSeconds } from './cluster/cluster.ts'
import { inFlight } from './in-flight.ts'
import { idleOf, NODE_FLAGS, post, SIGNAL_KEY, SIGNALS } from './service-client.ts'
import { round } from './statistics.ts'

const ORDERS = 100_000
const SHARDS = 4
const ORDERS_IN_FLIGHT = 128
const WARM_UP_ORDERS = 2_000
const MEASURED_ORDERS = 3_000
const PASS_CHECK_MS = 5_000

export const lostDisksBench: Bench = {
  name: 'lost-disks',
  question: 'what a cluster of the order service pays for members that need no disks',
  async *run(options): AsyncGenerator<Line> {
    const {
      actors: orders = ORDERS,
      checkout,
      directory,
      data = join(directory, 'backup'),
      progress,
    } = options
    // The other build may be older, and so stores the orders for both.
    if (!existsSync(data)) await storeOrders(checkout ?? root, data, orders, options)
    const restored = `${data}.nats`
    if (!existsSync(restored)) await restoreOrders(checkout ?? root, data, restored, options)
    await using stack = new AsyncDisposableStack()
    const shops: Shop[] = []
    for (const build of checkout === undefined ? [root] : [checkout, root]) {
      progress(`lost-disks: starting the members of ${build}`)
      const servers = stack.adopt(await startNatsCluster({ syncAlways: true }), servers => servers.stop())
      shops.push(stack.use(new Shop(build, servers, join(directory, `members-${shops.length}`))))
      await shops.at(-1)!.open(restored)
    }
    const lineOf = (shop: Shop, work: string) => ({ bench: 'lost-disks', build: shop.name, orders, work })
    for (const shop of shops) {
      progress(`lost-disks: an erasure in ${shop.name}`)
      yield { ...lineOf(shop, 'an erasure with wait'), ...(await shop.erase()) }
      yield { ...lineOf(shop, 'bytes in each replica'), ...(await shop.measureBytes()) }
    }
    // The builds get their orders at the same time, so that other load on the machine slows both alike.
    progress('lost-disks: placing orders')
    await Promise.all(shops.map(shop => shop.place(Math.min(WARM_UP_ORDERS, Math.ceil(orders / 5)))))
    const costs = await Promise.all(shops.map(shop => shop.measureOrders(orders)))
    for (const [index, shop] of shops.entries()) {
      const relativeCpu = round(costs[index]!.withCheckpointsCpuMs / costs[0]!.withCheckpointsCpuMs)
      yield { ...lineOf(shop, 'an order'), ...costs[index], relativeCpu }
    }
    for (const shop of shops) {
      progress(`lost-disks: the loss of all disks in ${shop.name}`)
      yield { ...lineOf(shop, 'the loss of all disks'), ...(await shop.loseDisks()) }
    }
  },
}

function perdure(build: string, ...words: string[]) {
  return promisify(execFile)(process.execPath, [join(build, 'dist/bundle/main.js'), ...words])
}

function startService(build: string, env: NodeJS.ProcessEnv): Promise<OrderService> {
  const main = join(build, 'dist/orders/service/main.js')
  return new OrderService({ SIGNAL_KEY, ...env }).start([...NODE_FLAGS, main])
}

async function isInDeployPass(member: OrderService): Promise<boolean> {
  const { system } = await member.get<{ system: { deployPasses?: unknown } }>('/system')
  return system.deployPasses !== undefined
}

/** @param batch makes the ids and the signals differ from those of other calls */
async function placeOrders(services: readonly OrderService[], count: number, batch: number): Promise<void> {
  const agent = new Agent({ keepAlive: true, timeout: 60_000 })
  const purchases = generatePurchases(count, batch)
  const place = async (n: number) => {
    const purchase = { ...purchases[n]!, orderId: `${batch}-${purchases[n]!.orderId}` }
    const { url } = services[n % services.length]!
    // On a busy machine a verdict can be late, or a shard can move. A shop then repeats its request too.
    await untilCostly(() => post(url, agent, purchase, SIGNALS.new!(batch, n)).then(() => true as const))
  }
  await inFlight(count, ORDERS_IN_FLIGHT, place, () => {}).finally(() => agent.destroy())
  await idleOf(services[0]!)
}

async function storeOrders(build: string, backup: string, orders: number, options: BenchOptions) {
  options.progress(`lost-disks: storing ${orders} orders`)
  const path = join(options.directory, 'embedded')
  await using service = await startService(build, { PERDURE_PATH: path })
  await placeOrders([service], orders, 0)
  await service.stop('SIGTERM')
  await perdure(build, 'backup', backup, '--retire', '--path', path)
  rmSync(path, { recursive: true })
}

/** Restores the backup once for all builds, and keeps the servers' files. These servers do not sync, to save time. */
async function restoreOrders(build: string, backup: string, restored: string, options: BenchOptions) {
  options.progress('lost-disks: restoring the orders')
  await using stack = new AsyncDisposableStack()
  const { urls, servers } = stack.adopt(await startNatsCluster({ syncAlways: false }), nats => nats.stop())
  const cluster = ['--cluster-name', 'perdure', '--shards', String(options.shards ?? SHARDS)]
  await perdure(build, 'restore', backup, '--move', ...cluster, '--nats', urls.join())
  await Promise.all(servers.map(server => server.kill()))
  const unfinished = `${restored}.unfinished`
  rmSync(unfinished, { recursive: true, force: true })
  for (const [index, { storeDir }] of servers.entries())
    cpSync(storeDir, join(unfinished, String(index)), { recursive: true })
  renameSync(unfinished, restored)
}

/** The members of one build, on servers of their own. */
class Shop implements AsyncDisposable {
  readonly name: string
  readonly #build: string
  readonly #servers: NatsCluster
  readonly #directory: string
  readonly #nats: string
  #members: OrderService[] = []
  #batches = 0
  #erasureCpuMs = 0
  #oldOrders: string[] = []

  constructor(build: string, servers: NatsCluster, directory: string) {
    this.name = build === root ? 'this' : 'the other'
    this.#build = build
    this.#servers = servers
    this.#directory = directory
    this.#nats = servers.urls.join()
  }

  /** @param restored the servers' files, from `restoreOrders` */
  async open(restored: string): Promise<void> {
    const { servers } = this.#servers
    await Promise.all(servers.map(server => server.kill()))
    for (const [index, { storeDir }] of servers.entries()) {
      rmSync(storeDir, { recursive: true })
      cpSync(join(restored, String(index)), storeDir, { recursive: true })
    }
    await Promise.all(servers.map(server => server.start()))
    await this.#servers.ready()
    await this.#startMembers()
    const isReady = async ({ url }: OrderService) => (await fetch(`${url}/readyz`)).ok || undefined
    for (const member of this.#members) await until(() => isReady(member))
    // A cluster that an older build has restored gets the new format only after a minute, and so do its checkpoints.
    const hasCurrentFormat = async () => {
      const { format } = await withCluster({ nats: this.#nats }, cluster => cluster.tables())
      return format?.written === CURRENT_FORMAT || undefined
    }
    if (this.#build === root) await untilCostly(hasCurrentFormat)
    // The deploy pass visits every fraud profile once, and its time would count toward the erasure and the orders.
    for (const member of this.#members) while (await isInDeployPass(member)) await delay(PASS_CHECK_MS)
    const { actors } = await this.#members[0]!.get<{ actors: { id: string }[] }>('/actors?type=order&limit=2')
    this.#oldOrders = actors.map(({ id }) => id)
  }

  /** The erasure also gives every shard a checkpoint of this build, in place of the one that the restore has made. */
  async erase(): Promise<Line> {
    const [since, cpuMs] = [performance.now(), this.#cpuMs()]
    await this.#perdure('erase', this.#oldOrders[0]!, '--wait')
    this.#erasureCpuMs = this.#cpuMs() - cpuMs
    return {
      seconds: round((performance.now() - since) / 1000),
      cpuSeconds: round(this.#erasureCpuMs / 1000),
    }
  }

  /** Call it after the erasure, when each shard has one checkpoint. A cluster usually keeps two. */
  async measureBytes(): Promise<Line> {
    const streams = await withCluster({ nats: this.#nats }, ({ connection, layout }) =>
      readStreams(connection, layout.names),
    )
    const megabytes = (rows: typeof streams) => round(rows.reduce((sum, { bytes }) => sum + bytes, 0) / 1e6)
    return {
      oneCheckpointEachMb: megabytes(streams.filter(({ stream }) => stream.endsWith('_IMAGES'))),
      allStreamsMb: megabytes(streams),
    }
  }

  place(count: number): Promise<void> {
    return placeOrders(this.#members, count, ++this.#batches)
  }

  /**
   * Returns the CPU time of an order in the members and the servers. No checkpoint is due within so few orders. So the
   * erasure, which has made one of each shard, is spread over the orders between two checkpoints.
   */
  async measureOrders(storedOrders: number) {
    const before = this.#cpuMs()
    const count = Math.min(MEASURED_ORDERS, Math.ceil(storedOrders / 5))
    await this.place(count)
    const cpuMs = (this.#cpuMs() - before) / count
    const rows = await withCluster({ nats: this.#nats }, cluster => readCheckpoints({ ...cluster, limits }))
    const newest = rows[0]!.checkpoints[0]!
    // A restored shard's positions begin after the last one of the backup, which had the entries of all shards.
    const entriesOfShard = newest.position / (rows.length + 1)
    const ordersPerCheckpoint = Math.round(
      (storedOrders * checkpointInterval(newest, limits)) / entriesOfShard,
    )
    const withCheckpointsCpuMs = round(cpuMs + this.#erasureCpuMs / ordersPerCheckpoint)
    return { cpuMs: round(cpuMs), ordersPerCheckpoint, withCheckpointsCpuMs }
  }

  async loseDisks(): Promise<Line> {
    await this[Symbol.asyncDispose]()
    rmSync(this.#directory, { recursive: true })
    const since = performance.now()
    await this.#startMembers()
    const [purchase] = generatePurchases(1, 0)
    const agent = new Agent()
    const getsVerdict = () =>
      post(this.#members[0]!.url, agent, { ...purchase!, orderId: 'first' }, SIGNALS.new!(-1, 0))
    await until(() =>
      getsVerdict().then(
        () => true,
        () => undefined,
      ),
    )
    const firstVerdictSeconds = round((performance.now() - since) / 1000)
    const membersCpuSeconds = round(this.#members.reduce((sum, { pid }) => sum + cpuSeconds(pid!), 0))
    const hasHistory = await this.#perdure('history', this.#oldOrders[1]!).then(
      () => true,
      () => false,
    )
    return { firstVerdictSeconds, membersCpuSeconds, hasHistory }
  }

  async #startMembers(): Promise<void> {
    // Without PUBLISH_FROM, the members would also publish all that the orders did before the move.
    const env = { NATS_URL: this.#nats, PUBLISH_FROM: 'move' }
    const start = async (zone: string) =>
      this.#members.push(
        await startService(this.#build, { ...env, ZONE: zone, PERDURE_PATH: join(this.#directory, zone) }),
      )
    await Promise.all(['a', 'b'].map(start))
  }

  #cpuMs(): number {
    return (
      1000 * [...this.#members, ...this.#servers.servers].reduce((sum, { pid }) => sum + cpuSeconds(pid!), 0)
    )
  }

  #perdure(...words: string[]) {
    return perdure(this.#build, ...words, '--nats', this.#nats)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#members.splice(0).map(member => member.stop('SIGKILL')))
  }
}
