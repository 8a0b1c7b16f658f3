/** Until 2.1: under a hold at format 12, the service stores no field that release 1.7 would replay differently. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { jetstream } from '@nats-io/jetstream'
import { instantServices } from '#apps/demo/instant-services.ts'
import { lookUpsIn } from '#apps/orders/actors/look-ups.ts'
import { actors, feed } from '#apps/orders/service/definitions.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { WRITTEN_FORMAT } from '#cluster/members/operator-settings.ts'
import { connectNats } from '#runtime/addons/source/index.ts'
import { createRuntime } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { connect } from '#test/apps/orders/service/marked-shop.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { OrderService } from '#test/support/order-service.ts'
import { until } from '#test/support/until.ts'

const CURRENCY = 'EUR,JPY'

const messagesOf = (orderId: string): object[] => [
  { orderId, type: 'HANDED_TO_CARRIER', shipment: 'TRACK-1' },
  { orderId, amount: 8_000, currency: 'JPY' },
  { orderId, type: 'CHARGEBACK_LOST', id: 'cb', returned: 500 },
]

async function findNewFields(orderId: string, read: (path: string) => Promise<unknown>): Promise<string[]> {
  const histories = [
    await read(`/actors/order/${orderId}/history`),
    await read(`/actors/after-sale/${orderId}/history`),
  ]
  const stored = JSON.stringify(histories)
  for (const type of ['HANDED_TO_CARRIER', 'PURCHASED', 'CHARGEBACK_LOST'])
    assert.ok(stored.includes(type), type)
  return ['checksShipment', 'currencyScale', 'returned'].filter(field => stored.includes(`"${field}"`))
}

test('one process stores the new fields once its hold has ended', async () => {
  let format = 12
  const services = { ...instantServices, lookUps: lookUpsIn(() => runtime) }
  await using runtime: VirtualTimeRuntime = new VirtualTimeRuntime({ actors, services, format: () => format })
  const { request } = connect(runtime.engine, { CURRENCY })
  async function send(orderId: string): Promise<string[]> {
    for (const message of messagesOf(orderId))
      assert.equal((await request('POST', '/orders', message)).status, 202)
    await runtime.advance('1s')
    return await findNewFields(orderId, path => request('GET', path))
  }
  assert.deepEqual(await send('held'), [])
  format = 13
  assert.deepEqual(await send('released'), ['checksShipment', 'currencyScale', 'returned'])
})

test('a held cluster stores none of them from its stream', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using server = await startNatsServer()
  const nats = await connectNats({ servers: server.url })
  t.after(() => nats.close())
  const publish = (subject: string, value: object) => jetstream(nats).publish(subject, JSON.stringify(value))
  const cluster = { servers: server.url, shards: 1 }
  await (await createRuntime({ actors: [feed], path: join(path, 'first'), cluster })).stop()
  await publish(`$KV.${namesOf().membersBucket}.${WRITTEN_FORMAT}`, { written: 12, heldSince: 1 })

  const env = { PERDURE_PATH: join(path, 'service'), NATS_URL: server.url, CURRENCY }
  await using service = await new OrderService(env).start()
  for (const message of messagesOf('held')) await publish('orders.raw', message)
  await until(async () => (await service.fetch('/actors/after-sale/held')).ok || undefined)
  assert.deepEqual(await findNewFields('held', path => service.get(path)), [])
})
