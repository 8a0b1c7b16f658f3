/** A month of trouble that does not heal by itself. An operator ends all of it from the command line, and nothing is deployed. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Client, connect } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import { type Call, sagaCheckoutOf, visitor } from './checkout.ts'
import { type Caller, Fleet, processesOf } from './fleet.ts'
import { Gateway } from './gateway.ts'
import { Operator } from './operator.ts'
import { type Order, readOrders } from './orders.ts'
import { wakeShards } from './shop.ts'
import type { Response, Setting } from './shop-child.ts'

const MINUTE = 60_000
const DAY = 24 * 60 * MINUTE
const [ORDERS, DAILY_ORDERS] = isSoak ? [2_000, 70] : [400, 14]
/** At either size, each occurs before the outage and after it. */
const ERRORS = isSoak ? { errorBefore: 701, errorAfter: 499 } : { errorBefore: 141, errorAfter: 101 }
/** One of that many orders has each fate. With `byHand`, support refunds it in the gateway's dashboard, and it is never shipped. */
const FATES = { ...ERRORS, decline: 41, lostReply: 29, byHand: 53, canceled: 23 }
type Fate = keyof typeof FATES

const checkout = sagaCheckoutOf(() => Promise.reject(new Error('a client runs no step')))

class Month {
  client!: Client
  readonly gateway = new Gateway()
  readonly fleet: Fleet
  readonly fates = new Map<string, Fate | undefined>()
  /** Kills the next process that charges, between the effect and the reply. */
  killsNext = false
  readonly #orders: Map<string, Order>
  readonly #future: Order[]
  /** The orders for which the carrier, the customer or support has yet to act. */
  readonly #open = new Set<Order>()
  /** The orders whose charge needs no more than another attempt. */
  readonly #unanswered = new Set<string>()
  #restart: Promise<void> | undefined

