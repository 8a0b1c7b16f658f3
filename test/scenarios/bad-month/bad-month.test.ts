/** A month of outages, faulty deploys, cancellations, repeated webhooks and killed processes, which no operator attends. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { untilCostly } from '#test/support/until.ts'
import { type Build, visitor } from './checkout.ts'
import { processesOf } from './fleet.ts'
import { CANCEL_POINTS, type Order, readOrders } from './orders.ts'
import { checkout, Shop } from './shop.ts'

const MINUTE = 60_000
const DAY = 24 * 60 * MINUTE
/** Enough orders are left for the last day to have a refund, at which a process is killed. */
const [ORDERS, DAILY_ORDERS, OUTAGE_ORDERS] = isSoak ? [2_000, 60, 3] : [215, 4, 1]

async function read<Body>({ client }: Shop, route: string): Promise<Body> {
  const response = await client.fetch(new Request(`http://localhost${route}`))
  if (!response.ok) assert.fail(await response.text())
  return (await response.json()) as Body
}

/** The keys of the orders that Problems lists under a kind. */
async function listedAs(shop: Shop, kind: string): Promise<string[]> {
  const { problems } = await read<{ problems: { id: string; kind: string }[] }>(shop, '/problems')
  const keys = []
  for (const { id } of problems.filter(problem => problem.kind === kind)) {
    const { actors } = await read<{ actors: { id: string }[] }>(
      shop,
      `/actors?type=checkout&problem=${id}&limit=500`,
    )
    keys.push(...actors.map(actor => actor.id.replace('checkout/', '')))
  }
  return keys
}

const untilListed = (shop: Shop, kind: string) =>
  untilCostly(async () => (await listedAs(shop, kind)).length || undefined)

async function ordinaryDays(shop: Shop, count: number): Promise<void> {
  for (let day = 0; day < count; day++) await shop.pass(DAY, DAILY_ORDERS)
}

async function sixHoursOfOutage(shop: Shop): Promise<number> {
  shop.isGatewayDown = true
  await shop.pass(0, DAILY_ORDERS)
  for (let quarter = 1; quarter <= 24; quarter++) await shop.pass(15 * MINUTE, OUTAGE_ORDERS)
  const retrying = await untilListed(shop, 'retrying')
  await shop.pass(0, DAILY_ORDERS, 'reserve')
  shop.isGatewayDown = false
  await shop.pass(15 * MINUTE, 0)
  return retrying
}

/** The webhooks of a whole day arrive in that hour. */
async function anHourOf(shop: Shop, build: Build): Promise<number> {
  await shop.fleet.advance(DAY - 60 * MINUTE)
  await shop.fleet.deploy(build)
  await shop.pass(0, 12)
  await shop.pass(60 * MINUTE, 12, build === 'typeError' ? 'reserve' : undefined)
  const suspended = await untilListed(shop, 'suspended')
  await shop.fleet.deploy('good')
  return suspended
}

/**
 * The test's clock jumps by a day at a time. If a jump overtakes an attempt that a kill has interrupted, the call is
 * paused, as after a real day of downtime. These providers never forget a key, so such a call can safely go on.
 */
async function repeatPausedCalls(t: TestContext, shop: Shop): Promise<void> {
  for (const key of await listedAs(shop, 'paused')) {
    const order = shop.client.actor(checkout, key)
    t.diagnostic(`a call of ${key} was paused`)
    for (const { id, state } of await order.pending())
      if (state === 'paused') await order.settle(id, { as: 'sameKey', reason: 'the provider keeps its keys' })
  }
}

