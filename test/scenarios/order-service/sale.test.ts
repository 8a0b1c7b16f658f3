/**
 * A sale: far more purchases come at once than are stored at a time, and none is lost or charged twice. A sale of this
 * size does not show whether webhooks keep up with the purchases: test/bench/sale.ts measures that in a longer one,
 * and purchase-queue.test.ts tests the limit that makes room for them.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { LIVE_SETTINGS, OrderService } from '#test/support/order-service.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { Providers } from './providers.ts'

const ORDERS = isSoak ? 3_000 : 240
const CALLERS = isSoak ? ORDERS : 80
const { path, remove } = temporaryDirectory()
after(remove)

async function settingsFor(providers: Providers): Promise<NodeJS.ProcessEnv> {
  const { GATEWAY_URL, SHOP_WEBHOOK_URL, SHOP_WEBHOOK_SECRET } = await providers.listenWithShop()
  return { ...LIVE_SETTINGS, GATEWAY_URL, SHOP_WEBHOOK_URL, SHOP_WEBHOOK_SECRET }
}

/** Repeats a purchase until it is stored, and returns how often it was refused. Only a killed member may not answer. */
async function buy(services: readonly OrderService[], orderId: string, turn: number): Promise<number> {
  const body = JSON.stringify({ orderId, customer: orderId, amount: 20 })
  for (let refusals = 0; ;) {
    const running = services.filter(({ url }) => url)
    const service = running[turn % running.length]!
    const response = await fetch(`${service.url}/orders`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', authorization: `Bearer ${service.env.SHOP_TOKEN}` },
      body,
    }).catch(error => {
      if (service.url) throw error
    })
    await response?.body?.cancel().catch(() => {})
    if (!response) continue
    if (response.status === 202) return refusals
    assert.deepEqual([response.status, response.headers.get('retry-after')], [503, '1'])
    refusals++
    await delay(1_000)
  }
}

async function holdSale(
  t: TestContext,
  { ledger, webhooks }: Providers,
  services: OrderService[],
): Promise<void> {
  await buy(services, 'first', 0)
  await until(() => webhooks.size === 3 || undefined)
  const ids: string[] = []
  const refusals: number[] = []
  const keepBuying = async () => {
    while (ids.length < ORDERS) {
      const turn = ids.length
      const id = `o-${turn}`
      ids.push(id)
      refusals.push(await buy(services, id, turn))
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, keepBuying))
  t.diagnostic(
    `${refusals.filter(Boolean).length} of ${ids.length} purchases were refused; ${ledger.size} charges and ${webhooks.size} webhooks came before the last was stored`,
  )
  const expected = 3 * (ids.length + 1)
  while (webhooks.size < expected) {
    const { size } = webhooks
    await until(() => webhooks.size > size || undefined)
  }
  assert.deepEqual(Array.from(ledger.values(), ({ orderId }) => orderId).sort(), ['first', ...ids].sort())
}

test('embedded, each purchase of a sale is charged once, and all its webhooks arrive', async t => {
  await using providers = new Providers()
  await using service = new OrderService({
    ...(await settingsFor(providers)),
    PERDURE_PATH: join(path, 'alone'),
  })
  await holdSale(t, providers, [await service.start()])
  assert.deepEqual((await service.get('/dead-letters')).deadLetters, [])
})

test('the same holds on two members, one of which is killed', async t => {
  await using providers = new Providers()
  const env = { ...(await settingsFor(providers)), NATS_URL: (await serverFor(t)).url }
  await using a = new OrderService({ ...env, PERDURE_PATH: join(path, 'a') })
  await using b = new OrderService({ ...env, PERDURE_PATH: join(path, 'b') })
  await Promise.all([a.start(), b.start()])
  assert.match(a.output + b.output, /The cluster 'perdure' is new/)
  await untilCostly(async () => /shards\{role="owner"\} 2/.exec(await a.metrics())?.[0])
  const killed = until(() => providers.ledger.size > ORDERS / 4 || undefined).then(() => a.stop('SIGKILL'))
  await Promise.all([holdSale(t, providers, [a, b]), killed])
})
