/** The bench of the order service's costs that grow with the number of stored orders. It needs Linux. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { Agent } from 'node:http'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { generatePurchases } from '#apps/demo/purchases.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { OrderService } from '#test/support/order-service.ts'
import { buildAsShipped } from './as-shipped.ts'
import type { Bench, Line } from './bench.ts'
import { cpuSeconds } from './cluster/cluster.ts'
import { cpuMsWhenIdle, idleOf, MAIN, ORDERS_BUILD, post, SIGNAL_KEY, SIGNALS } from './service-client.ts'
import { round } from './statistics.ts'

const ORDERS = 20_000
const ORDERS_IN_FLIGHT = 128
const ORDERS_OF_ERASED_CUSTOMER = 40
const CLI = fileURLToPath(new URL('../../dist/bundle/main.js', import.meta.url))
const DEFINITIONS = join(ORDERS_BUILD, 'service/definitions.js')
const ORDERS_READER = new URL('../../apps/orders/training/from-service.ts', import.meta.url)
/** A module that makes a process append its CPU time to a file as it exits. Child processes inherit the module. */
const REPORT_CPU_TIME = `data:text/javascript,${encodeURIComponent(`
  import { appendFileSync } from 'node:fs'
  import { isMainThread } from 'node:worker_threads'
  const report = ({ user, system }) => appendFileSync(process.env.CPU_TIMES_FILE, (user + system) / 1000 + '\\n')
  if (isMainThread) process.on('exit', () => report(process.cpuUsage()))
`)}`

export const shopAgeBench: Bench = {
  name: 'shop-age',
  question: 'what each stored order adds to the disk, and to the CPU time of backups, checks and moves',
  async *run({ actors: orders = ORDERS, directory, progress }): AsyncGenerator<Line> {
    const path = join(directory, 'data')
    const backup = join(directory, 'backup')
    const setup = { bench: 'shop-age', orders }
    const lineOf = (work: string, cpuMs: number) => ({ ...setup, work, cpuMsEach: round(cpuMs / orders) })
    const cpuMsOfNode = (...args: string[]) => measureProcess(args, join(directory, 'cpu-times'))

    progress(`shop-age: storing ${orders} orders`)
    await using service = await new OrderService({ PERDURE_PATH: path, SIGNAL_KEY }).start([MAIN])
    await storeOrders(service, orders)
    await idleOf(service)
    // The size is read before the erasure, which rewrites the journal.
    const journalKb = statSync(join(path, 'journal.db')).size / 1e3
    yield { ...setup, work: 'store', diskKbEach: round(journalKb / orders) }
    yield lineOf('erase a customer', await measureErasure(service))
    await service.stop('SIGTERM')

    progress('shop-age: the commands')
    yield lineOf('verify', await cpuMsOfNode(CLI, 'verify', path, '--actors', DEFINITIONS, '--waiting'))
    const reader = pathToFileURL(await buildAsShipped(ORDERS_READER))
    const readOrders = `
      const { ordersOfService } = await import(${JSON.stringify(reader)})
      for await (const order of ordersOfService(${JSON.stringify(path)}));`
    yield lineOf('read for training', await cpuMsOfNode('--input-type=module', '--eval', readOrders))
    yield lineOf('backup', await cpuMsOfNode(CLI, 'backup', backup, '--retire', '--path', path))

    await using nats = await startNatsServer()
    const cluster = ['--nats', nats.url, '--cluster-name', 'perdure', '--shards', '1']
    yield lineOf('restore into NATS', await cpuMsOfNode(CLI, 'restore', backup, '--move', ...cluster))
    const env = { PERDURE_PATH: join(directory, 'member'), NATS_URL: nats.url, SIGNAL_KEY }
    // Otherwise the member would also publish all that the orders did before the move.
    await using member = await new OrderService({ ...env, PUBLISH_FROM: 'move' }).start([MAIN])
    await idleOf(member)
    // The member's metrics leave out the CPU time of its start.
    yield lineOf('start a member with an empty disk', 1_000 * cpuSeconds(member.pid!))
  },
}

async function storeOrders(service: OrderService, count: number): Promise<void> {
  const agent = new Agent({ keepAlive: true, timeout: 60_000 })
  const remaining = generatePurchases(count, 1).entries()
  const sender = async () => {
    for (const [n, purchase] of remaining) await post(service.url, agent, purchase, SIGNALS.new!(0, n))
  }
  await Promise.all(Array.from({ length: ORDERS_IN_FLIGHT }, sender))
  agent.destroy()
}

/** Returns the CPU time of one erasure. Only a customer whose orders have all ended can be erased. */
async function measureErasure(service: OrderService): Promise<number> {
  for (let n = 0; n < ORDERS_OF_ERASED_CUSTOMER; n++) {
    const orderId = `ann-${n}`
    assert.equal(await service.post({ orderId, customer: 'ann', amount: 10 }), 202)
    await idleOf(service)
    assert.equal(await service.post({ orderId, type: 'CANCEL' }), 202)
  }
  const before = await cpuMsWhenIdle(service)
  const response = await fetch(`${service.url}/customers/ann`, { method: 'DELETE' })
  assert.equal(response.status, 200, await response.text())
  return (await cpuMsWhenIdle(service)) - before
}

/** Runs Node.js with the arguments, and returns the CPU time of that process and of its children. */
async function measureProcess(args: readonly string[], file: string): Promise<number> {
  writeFileSync(file, '')
  const env = { ...process.env, NODE_OPTIONS: `--import=${REPORT_CPU_TIME}`, CPU_TIMES_FILE: file }
  await promisify(execFile)(process.execPath, args, { env })
  const times = readFileSync(file, 'utf8').trim().split('\n')
  return times.reduce((sum, ms) => sum + Number(ms), 0)
}
