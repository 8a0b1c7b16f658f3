/** A shop moves from one process to a cluster, and in the soak to more shards, by following docs/orders/cluster.md. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { ComposeProject } from './compose.ts'
import { Providers } from './providers.ts'

const commandBlocks = blocksOf(readPage('docs/orders/cluster.md')).filter(({ language }) => language === 'sh')
const [startNats, move, addShards] = commandBlocks.map(({ code }) => code)
const PAID = { type: 'PAYMENT_APPROVED' }

interface Story {
  /** The state in which the order is moved, and its id. */
  readonly state: string
  /** The provider's call that fails from this order on, until the old process has stopped. */
  readonly failing?: string
  /** What the shop sends once the order is booked. */
  readonly afterBooking?: object
  readonly outcome?: string
}

/** Each state in which an order can wait. The others last only until the next commit. */
const stories: Story[] = [
  { state: 'awaitingPurchase' },
  { state: 'awaitingPayment' },
  { state: 'reviewing' },
  { state: 'rejected', outcome: 'rejected' },
  { state: 'delivered', afterBooking: { type: 'DELIVERED' } },
  { state: 'cancelled', afterBooking: { type: 'CANCEL' }, outcome: 'cancelled' },
  { state: 'awaitingCarrier' },
  { state: 'partlyShipped', afterBooking: { type: 'HANDED_TO_CARRIER', shipment: 's1' } },
  { state: 'inTransit', failing: 'shop', afterBooking: { type: 'HANDED_TO_CARRIER' } },
  { state: 'compensating', failing: 'refund', afterBooking: { type: 'CANCEL' }, outcome: 'cancelled' },
  { state: 'booking', failing: 'book' },
  { state: 'notifying', failing: 'notify' },
  { state: 'charging', failing: 'charge' },
  { state: 'assessing', failing: 'score' },
]

function purchaseOf(orderId: string): object {
  const price = orderId === 'reviewing' ? 60 : 10
  const items = ['s1', 's2'].map(seller => ({ sku: 'a', seller, price }))
  const payments = [{ type: 'credit_card', value: orderId === 'rejected' ? 1 : 2 * price }]
  return { type: 'PURCHASED', customer: orderId, items, payments }
}

async function send(service: OrderService, orderId: string, message: object): Promise<void> {
  await untilCostly(async () => (await service.post({ orderId, ...message })) === 202 || undefined)
}

async function waitForState(service: OrderService, orderId: string, state: string): Promise<void> {
  await untilCostly(
    async () => {
      assert.match(JSON.stringify((await service.get(`/orders/${orderId}`)).state), new RegExp(`"${state}"`))
      return true
    },
    () => `${orderId}\n${service.output.slice(-2_000)}`,
  )
}

async function placeOrders(service: OrderService, { outages }: Providers): Promise<void> {
  for (const { state, failing, afterBooking } of stories) {
    if (failing)
      outages.push({
        call: failing,
        after: 0,
        ms: Number.POSITIVE_INFINITY,
        fail: response => response.writeHead(503).end(),
      })
    if (state !== 'awaitingPurchase') await send(service, state, purchaseOf(state))
    if (state !== 'awaitingPayment') await send(service, state, PAID)
    if (afterBooking) {
      await waitForState(service, state, 'awaitingCarrier')
      await send(service, state, afterBooking)
    }
    await waitForState(service, state, state)
  }
}

test('orders in every state, an open review and undelivered webhooks move to a cluster', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using providers = new Providers()
  const dotEnv = {
    ...(await providers.listenWithShop()),
    ...{ LLM_URL: '', LLM_MODEL: '', CURRENCY: 'EUR', REVIEW_FROM_AMOUNT: '100' },
    ...{ SHOP_TOKEN: 'shop', STAFF_TOKEN: 'staff', NATS_TOKEN: '12e4ab' },
  }
  const webhooksOf = (id: string) =>
    [...providers.webhooks.values()].flatMap(({ orderId, type }) => (orderId === id ? type : []))
  await using old = new OrderService(
    { ...dotEnv, PERDURE_PATH: join(path, 'shop/data') },
    { isBundled: true },
  )
  await using project = new ComposeProject(join(path, 'shop'), dotEnv)
  const member = (number: number) => project.members.get(`orders-${number}`)!
  await old.start()
  await project.run(startNats!)
  await placeOrders(old, providers)
  assert.equal(await old.stop('SIGTERM'), 0)
  assert.deepEqual(webhooksOf('inTransit'), [])
  providers.outages.length = 0

  assert.match(await project.run(move!), /^SHARD.*\n +0 .*\n$/)
  await until(() => webhooksOf('inTransit').includes('BOOKED') || undefined)
  assert.doesNotMatch(member(1).output + member(2).output, /is new|waits for an operator/)
  await send(member(1), 'awaitingPurchase', purchaseOf('awaitingPurchase'))
  await waitForState(member(2), 'awaitingPurchase', 'awaitingCarrier')

  if (isSoak) {
    await project.run(addShards!)
    assert.match(await project.run('npx perdure shards --cluster-name orders2'), /^ +3 /m)
  }
  assert.match(JSON.stringify(await untilCostly(() => member(2).get('/reviews'))), /"orderId":"reviewing"/)
  assert.equal(
    await member(2).post({ type: 'APPROVE', by: 'ann' }, 'staff', '/actors/order/reviewing/send'),
    200,
  )
  await send(member(1), 'awaitingPayment', PAID)
  for (const { state: id, outcome = 'delivered', afterBooking } of stories) {
    // A shop repeats what it is unsure of.
    await send(member(1), id, purchaseOf(id))
    if (outcome === 'delivered') {
      if (!afterBooking) await waitForState(member(2), id, 'awaitingCarrier')
      await send(member(2), id, { type: 'DELIVERED' })
    }
    await waitForState(member(1), id, outcome)
  }
  for (const { state: id, outcome } of stories) {
    await until(() => webhooksOf(id).includes('SETTLED') || undefined)
    const told = webhooksOf(id).filter(type => ['DECIDED', 'CHARGED', 'SETTLED'].includes(type))
    assert.equal(told.join(), outcome === 'rejected' ? 'DECIDED,SETTLED' : 'DECIDED,CHARGED,SETTLED', id)
  }
  const idsIn = (calls: Map<string, { orderId: string }>) =>
    Array.from(calls.values(), call => call.orderId).sort()
  assert.deepEqual(
    idsIn(providers.ledger),
    stories
      .map(({ state }) => state)
      .filter(id => id !== 'rejected')
      .sort(),
  )
  assert.deepEqual(idsIn(providers.refunds), ['cancelled', 'compensating'])

  await t.test('the probe port serves no orders, and its metrics show a lost replica', async () => {
    const url = `http://127.0.0.1:${member(1).env.PROBE_PORT}`
    assert.equal((await fetch(`${url}/orders/delivered`)).status, 404)
    const waitForMissing = (count: number) =>
      untilCostly(async () => {
        const metrics = await (await fetch(`${url}/metrics`)).text()
        return metrics.includes(`_JOURNAL"} ${count}`) || undefined
      })
    await waitForMissing(0)
    await project.run('docker compose stop nats-3')
    await waitForMissing(1)
  })
})
