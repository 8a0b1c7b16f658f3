/** A shop brings its history to a cluster, where nothing new waits behind it. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import type { SystemView } from '#actors/contract/system.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { connectionTo } from '#test/support/nats/nats-fixture.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { ComposeProject } from './compose.ts'
import { Providers } from './providers.ts'

async function placeAndEnd(service: OrderService, orderId: string, type: string) {
  const reach = (state: RegExp) =>
    untilCostly(
      async () => state.test(JSON.stringify((await service.get(`/orders/${orderId}`)).state)) || undefined,
    )
  assert.equal(await service.post({ orderId, customer: orderId, amount: 20 }), 202)
  await reach(/awaitingCarrier/)
  assert.equal(await service.post({ orderId, type }), 202)
  await reach(/delivered|cancelled/)
}

test('after a move, the subjects and a new webhook skip the earlier entries, and follow-ups run', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using server = await startNatsServer()
  await using providers = new Providers()
  const { SHOP_WEBHOOK_URL, SHOP_WEBHOOK_SECRET } = await providers.listenWithShop()
  await using old = await new OrderService({ PERDURE_PATH: join(path, 'data') }).start()
  await Promise.all([placeAndEnd(old, 'old', 'DELIVERED'), placeAndEnd(old, 'canceled', 'CANCEL')])
  await assert.rejects(old.get('/actors/after-sale/canceled'), /NotFound/)
  await old.stop('SIGTERM')
  await new ComposeProject(path, {}).run(
    `npx perdure backup move --retire --path data\nnpx perdure restore move --move --shards 2 --nats ${server.url}`,
  )

  const nats = await connectionTo(t, server.url)
  const published: string[] = []
  nats.subscribe('orders.*', {
    callback: (_, message) => void published.push(message.json<{ orderId: string }>().orderId),
  })
  await nats.flush()
  await using member = await new OrderService({
    PERDURE_PATH: join(path, 'member'),
    NATS_URL: server.url,
    PUBLISH_FROM: 'Move',
    SHOP_WEBHOOK_URL,
    SHOP_WEBHOOK_SECRET,
  }).start()
  await placeAndEnd(member, 'new', 'DELIVERED')
  await until(() => [...providers.webhooks.values()].find(({ type }) => type === 'SETTLED'))
  const groups = await untilCostly(async () => {
    const { groups } = (await member.get<{ system: SystemView }>('/system')).system
    const areDone = groups.every(({ pending, lag }) => pending === 0 && lag?.unread === 0 && !lag.isPartial)
    return groups.length === 4 && areDone ? groups : undefined
  })
  await nats.flush()
  assert.deepEqual(published, ['new', 'new', 'new'])
  assert.equal(groups.find(({ name }) => name === 'shop-orders')?.handled, providers.webhooks.size)
  // It watches for a carrier's late report.
  await untilCostly(() => member.get('/actors/after-sale/canceled'))

  await t.test('an erasure goes on when its caller leaves', async () => {
    const caller = new AbortController()
    nats.subscribe('perdure.j.padding', { max: 1, callback: () => caller.abort() })
    await nats.flush()
    await member.get('/actors/risk-profile/old')
    await assert.rejects(fetch(`${member.url}/customers/old`, { method: 'DELETE', signal: caller.signal }))
    await untilCostly(async () => {
      await assert.rejects(member.get('/actors/risk-profile/old'), /NotFound/)
      return true
    })
  })
})