  constructor(orders: readonly Order[], processes: readonly Setting['options'][]) {
    this.#orders = new Map(orders.map(order => [order.id, order]))
    this.#future = [...orders]
    this.fleet = new Fleet(processes, async (call, caller) => this.#serve(call, caller))
    for (const [number, { id }] of orders.entries()) {
      const fate = (Object.keys(FATES) as Fate[]).find(name => (number + 1) % FATES[name] === 0)
      this.fates.set(id, fate)
      if (fate && fate !== 'byHand' && fate !== 'canceled') this.gateway.mishaps.set(id, fate)
    }
  }

  ships({ id, shipsAfterMs }: Order): boolean {
    return shipsAfterMs < 12 * DAY && !['decline', 'byHand', 'canceled'].includes(this.fates.get(id) ?? '')
  }

  async days(count: number): Promise<void> {
    for (let day = 0; day < count; day++) {
      await Promise.all([...this.#open].map(order => this.#followUp(order)))
      await this.place(DAILY_ORDERS)
      await this.#pass(20 * MINUTE)
      if (this.gateway.state === 'up') await until(() => this.#unanswered.size === 0 || undefined)
      await this.#pass(DAY - 20 * MINUTE)
    }
  }

  async place(count: number): Promise<void> {
    const added = this.#future.splice(0, count)
    for (const order of added) {
      order.placedAt = this.fleet.aheadMs
      this.#open.add(order)
    }
    await Promise.all(added.map(({ id, cents }) => this.client.actor(checkout, id).start({ cents }, { id })))
    await until(() => added.every(order => order.callsOf('charge').length > 0) || undefined)
    await this.#restart
  }

  async #pass(ms: number): Promise<void> {
    await this.fleet.advance(ms)
    await wakeShards(this.client)
  }

  async #followUp(order: Order): Promise<void> {
    const { id, placedAt, shipsAfterMs } = order
    const [actor, fate] = [this.client.actor(checkout, id), this.fates.get(id)]
    if (this.ships(order) && placedAt + shipsAfterMs > this.fleet.aheadMs) return
    this.#open.delete(order)
    if (this.ships(order)) await actor.send({ type: 'SHIPPED', tracking: `BR-${id}` }, { id: 'shipped' })
    else if (fate === 'canceled') await actor.cancel('by the customer')
    else if (fate === 'byHand') this.gateway.refund(id)
  }

  #serve(call: Call, caller: Caller): Response {
    const order = this.#orders.get(call.order)!
    order.calls.push({ ...call, at: this.fleet.aheadMs })
    if (call.name !== 'charge' && call.name !== 'refund') {
      order.apply(call)
      return {}
    }
    const isNew = order.calls.length === 2 && this.gateway.state === 'up'
    if (isNew && this.fates.get(order.id) === 'lostReply') this.#unanswered.add(order.id)
    else this.#unanswered.delete(order.id)
    if (isNew && this.killsNext) {
      this.killsNext = false
      this.#restart = caller.kill()
    }
    return this.gateway.request(call, this.fleet.aheadMs)
  }
}

async function liveThrough(month: Month, operator: Operator): Promise<void> {
  await month.days(5)
  month.killsNext = true
  await month.days(5)
  await until(async () => (await operator.isAlerted('paused')) || undefined)
  await operator.visit()
  await month.days(6)

  month.gateway.state = 'mute'
  await month.place(3)
  month.gateway.state = 'down'
  await month.days(3)
  month.gateway.state = 'up'
  // By now the gateway has forgotten the keys of the charges that it did not confirm.
  await month.days(2)
  await operator.visit()

  // The last orders come, and the last deadlines pass. A charge that is settled late has its own deadline still before it.
  await month.days(9)
  for (let visits = 0; (await month.client.count(checkout, { status: 'active' })) > 0; visits++) {
    assert.ok(visits < 10, 'orders are left that the operator cannot end')
    await operator.visit()
    await month.days(16)
  }
  await until(async () => !(await operator.isAlerted()) || undefined)
}

async function assertEnded(month: Month, order: Order): Promise<void> {
  const { id, cents, isReserved } = order
  const { status, output } = (await month.client.actor(checkout, id).getSnapshot())!
  const { charges, refunds } = month.gateway.recordOf(id)
  const about = JSON.stringify({ status, output, fate: month.fates.get(id), charges, refunds, order })
  if (month.ships(order))
    return assert.deepEqual(
      [output, charges, refunds, isReserved],
      [`receipt-${id}`, [cents], 0, true],
      about,
    )
  assert.ok(status !== 'error' && charges.length === refunds && !isReserved, about)
}

async function onCall(t: TestContext, servers?: string): Promise<void> {
  const { title, orders } = await readOrders(ORDERS)
  const { path, remove } = temporaryDirectory()
  const month = new Month(
    orders,
    processesOf(path, servers).map(options => ({ ...options, metrics: true })),
  )
  const operator = new Operator(month.fleet, month.gateway, servers ? ['--nats', servers] : ['--path', path])
  try {
    await month.fleet.deploy('saga')
    const place = servers === undefined ? { path } : { servers }
    month.client = await connect({ ...place, actors: [checkout, visitor], limits: testLimits })
    await liveThrough(month, operator)
    for (const order of orders) await assertEnded(month, order)
    for (const command of [
      'charge done',
      'charge newKey',
      'all charge newKey',
      'all charge failed',
      'all refund done',
    ])
      assert.ok(operator.settled.includes(command), `${command} in ${operator.settled}`)
    const shipped = orders.filter(order => month.ships(order)).length
    t.diagnostic(
      `${title}: ${shipped} shipped, ${orders.length - shipped} undone, by ${operator.settled.length} commands`,
    )
  } finally {
    await month.client?.close()
    await month.fleet.stop()
    remove()
  }
}

test('with an operator on call, each order is shipped and charged once, or refunded and released', t =>
  onCall(t))

// Outside a soak, the month of bad-month.test.ts is the one in a cluster.
if (isSoak)
  test('also in a cluster', async t => {
    const server = await startNatsServer()
    t.after(() => server.stop())
    await onCall(t, server.url)
  })
