import assert from 'node:assert/strict'
import { test } from 'node:test'
import { instantServices } from '#apps/demo/instant-services.ts'
import { order, riskProfile } from '#apps/orders/service/definitions.ts'
import { routesOf } from '#apps/orders/service/routes/routes.ts'
import { readSettings } from '#apps/orders/service/settings.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

test('a CANCEL that names one of several shipments is refused, and one that names the only one cancels', async t => {
  const runtime = await createTestRuntime({ actors: [order, riskProfile], services: instantServices })
  t.after(() => runtime.stop())
  const app = routesOf(runtime, readSettings({}), undefined)
  async function post(message: object): Promise<string> {
    const headers = { 'content-type': 'application/json' }
    const response = await app.request('/orders', { method: 'POST', headers, body: JSON.stringify(message) })
    await runtime.advance('1m')
    return `${response.status} ${await response.text()}`
  }
  const refunded = async (id: string) => (await runtime.actor(order, id).getSnapshot())?.context.refunded
  const items = (...sellers: string[]) => sellers.map(seller_id => ({ sku: 'a', seller_id, price: 100 }))

  await post({ orderId: 'two', amount: 200, items: items('s1', 's2') })
  await post({ orderId: 'one', amount: 200, items: items('s2', 's2') })
  assert.match(await post({ orderId: 'two', type: 'CANCEL', shipment: 's2' }), /^400 .*REFUND.*booking stays/)
  assert.match(await post({ orderId: 'one', type: 'CANCEL', shipment: 's2' }), /^202/)
  assert.deepEqual([await refunded('two'), await refunded('one')], [0, 200])
})
