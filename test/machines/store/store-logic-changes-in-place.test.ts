/** A store's handler changes its context in place, instead of returning a new one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createStore } from '@xstate/store'
import { z } from 'zod'
import { type AnyDefinition, defineStore } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'

interface Cart {
  items: unknown[]
}

const on = {
  returnsIt(context: Cart): Cart {
    context.items.push('tea')
    return context
  },
  returnsNothing(context: Cart): void {
    context.items.push('jam')
  },
  throws(context: Cart): never {
    context.items.push('ham')
    throw new Error('sold out')
  },
  addsFunction(context: Cart): void {
    context.items.push(() => {})
  },
  listed(): void {},
}

const cartOf = (store: object): AnyDefinition =>
  defineStore({ type: 'cart', version: '1', store: store as never })

/** A large state is encoded with the help of its earlier bytes. */
const FULL = Array.from({ length: 1_000 }, (_, index) => ({ sku: `item ${index}` }))
const schemas = { events: { listed: z.object({}) } }
const STORES = [
  { name: 'a store', items: [], store: { context: { items: [] }, on } },
  { name: 'a large store', items: FULL, store: { context: { items: FULL }, on } },
  {
    name: 'a store that hides its handlers',
    items: [],
    store: createStore({ context: { items: [] }, schemas, on } as never),
  },
]

for (const { name, items, store } of STORES)
  test(`${name} keeps a change in place, unless its step fails`, async t => {
    const site = new Deploys(t)
    await site.deploy(cartOf(store))
    await site.send('ann', 'returnsIt')
    const { handled } = await site.actor('ann').ask({ type: 'returnsNothing' }, { id: site.id })
    assert.equal(handled, true)
    for (const type of ['throws', 'addsFunction'])
      await assert.rejects(site.actor('ann').send({ type }, { id: site.id }), { code: 'StepFailed' })
    await site.send('ann', 'listed')
    await site.deploy(cartOf(store))
    assert.deepEqual((await site.state('ann')).context, { items: [...items, 'tea', 'jam'] })
    assert.deepEqual(site.strict().differences, [])
  })

test('a change that an entry of format 12 has dropped is dropped by its replay too', async t => {
  const site = new Deploys(t)
  const cart = cartOf(STORES[0]!.store)
  site.format = 12
  await site.deploy(cart)
  await site.send('ann', 'returnsIt')
  site.format = 13
  await site.deploy(cart)
  await site.send('ann', 'returnsNothing')
  assert.deepEqual([(await site.state('ann')).context, site.differences()], [{ items: ['jam'] }, []])
})
