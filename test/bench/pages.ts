/**
 * The page benches: the CPU time of a page among few and among many orders, through each interface, and that of a
 * grouped count beside plain SQL. The two sizes take turns, and the least of many times counts, so other load on the
 * machine matters little. The runtime or member runs in this process, and the time of the NATS server is left out.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '#runtime/addons/web/client.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type Client, connect, createRuntime, type Runtime } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { call } from '#test/scenarios/cli/in-process.ts'
import type { Bench, BenchOptions, Line } from './bench.ts'
import { fillCluster } from './cluster/filled-cluster.ts'
import { fill, WAITING_EVERY } from './fill.ts'
import { order, orderOf } from './order-machine.ts'
import { round } from './statistics.ts'

const FEW = 10_000
const MANY = 400_000
const SHARDS = 4
const ROWS = 20
const READS = 15

/** Each query, and its flags on the command line. One order in 500 has a given amount. */
const QUERIES = {
  'by key': [{}, ''],
  'of a state': [{ state: 'underway' }, '--in underway'],
  'of a value': [{ where: { amount: 7 } }, '--where amount=7'],
  'of a range': [{ where: { amount: { gt: 100 } } }, '--where amount>100'],
  'by a value': [{ orderBy: '-amount' }, '--order-by=-amount'],
  newest: [{ order: 'newest' }, '--newest'],
  longest: [{ order: 'longest' }, '--longest'],
  'of two states': [
    { state: ['underway', 'shipping'], order: 'oldest' },
    '--in underway --in shipping --oldest',
  ],
} as const

interface Service {
  readonly size: number
  readonly runtime: Runtime
  readonly client: Client
  /** The flags by which the command line finds the service. */
  readonly flags: readonly string[]
}

type Open = (size: number, options: BenchOptions, ends: AsyncDisposableStack) => Promise<Service>

const OPTIONS = { actors: [order], authorize: () => true, logger: { warn() {}, error: console.error } }

const openProcess: Open = async (size, { directory, progress }, ends) => {
  const path = join(directory, `pages-${size}`)
  await fill(path, 0, size, progress)
  const runtime = ends.use(await createRuntime({ ...OPTIONS, path }))
  return {
    size,
    runtime,
    client: ends.use(await connect({ actors: [order], path })),
    flags: ['--path', path],
  }
}

const openCluster: Open = async (size, { directory: root, progress, shards = SHARDS }, ends) => {
  const directory = join(root, `cluster-pages-${size}`)
  mkdirSync(directory)
  const server = await startNatsServer({ storeDir: join(directory, 'store') })
  ends.defer(() => server.stop())
  const servers = server.url
  const { waiting } = await fillCluster(servers, { actors: size, shards, directory, progress })
  const path = join(directory, 'member')
  const runtime = ends.use(await createRuntime({ ...OPTIONS, path, cluster: { servers, shards } }))
  while ((runtime as ClusterMember).owned.length < shards) await delay(300)
  // A filled shard gets the present indexes with its first commit.
  for (const key of waiting) await runtime.actor(order, key).send({ type: 'DELIVERED' })
  return {
    size,
    runtime,
    client: ends.use(await connect({ actors: [order], servers })),
    flags: ['--nats', servers],
  }
}

/** Each interface reads one page. The command line returns the CPU time of its own process, without its start. */
const INTERFACES: Record<string, (service: Service, query: object, flags: string) => Promise<unknown>> = {
  runtime: ({ runtime }, query) => runtime.page(order, { ...query, limit: ROWS }),
  client: ({ client }, query) => client.page(order, { ...query, limit: ROWS }),
  web({ runtime }, query) {
    const web = createClient({
      url: 'http://localhost',
      fetch: (url, init) => runtime.fetch(new Request(url, init)),
    })
    return web.page('order', { ...query, limit: ROWS })
  },
  async 'command line'(service, _, flags) {
    const words = `list order --json --page --limit ${ROWS} ${flags}`.trim().split(' ')
    const { code, stderr, cpuMs } = await call(undefined, [...words, ...service.flags])
    if (code !== 0) throw new Error(stderr)
    return { cpuMs }
  },
}

async function cpuMsOf(work: () => unknown): Promise<number> {
  const before = process.cpuUsage()
  const { cpuMs = 0 } = (await work()) as { readonly cpuMs?: number }
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000 + cpuMs
}

async function compared(services: readonly Service[], reads: number, work: (service: Service) => unknown) {
  const least = services.map(() => Number.POSITIVE_INFINITY)
  for (let n = 0; n < reads; n++)
    for (const [index, service] of services.entries())
      least[index] = Math.min(least[index]!, await cpuMsOf(() => work(service)))
  const [few, many] = least as [number, number]
  return [few, many, many / few].map(round)
}

function plainTable(size: number): DatabaseSync {
  const db = new DatabaseSync(':memory:')
  db.exec('CREATE TABLE orders (key TEXT PRIMARY KEY, state TEXT, amount INTEGER); BEGIN')
  const insert = db.prepare('INSERT INTO orders VALUES (?, ?, ?)')
  for (let n = 0; n < size; n++)
    insert.run(orderOf(n).orderId, n % WAITING_EVERY === 0 ? 'underway' : 'delivered', orderOf(n).amount)
  db.exec('COMMIT')
  return db
}

async function groupedCounts(services: readonly Service[]): Promise<Line> {
  const tables = new Map(services.map(({ size }) => [size, plainTable(size)]))
  const line: Record<string, number[]> = {}
  for (const groupBy of ['state', 'attributes.amount'] as const) {
    const sql = `SELECT ${groupBy.replace('attributes.', '')}, count(*) FROM orders GROUP BY 1`
    line[`count by ${groupBy}`] = await compared(services, 2, ({ runtime }) =>
      runtime.count(order, { groupBy }),
    )
    line[`SQL by ${groupBy}`] = await compared(services, 2, ({ size }) =>
      tables.get(size)!.prepare(sql).all(),
    )
  }
  return line
}

function benchOf(name: string, where: string, open: Open): Bench {
  return {
    name,
    question: `what a page costs ${where}: CPU ms among ${FEW} orders, among many, and their ratio`,
    async *run(options) {
      process.env.BENCH_COMMAND_LINE = new URL('../../dist/bundle/main.js', import.meta.url).href
      await using ends = new AsyncDisposableStack()
      const services = [await open(FEW, options, ends), await open(options.actors ?? MANY, options, ends)]
      // The pass after a start would run between the time slices of a query, and count as its time.
      for (const { runtime } of services)
        while ((await (runtime as ClusterMember).api.system()).deployPasses !== undefined) await delay(1_000)
      for (const [through, read] of Object.entries(INTERFACES)) {
        options.progress(`${name}: ${through}`)
        const line: Record<string, number[]> = {}
        for (const [what, [query, flags]] of Object.entries(QUERIES))
          line[what] = await compared(services, READS, service => read(service, query, flags))
        yield { bench: name, through, ...line }
      }
      yield { bench: name, through: 'runtime', ...(await groupedCounts(services)) }
    },
  }
}

export const pagesBench = benchOf('pages', 'in one process', openProcess)
export const clusterPagesBench = benchOf('cluster-pages', 'in a cluster', openCluster)