/** Resolves with the orders that stay suspended. */
async function liveThroughMonth(t: TestContext, shop: Shop, orders: readonly Order[]): Promise<string[]> {
  await ordinaryDays(shop, 7)
  await shop.pass(DAY, DAILY_ORDERS, 'charge')
  await ordinaryDays(shop, 7)
  t.diagnostic(`${await sixHoursOfOutage(shop)} orders waited for the gateway`)
  await ordinaryDays(shop, 3)
  t.diagnostic(`the TypeError suspended ${await anHourOf(shop, 'typeError')}`)
  await untilCostly(async () => (await listedAs(shop, 'suspended')).length === 0 || undefined)
  await ordinaryDays(shop, 4)
  t.diagnostic(`the changed step suspended ${await anHourOf(shop, 'changedStep')}`)
  await ordinaryDays(shop, 5)
  await shop.pass(DAY, orders.length, 'refund')
  // The last deadlines pass.
  await ordinaryDays(shop, 18)

  const changed = orders.filter(order => order.callsOf('screen').length > 0).map(({ id }) => id)
  let active: string[] = []
  return untilCostly(
    async () => {
      await repeatPausedCalls(t, shop)
      await shop.pass(DAY, 0)
      active = []
      for await (const { key } of shop.client.list(checkout, { status: 'active' })) active.push(key)
      const suspended = await listedAs(shop, 'suspended')
      return active.every(key => changed.includes(key) && suspended.includes(key)) ? active : undefined
    },
    () => active.join(),
  )
}

/** Undefined for a shipment close to the deadline, which begins when the charge is recorded. */
function mustShip(order: Order): boolean | undefined {
  if (order.isDeclined || order.cancelsAt !== undefined) return false
  if (order.reportedAt < order.placedAt + 13.9 * DAY) return true
  return order.reportedAt > order.callsOf('charge').at(-1)!.at + 16 * DAY ? false : undefined
}

/** Resolves with whether the order was shipped. */
async function assertSettled({ client }: Shop, order: Order): Promise<boolean> {
  const { id, cents, charges, paidCents, isReserved } = order
  const { status, output } = (await client.actor(checkout, id).getSnapshot())!
  const isShipped = status === 'done'
  const about = `${status}: ${JSON.stringify(order)}`
  assert.equal(isShipped, mustShip(order) ?? isShipped, about)
  assert.deepEqual([paidCents, isReserved], isShipped ? [cents, true] : [0, false], about)
  if (isShipped) assert.deepEqual([charges, output], [1, { receipt: `receipt-${id}`, tracking: `BR-${id}` }])
  return isShipped
}

async function badMonth(t: TestContext, servers?: string): Promise<void> {
  const { title, orders } = await readOrders(ORDERS)
  const { path, remove } = temporaryDirectory()
  const shop = new Shop(orders, processesOf(path, servers))
  try {
    await shop.fleet.deploy('good')
    const place = servers === undefined ? { path } : { servers }
    shop.client = await connect({
      authorize: () => true,
      ...place,
      actors: [checkout, visitor],
      limits: testLimits,
    })
    const suspended = await liveThroughMonth(t, shop, orders)

    const ended = orders.filter(({ id }) => !suspended.includes(id))
    let shipped = 0
    for (const order of ended) if (await assertSettled(shop, order)) shipped++
    for (const { id, calls } of orders) {
      const [names, keys] = [new Set(calls.map(call => call.name)), new Set(calls.map(call => call.key))]
      assert.equal(keys.size, names.size, `each step of ${id} has one key`)
    }
    const canceledAt = new Set(ended.filter(order => order.cancellation).map(order => order.cancelsAt))
    assert.deepEqual(canceledAt, new Set(CANCEL_POINTS))
    assert.ok(
      ended.some(order => order.paidCents > 0 && order.callsOf('charge').length > 10),
      'an order was shipped after more than ten attempts',
    )
    t.diagnostic(
      `${title}: ${shipped} shipped, ${ended.length - shipped} undone, ${suspended.length} suspended`,
    )
  } finally {
    await shop.client?.close()
    await shop.fleet.stop()
    remove()
  }
}

test('after a bad month in a cluster each order is shipped and charged once, or refunded and released', async t => {
  const server = await startNatsServer()
  t.after(() => server.stop())
  await badMonth(t, server.url)
})

// Outside a soak, the month of on-call.test.ts is the embedded one.
if (isSoak) test('also in an embedded runtime', t => badMonth(t))
