import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestRuntime } from 'perdure/testing'
import { actors } from '../src/actors.ts'
import { createApi } from '../src/api.ts'

test('the API answers each refusal with its status', async () => {
  await using runtime = await createTestRuntime({ actors })
  const api = createApi(runtime)
  const post = async (url: string, body: object) =>
    (await api.inject({ method: 'POST', url, body })).statusCode

  assert.equal(await post('/orders/o-1', { product: 'tea', cents: -1 }), 400)
  assert.equal(await post('/orders/o-1/approve', { by: 'ann' }), 404)
  assert.equal(await post('/orders/o-1', { product: 'tea', cents: 900 }), 200)
  assert.equal(await post('/orders/o-1', { product: 'tea', cents: 100 }), 409)
  assert.equal(await post('/orders/o-1/cancel', {}), 200)
  assert.equal(await post('/orders/o-1/approve', { by: 'ann' }), 409)
})

test('the API lists the newest orders, a page at a time', async () => {
  await using runtime = await createTestRuntime({ actors })
  const api = createApi(runtime)
  const body = { product: 'tea', cents: 900 }
  for (let n = 10; n <= 60; n++)
    await api.inject({ method: 'POST', url: `/orders/o-${n}`, body })

  const first = (await api.inject('/')).json()
  assert.equal(first.orders.length, 50)
  const second = (await api.inject(first.next)).json()
  assert.deepEqual(second.orders, [{ id: 'o-10', state: 'approval' }])
  assert.equal(second.next, undefined)
})
