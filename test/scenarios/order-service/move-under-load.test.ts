/** The order service moves from one shard to four, while HTTP, its stream and a plain NATS client keep sending. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { Sender, succeed, TROUBLES } from '#test/support/moves.ts'
import { connectionTo, jetstreamOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { Providers } from './providers.ts'

const INTERVAL_MS = 400
const NO_STREAM = /no responders/i

function purchaseOf(orderId: string) {
  return { orderId, customer: orderId, amount: 25 }
}

async function countEntries(service: OrderService, orderId: string, type: string): Promise<number> {
  const { entries } = await untilCostly(() =>
    service
      .get<{ entries: { command: { event?: { type: string } } }[] }>(`/actors/order/${orderId}/history`)
      .catch(error => (/NotFound/.test(error.message) ? { entries: [] } : Promise.reject(error))),
  )
  return entries.filter(({ command }) => command.event?.type === type).length
}

async function move(t: TestContext, trouble: string): Promise<void> {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const { url } = await serverFor(t)
  const nc = await connectionTo(t, url)
  const js = jetstreamOf(nc)
  await using providers = new Providers()
  const env = {
    ...(await providers.listenWithShop()),
    ...{
      LLM_URL: '',
      LLM_MODEL: '',
      SHOP_TOKEN: 'shop',
      STAFF_TOKEN: 'staff',
      NATS_URL: url,
      DRAIN_SECONDS: '0',
    },
  }
  const member = (name: string, PERDURE_CLUSTER_NAME: string, SHARDS: string) =>
    new OrderService(
      { ...env, PERDURE_PATH: join(path, name), PERDURE_CLUSTER_NAME, SHARDS },
      { isBundled: true },
    )
  await using first = await member('a', 'perdure', '1').start()
  await using second = member('b', 'perdure', '1')
  await using moved = member('c', 'orders2', '4')
  if (isSoak) await second.start()

  let target = first
  const post = async (id: string) => assert.equal(await target.post(purchaseOf(id)), 202)
  const approve = (id: string) =>
    js.publish(
      `${target.env.PERDURE_CLUSTER_NAME}.cmd.order.${id}`,
      JSON.stringify({ type: 'PAYMENT_APPROVED', at: Date.now() }),
    )
  await using http = new Sender('http', post, INTERVAL_MS)
  await using stream = new Sender(
    'stream',
    id => js.publish('orders.raw', JSON.stringify(purchaseOf(id))),
    INTERVAL_MS,
  )
  await using plain = new Sender('plain', approve, INTERVAL_MS)
  const senders = [http, stream, plain]
  await Promise.all(senders.map(sender => sender.untilAcknowledged()))

  const to = join(path, 'move')
  const wake = await TROUBLES[trouble]!({ url, nc, to, senders })
  await plain.untilRefused(NO_STREAM)
  await succeed('restore', to, '--move', '--nats', url, '--cluster-name', 'orders2', '--shards', '4')
  await moved.start()
  await wake?.()
  await http.untilRefused(/503/)
  target = moved
  await Promise.all(senders.map(sender => sender.untilAcknowledged()))
  await Promise.all(senders.map(sender => sender.stop()))
  assert.equal(await first.stop('SIGTERM'), 0, first.output)

  const findUntold = (ids: string[]) => {
    const told = [...providers.webhooks.values()].filter(({ type }) => type === 'CHARGED')
    return ids.filter(id => told.filter(({ orderId }) => orderId === id).length !== 1)
  }
  const untilCharged = (ids: string[]) =>
    until(
      () => findUntold(ids).length === 0 || undefined,
      () => `${findUntold(ids)}\n${moved.output}`,
    )
  const bought = [...http.acknowledged, ...stream.acknowledged]
  await untilCharged(bought)
  for (const id of bought) assert.equal(await countEntries(moved, id, 'PURCHASED'), 1, id)
  for (const id of plain.acknowledged) assert.equal(await countEntries(moved, id, 'PAYMENT_APPROVED'), 1, id)
  for (const [id, why] of plain.failed)
    assert.ok((await countEntries(moved, id, 'PAYMENT_APPROVED')) <= (NO_STREAM.test(why) ? 0 : 1), id)
  // A shop repeats what has got a 503.
  const repeated = [...http.failed.keys()]
  for (const id of repeated) await post(id)
  await untilCharged(repeated)
  const charged = Array.from(providers.ledger.values(), ({ orderId }) => orderId)
  assert.deepEqual(charged.sort(), [...bought, ...repeated].sort())
  assert.equal(await succeed('dead', 'list', '--json', '--nats', url, '--cluster-name', 'orders2'), '')
  t.diagnostic(
    senders
      .map(({ acknowledged, failed }) => `${acknowledged.length} applied, ${failed.size} refused`)
      .join('; '),
  )
}

for (const trouble of Object.keys(TROUBLES).slice(0, isSoak ? undefined : 1))
  test(`each message is applied once or was refused, ${trouble}`, t => move(t, trouble))
