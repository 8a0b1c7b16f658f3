/** The order service on a company's NATS: behind a leaf node, and with mutual TLS whose authority is replaced. */
import assert from 'node:assert/strict'
import { appendFile, mkdir, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { jetstreamManager } from '@nats-io/jetstream'
import type { ClusterOptions } from '#cluster/index.ts'
import { connectNats } from '#runtime/addons/source/index.ts'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { certificatesIn } from '#test/support/nats/certificates.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until, untilCostly, untilEqual } from '#test/support/until.ts'

function directoryFor(t: TestContext): string {
  const directory = temporaryDirectory()
  t.after(directory.remove)
  return directory.path
}

/** Repeats a purchase until it is acknowledged, as a shop does. */
async function buy(service: OrderService, orderId: string): Promise<void> {
  await untilCostly(
    async () => (await service.post({ orderId, customer: orderId, amount: 12 })) < 300 || undefined,
    () => service.output,
  )
}

/** Waits until each order has exactly one decision in the stream. */
async function untilDecided(cluster: ClusterOptions, orderIds: readonly string[]): Promise<void> {
  const nats = await connectNats(cluster)
  const readDecisions = async () => {
    const manager = await jetstreamManager(nats)
    const consumer = await manager
      .jetstream()
      .consumers.get('ORDERS_OUT', { filter_subjects: 'orders.decisions' })
    const { num_pending: count } = await consumer.info()
    if (count < orderIds.length) return [`only ${count} decisions`]
    const decided: string[] = []
    for await (const message of await consumer.fetch({ max_messages: count }))
      decided.push(message.json<{ orderId: string }>().orderId)
    return decided.sort()
  }
  await untilEqual(readDecisions, orderIds.toSorted()).finally(() => nats.close())
}

test('the service runs behind a leaf node', async t => {
  const leafPort = await freePort()
  const hub = await serverFor(t, { domain: 'hub', config: `leafnodes { listen: "127.0.0.1:${leafPort}" }` })
  const config = `jetstream: false\nleafnodes { remotes: [{ url: "nats://127.0.0.1:${leafPort}" }] }`
  const leaf = await serverFor(t, { config })
  await until(async () => (await leaf.monitor('/leafz'))?.leafnodes === 1 || undefined)
  const env = { NATS_URL: leaf.url, PERDURE_NATS_DOMAIN: 'hub', SHARDS: '1', PERDURE_PATH: directoryFor(t) }
  await using service = await new OrderService(env).start()
  await buy(service, 'o-1')
  await untilDecided({ servers: hub.url }, ['o-1'])
})

test('the certificate authority is replaced under load: no order is lost, and no member restarts', async t => {
  const directory = directoryFor(t)
  await mkdir(join(directory, 'new'))
  const [files, next] = [await certificatesIn(directory), await certificatesIn(join(directory, 'new'))]
  const nats = await startNatsCluster({ advertises: true, cores: 1, tls: { ...files.server, ca: files.ca } })
  t.after(() => nats.stop())
  const env = {
    NATS_URL: `tls://localhost:${nats.servers[0]!.port}`,
    NATS_CA: files.ca,
    NATS_CERT: files.client.cert,
    NATS_KEY: files.client.key,
    REPLICAS: '3',
    SHARDS: '1',
  }
  await using first = await new OrderService({ ...env, PERDURE_PATH: join(directory, 'first') }).start()
  await using second = await new OrderService({ ...env, PERDURE_PATH: join(directory, 'second') }).start()

  const orderIds: string[] = []
  let isSelling = true
  const sell = async (service: OrderService, prefix: string) => {
    for (let count = 0; isSelling; count++) {
      await buy(service, `${prefix}-${count}`)
      orderIds.push(`${prefix}-${count}`)
      await sleep(200)
    }
  }
  const sale = Promise.all([sell(first, 'a'), sell(second, 'b')])
  const untilBothSell = async () => {
    const from = orderIds.length
    await until(() => new Set(orderIds.slice(from).map(id => id[0])).size === 2 || undefined)
  }
  try {
    await untilBothSell()
    await appendFile(files.ca, await readFile(next.ca))
    for (const server of nats.servers) {
      process.kill(server.pid, 'SIGHUP')
      await until(async () => /Reloaded server configuration/.exec(await server.logs()) ?? undefined)
    }
    for (const owner of ['server', 'client'] as const) {
      await rename(next[owner].cert, files[owner].cert)
      await rename(next[owner].key, files[owner].key)
    }
    for (const server of nats.servers) {
      await server.restart()
      await nats.ready()
      await untilBothSell()
    }
  } finally {
    isSelling = false
    await sale
  }

  // A client that trusts only the new authority shows that the servers have changed their certificates.
  const tls = { caFile: next.ca, certFile: files.client.cert, keyFile: files.client.key }
  await untilDecided({ servers: nats.urls, tls }, orderIds)
  for (const service of [first, second]) {
    await untilEqual(async () => (await fetch(`${service.url}/readyz`)).status, 200)
    assert.doesNotMatch(service.output, /certificate/)
  }
})
