import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestRuntime, explore } from 'perdure/testing'
import { actors } from '../src/actors.ts'
import { order } from '../src/order.ts'
import { stock } from '../src/stock.ts'

const tea = { product: 'tea', cents: 900 }

test('an order that nobody approves is canceled after a day', async () => {
  await using runtime = await createTestRuntime({ actors })
  const handle = runtime.actor(order, 'o-1')
  await handle.start(tea)

  await runtime.advance('23h')
  await runtime.crash()
  assert.equal((await handle.getSnapshot())?.value, 'approval')

  await runtime.advance('1h')
  assert.equal((await handle.getSnapshot())?.value, 'canceled')
  const shelf = await runtime.actor(stock, 'tea').getSnapshot()
  assert.equal(shelf?.context.available, 10)
})

test('a charge is retried with the same key until the gateway is back', async () => {
  await using runtime = await createTestRuntime({
    actors,
    logger: { warn() {}, error: console.error }, // Each retry would log a warning.
    activities: {
      async charge({ attempt }) {
        if (attempt < 3) throw new Error('the gateway is down')
        return { receipt: 'r-1' }
      },
    },
  })
  const handle = runtime.actor(order, 'o-1')
  await handle.start(tea, { until: 'approval' })
  await handle.send({ type: 'APPROVE', by: 'ann' })
  await runtime.advance('1m')

  assert.equal((await handle.getSnapshot())?.value, 'paid')
  const keys = runtime.calls('charge').map(call => call.idempotencyKey)
  assert.deepEqual(keys, [keys[0], keys[0], keys[0]])
})

test('two orders cannot both get the last item', async () => {
  await using runtime = await createTestRuntime({ actors })
  await runtime.actor(stock, 'tea').start({ available: 1 })
  const handles = ['o-1', 'o-2'].map(key => runtime.actor(order, key))
  await Promise.all(handles.map(handle => handle.start(tea)))
  await runtime.advance(0)

  const snapshots = await Promise.all(handles.map(handle => handle.getSnapshot()))
  const states = snapshots.map(snapshot => snapshot?.value)
  assert.deepEqual(states.sort(), ['approval', 'soldOut'])
})

test('whatever goes wrong, an item leaves the stock only if it is paid', async () => {
  await explore(
    () => {
      const charges = new Set<string>() // Like a gateway, it counts a key only once.
      return {
        actors,
        activities: {
          async charge({ idempotencyKey }) {
            charges.add(idempotencyKey)
            return { receipt: 'r-1' }
          },
        },
        async scenario(runtime) {
          const handle = runtime.actor(order, 'o-1')
          await handle.start(tea, { until: 'approval' })
          await handle.ask({ type: 'APPROVE', by: 'ann' }, { until: 'done' })
        },
        async check(runtime) {
          await runtime.advance('2d')
          const shelf = await runtime.actor(stock, 'tea').getSnapshot()
          assert.deepEqual(shelf?.context, {
            available: 10 - charges.size,
            reservedFor: [],
          })
        },
      }
    },
    { only: ({ kind, actor }) => kind !== 'cancel' || actor !== 'stock/tea' },
  )
})
