/** The rules of `examples/cells` that need days to pass. Each cell is a runtime in virtual time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { instantServices } from '#apps/demo/instant-services.ts'
import type { OrderCommand } from '#apps/demo/order-record.ts'
import { riskProfile } from '#apps/orders/actors/definitions.ts'
import type { OrderEvent } from '#apps/orders/actors/order/events.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { botPurchases } from '#examples/cells/bot.ts'
import { forwardFraudReports, relays } from '#examples/cells/fraud-reports.ts'
import { order, orderActors } from '#examples/cells/order-cell.ts'
import { profileActors, signalProfile } from '#examples/cells/profile-cell.ts'
import { connectToProfileCells, type WithProfileCell } from '#examples/cells/profile-clients.ts'
import { cellOf } from '#examples/cells/routing.ts'
import type { Client } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { untilEqual } from '#test/support/until.ts'

const NOON = Date.UTC(2026, 0, 1, 12)
const CARD = 'card.x'
const limits = { retentionSweepMs: 86_400_000 }

async function startProfileCell(t: TestContext) {
  const cell = await createTestRuntime({ actors: profileActors, limits })
  t.after(() => cell.close())
  const card = async () => (await cell.actor(signalProfile, CARD).getSnapshot())?.context
  return { cell, card, withCell: connectToProfileCells([async () => cell]) }
}

async function startOrderCell(t: TestContext, withProfileCell: WithProfileCell) {
  const cell = await createTestRuntime({
    actors: orderActors,
    services: { ...instantServices, withProfileCell },
    limits,
  })
  t.after(() => cell.close())
  return cell
}

async function buy(cell: Client, n = 0) {
  const { orderId, event } = botPurchases(n + 1, 'x', NOON)[n]!
  await cell.actor(order, orderId).send(event as OrderEvent)
  return cell.actor(order, orderId)
}

async function report(cell: Client): Promise<void> {
  await cell.actor(relays[1]!, CARD).send({ type: 'CHARGEBACK', at: NOON, count: 1 })
}

test('a question whose answer was lost counts once, although it is repeated days later', async t => {
  const profiles = await startProfileCell(t)
  let losesAnswers = true
  const withLostAnswers = {
    actor: (definition: typeof signalProfile, key: string) => ({
      async ask(...question: Parameters<ReturnType<Client['actor']>['ask']>) {
        await profiles.cell.actor(definition, key).ask(question[0] as never, { id: question[1]?.id })
        throw Object.assign(new Error('the answer was lost'), { name: 'NonRetryableError' })
      },
    }),
  } as unknown as Client
  const orders = await startOrderCell(t, (_, request) =>
    request(losesAnswers ? withLostAnswers : profiles.cell),
  )
  const placed = await buy(orders)
  await untilEqual(async () => (await profiles.card())?.orders.month, 1)

  // A profile knows its latest ids whatever their age, so other orders must use the card meanwhile.
  const other = { type: 'PURCHASE', at: NOON, tag: 1 } as const
  for (let n = 0; n < 200; n++)
    await profiles.cell.actor(signalProfile, CARD).send(other, { id: `other-${n}` })
  // The retries pause after six days.
  await profiles.cell.advance('6d')
  losesAnswers = false
  await orders.advance('1m')
  const { context } = await placed.waitFor(state => state.context.verdict !== undefined)
  assert.equal(context.outcome, undefined, 'the errors have not canceled the order')
  assert.equal((await profiles.card())?.orders.month, 201)
  const customer = await profiles.cell.actor(riskProfile, context.purchase!.customer).getSnapshot()
  assert.equal(customer?.context.purchases.length, 1)
})

test('the profile of a signal that has expired, and is not yet deleted, begins anew', async t => {
  const profiles = await startProfileCell(t)
  const orders = await startOrderCell(t, profiles.withCell)
  await forwardFraudReports(orders, 'orders-0', profiles.withCell)
  async function expire(): Promise<void> {
    await profiles.cell.advance('121d')
    assert.equal((await profiles.cell.actor(signalProfile, CARD).getSnapshot())?.value, 'expired')
  }
  await (await buy(orders)).waitFor(state => state.context.verdict !== undefined)

  await expire()
  await (await buy(orders, 1)).waitFor(state => state.context.verdict !== undefined)
  assert.equal((await profiles.card())?.orders.month, 1)

  await expire()
  await report(orders)
  await untilEqual(async () => (await profiles.card())?.chargebacks.month, 1)
})

test('two cells that report a chargeback under the same idempotency key both count', async t => {
  const profiles = await startProfileCell(t)
  // In virtual time, both cells publish their first event at the same moment.
  for (const name of ['orders-0', 'orders-1']) {
    const orders = await startOrderCell(t, profiles.withCell)
    await forwardFraudReports(orders, name, profiles.withCell)
    await report(orders)
  }
  await untilEqual(async () => (await profiles.card())?.chargebacks.month, 2)
})

test('an order that asks about earlier fraud learns of a chargeback of its customer', async t => {
  const profiles = await startProfileCell(t)
  const orders = await startOrderCell(t, profiles.withCell)
  const { orderId, event } = botPurchases(1, 'x', NOON)[0]!
  await profiles.cell
    .actor(riskProfile, String(event.customer))
    .send({ type: 'CHARGEBACK', at: NOON, count: 1 })
  const purchase: OrderCommand['event'] = { ...event, intake: { reviewsAfterFraud: true } }
  const placed = orders.actor(order, orderId)
  await placed.send(purchase as OrderEvent)
  const { context } = await placed.waitFor(state => state.context.verdict !== undefined)
  assert.equal(context.verdict!.reasons[0]?.signal, 'earlierFraud')
})

test('the questions to a cell of profiles that is down leave room for the orders of other cells', async t => {
  const profiles = await startProfileCell(t)
  let unanswered = 0
  const ask = () => new Promise(() => unanswered++)
  const down = { actor: () => ({ ask }) } as unknown as Client
  const orders = await startOrderCell(t, connectToProfileCells([async () => down, async () => profiles.cell]))
  const purchases = botPurchases(2_200, 'x', NOON).map(
    ({ id, orderId, event }): OrderCommand => ({ id, orderId, event: { ...event, intake: {} } }),
  )
  const ofCell = (cell: number) => purchases.filter(({ event }) => cellOf(String(event.customer), 2) === cell)
  const place = ({ orderId, event }: OrderCommand) => orders.actor(order, orderId).send(event as OrderEvent)
  assert.ok(ofCell(0).length > 1_000, 'more questions than `activitiesRunningMax`')
  await Promise.all(ofCell(0).map(place))

  const other = ofCell(1)[0]!
  await place(other)
  await untilEqual(
    async () => (await orders.actor(order, other.orderId).getSnapshot())?.context.verdict?.decision,
    'accept',
  )
  assert.equal(unanswered, 500)
})

test('requests that have been answered or have failed leave room for further ones', async t => {
  const { withCell } = await startProfileCell(t)
  const fail = () => Promise.reject(new Error('the cell is down'))
  // Each kind of request is made more often than the limit of 500 open ones.
  for (let n = 0; n < 600; n++) {
    assert.equal(await withCell(CARD, async () => n), n)
    await assert.rejects(withCell(CARD, fail), /the cell is down/)
  }
})

test('with any number of cells, each cell fills all its shards evenly', () => {
  const shards = 16
  for (const type of ['order', 'risk-profile', 'signal-profile'])
    for (const cells of [1, 2, 3, 4, 6, 16]) {
      const counts = new Array<number>(cells * shards).fill(0)
      for (let n = 0; n < 100 * counts.length; n++)
        counts[cellOf(`key-${n}`, cells) * shards + shardOf(`${type}/key-${n}`, shards)]!++
      assert.ok(Math.min(...counts) > 60, `${cells} cells of ${type}: ${Math.min(...counts)} of 100`)
    }
})
