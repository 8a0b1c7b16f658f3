/** Erasing a customer, and deleting ended orders after RETAIN_DAYS. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestRuntime } from 'perdure/testing'
import { instantServices } from '#examples/demo/instant-services.js'
import { lookUpsIn } from '#examples/orders/actors/definitions.js'
import { actorsOf, afterSale, order, riskProfile } from '#examples/orders/service/definitions.js'
import { eraseOrphans } from '#examples/orders/service/erasure.js'
import { routesOf } from '#examples/orders/service/routes.js'
import { readSettings } from '#examples/orders/service/settings.js'

async function openService(env: NodeJS.ProcessEnv = {}) {
  const settings = readSettings(env)
  const refundPart = async () => ({ refundId: 'r' })
  const services = { ...instantServices, refundPart, lookUps: lookUpsIn(() => runtime) }
  const runtime: Awaited<ReturnType<typeof createTestRuntime>> = await createTestRuntime({
    actors: actorsOf(settings.RETAIN_DAYS),
    services,
    limits: { retentionSweepMs: 86_400_000 },
    now: new Date().toISOString(),
  })
  const app = routesOf(runtime as never, settings, undefined)
  async function request(method: string, path: string, body?: object) {
    const headers = { 'content-type': 'application/json' }
    const response = await app.request(path, { method, headers, body: body && JSON.stringify(body) })
    await runtime.advance('1m')
    return { status: response.status, ...((await response.json()) as object) }
  }
  return {
    runtime,
    request,
    async post(orderId: string, ...messages: object[]) {
      for (const message of messages)
        assert.equal((await request('POST', '/orders', { orderId, ...message })).status, 202)
    },
    close: (id: string) =>
      runtime
        .actor(afterSale, id)
        .send({ type: 'CLOSE_CASE', case: 'chargeback:cb', by: 'kim', note: 'lost' }),
    async stored(): Promise<string[]> {
      const ids: string[] = []
      for (const definition of [order, afterSale, riskProfile])
        for await (const { key } of runtime.list(definition as typeof order))
          ids.push(`${definition.type}/${key}`)
      return ids
    },
    [Symbol.asyncDispose]: () => runtime.stop(),
  }
}

const delivered = { type: 'DELIVERED' }
const chargeback = { type: 'CHARGEBACK', id: 'cb', amount: 20 }

test('a customer is erased from all types of actor, but not while an order or a case is open', async () => {
  await using service = await openService()
  await service.post('a', { customer: 'ann/1', amount: 20 }, delivered, chargeback)
  await service.post('b', { customer: 'ann/1', amount: 20 })
  await service.post('c', { customer: 'bob', amount: 20 }, delivered)
  const erase = () => service.request('DELETE', '/customers/ann%2F1')
  const before = await service.stored()

  const { error: _, ...refused } = Object(await erase())
  assert.deepEqual(refused, { status: 409, open: ['a', 'b'] })
  await service.post('b', delivered)
  assert.deepEqual(Object(await erase()).open, ['a'])
  assert.deepEqual(await service.stored(), before)
  assert.equal(await service.runtime.count(riskProfile, { where: { customer: 'ann/1' } }), 1)

  await service.close('a')
  assert.deepEqual(await erase(), { status: 200, erased: ['a', 'b'] })
  assert.deepEqual(await service.stored(), ['order/c', 'risk-profile/bob'])
  assert.deepEqual(await erase(), { status: 200, erased: [] })
})

test('a guest is erased alone, also where the shop calls all guests 0', async () => {
  await using service = await openService()
  await service.post('a', { amount: 20 }, delivered)
  for (const id of ['b', 'c']) await service.post(id, { customer: 0, amount: 20 }, delivered)
  await service.post('d', { customer: 'ann', amount: 20 }, delivered)
  const erase = async (id: string) => Object(await service.request('DELETE', `/customers/${id}`))

  assert.match(JSON.stringify(await erase('0')), /400.*guest:ORDER_ID/)
  for (const id of ['a', 'b']) assert.deepEqual((await erase(`guest:${id}`)).erased, [id])
  assert.deepEqual((await erase('guest:d')).erased, [])
  assert.deepEqual(await service.stored(), ['order/c', 'order/d', 'risk-profile/ann'])

  await service.post('a', delivered, { type: 'CANCEL' })
  assert.equal(Object(await service.request('GET', '/orders/a')).state, 'cancelled')
})

test('an order that is deleted, as after a long downtime, neither opens nor closes a case', async () => {
  await using service = await openService({ RETAIN_DAYS: '35' })
  const cases = async () =>
    Object(await service.request('GET', '/reviews')).reviews.map(
      (one: Record<string, string>) => `${one.orderId}: ${one.case}`,
    )
  for (const id of ['open', 'closed']) {
    await service.post(id, { amount: 20 }, delivered, chargeback)
    await service.runtime.actor(order, id).erase()
  }
  await service.close('closed')
  await service.runtime.advance('31d')
  assert.deepEqual(await cases(), ['open: chargeback'])

  await service.post('closed', { type: 'REFUND', id: 'r', amount: 5 })
  await service.runtime.advance('2d')
  assert.ok((await cases()).includes('closed: unmatched'))
})

test('RETAIN_DAYS deletes ended orders, except those with an open case', async () => {
  await using service = await openService({ RETAIN_DAYS: '35' })
  const bought = { amount: 20 }
  await service.post('ended', bought, delivered)
  await service.post('open', bought)
  await service.post('refunded', bought, delivered, { type: 'REFUND', id: 'r', amount: 5 })
  await service.post('disputed', bought, delivered, chargeback)
  const after = async (days: number) => {
    await service.runtime.advance(`${days}d`)
    await eraseOrphans(service.runtime, 35)
    return await service.stored()
  }

  assert.equal((await after(35)).length, 6)
  assert.deepEqual(await after(100), ['order/disputed', 'order/open', 'after-sale/disputed'])
  await service.close('disputed')
  assert.deepEqual(await after(70), ['order/open'])
})

test('with RETAIN_DAYS, a purchase from before that period is refused', async () => {
  await using service = await openService({ RETAIN_DAYS: '35' })
  const daysAgo = (days: number) => ({ orderId: `${days}`, amount: 20, ts: Date.now() - days * 86_400_000 })
  assert.equal((await service.request('POST', '/orders', daysAgo(34))).status, 202)
  assert.match(JSON.stringify(await service.request('POST', '/orders', daysAgo(36))), /400.*RETAIN_DAYS/)
  assert.throws(() => readSettings({ RETAIN_DAYS: '34' }), /RETAIN_DAYS: expected at least 35/)
})
