/**
 * The storm's long outage of the shop's webhook, on three members with default options. More entries fail than a
 * consumer group has room for. Meanwhile an operator pauses the cluster, and makes a rolling deploy. After the shop is
 * back, its firewall refuses one member. The shop must get every entry, in order for each order.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { OrderEntry } from '#apps/orders/actors/order/events.ts'
import { PENDING_MAX } from '#runtime/features/consumer-groups/group-offsets.ts'
import type { GroupState } from '#runtime/features/consumer-groups/group-state.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { connectionTo, jetstreamOf, serverFor, streamFor } from '#test/support/nats/nats-fixture.ts'
import { OrderService } from '#test/support/order-service.ts'
import { untilCostly } from '#test/support/until.ts'
import { Providers } from './providers.ts'

const SHARDS = 6
const PURCHASE = {
  type: 'PURCHASED',
  items: [{ sku: 'a', price: 20 }],
  payments: [{ type: 'card', value: 20 }],
}
const { path, remove } = temporaryDirectory()
after(remove)

test('webhooks outlast a long outage with a pause and a deploy, and a member that cannot reach the shop', async t => {
  await using providers = new Providers()
  const { url } = await serverFor(t)
  const nats = await connectionTo(t, url)
  const js = jetstreamOf(nats)
  await streamFor(nats, { name: 'SHOP', subjects: ['orders.raw'] })
  const env = await providers.listenWithShop()
  const memberNamed = (name: string) =>
    new OrderService(
      {
        ...{ ...env, NATS_URL: url, SHARDS: `${SHARDS}`, PERDURE_PATH: join(path, name) },
        SHOP_WEBHOOK_URL: `${env.SHOP_WEBHOOK_URL}?from=${name}`,
      },
      { isBundled: true },
    )
  await using a = memberNamed('a')
  await using b = memberNamed('b')
  await using c = memberNamed('c')
  const members = [a, b, c]
  await Promise.all(members.map(member => member.start()))
  await untilReady(members)

  /** By order, the entries that the shop must get. */
  const expected = new Map<string, string[]>()
  const send = (message: object) => js.publish('orders.raw', JSON.stringify(message))
  async function purchase(count: number): Promise<string[]> {
    const ids = Array.from({ length: count }, (_, n) => `o-${expected.size + n}`)
    for (const orderId of ids) {
      expected.set(orderId, ['DECIDED'])
      await send({ ...PURCHASE, orderId, customer: orderId })
    }
    return ids
  }
  async function pay(ids: readonly string[]): Promise<void> {
    const charges = providers.ledger.size + ids.length
    for (const orderId of ids) {
      expected.get(orderId)!.push('CHARGED', 'BOOKED')
      await send({ type: 'PAYMENT_APPROVED', orderId })
    }
    await untilGrownTo(charges, () => providers.ledger.size)
  }
  const untilAllDelivered = () =>
    untilGrownTo([...expected.values()].flat().length, () => providers.webhooks.size)
  const repeats = () => providers.answered.shop!.length - providers.webhooks.size
  const group = async () =>
    (await a.get<{ actor: { context: GroupState } }>('/actors/perdure:group/shop-orders')).actor.context
  const untilAllShardsClaimed = () =>
    untilCostly(async () => {
      await pay(await purchase(SHARDS))
      const { claims = [] } = await group()
      return claims.flatMap(({ shards }) => shards).length === SHARDS || undefined
    })

  await untilAllShardsClaimed()
  await untilAllDelivered()

  providers.isShopClosedTo = () => true
  const unpaid = await purchase(PENDING_MAX + 100)
  await t.test('the decisions that cannot be delivered fill the group', () =>
    untilGrownTo(PENDING_MAX, async () => (await group()).pending.filter(({ failures }) => failures).length),
  )

  await t.test('the cluster is paused and deployed while the group is full', async () => {
    assert.equal(await a.post({ reason: 'the shop is down' }, a.env.STAFF_TOKEN, '/pause'), 200)
    assert.equal(await a.post({}, a.env.STAFF_TOKEN, '/resume'), 200)
    for (const member of members) {
      assert.equal(await member.stop('SIGTERM'), 0)
      await member.start()
      await untilReady(members)
      await pay(unpaid.splice(0, 50))
    }
  })

  // An entry's backoff is now about as long as the outage was. Each further refusal would double that backoff, up to
  // five minutes, so the shop refuses a member only once the backlog has been delivered.
  await t.test('the backlog is delivered when the shop is back', async () => {
    providers.isShopClosedTo = () => false
    await untilAllDelivered()
  })

  await t.test('the other members deliver the entries of a member that the shop refuses', async () => {
    providers.isShopClosedTo = member => member === 'b'
    const refusedBefore = providers.refusedWebhooks
    await pay(unpaid.splice(0, 100))
    await untilAllDelivered()
    assert.ok(providers.refusedWebhooks > refusedBefore, 'the refused member has tried no webhook')
  })

  providers.isShopClosedTo = () => false
  await untilAllShardsClaimed()
  await untilAllDelivered()
  t.diagnostic(`${providers.webhooks.size} webhooks, and ${repeats()} repeats`)
  assertInOrder(providers.answered.shop!, expected)
  assert.deepEqual([(await group()).deadLettered, providers.badSignatures], [0, []])
})

/** Entries may be repeated, but must first come in their order, and an order's last entry must be the last to come. */
function assertInOrder(bodies: readonly string[], expected: ReadonlyMap<string, string[]>): void {
  const received = new Map([...expected.keys()].map(id => [id, [] as string[]]))
  for (const { orderId, type } of bodies.map(body => JSON.parse(body) as OrderEntry<string>))
    received.get(orderId)!.push(type)
  for (const [id, types] of received)
    assert.deepEqual(
      [id, [...new Set(types)], types.at(-1)],
      [id, expected.get(id), expected.get(id)!.at(-1)],
    )
}

/** Waits in parts, since the whole backlog may outlast one wait on a busy machine. */
async function untilGrownTo(goal: number, count: () => number | Promise<number>): Promise<void> {
  for (let reached = await count(); reached < goal; reached = await count())
    await untilCostly(
      async () => (await count()) > reached || undefined,
      () => `${reached} of ${goal}`,
    )
}

async function untilReady(members: readonly OrderService[]): Promise<void> {
  for (const { url } of members) await untilCostly(async () => (await fetch(`${url}/readyz`)).ok || undefined)
}
