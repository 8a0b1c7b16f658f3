import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

interface Cart {
  prices: number[]
  tags: Set<string>
}

const machine = setup({ types: { context: {} as Cart } }).createMachine({
  context: () => ({ prices: [3], tags: new Set(['a', 'b']) }),
  on: { ADD: { actions: assign({ prices: ({ context }) => [...context.prices, 1] }) } },
})

const READERS: Record<string, (cart: Cart) => number> = {
  'change what they read': ({ prices }) => prices.sort().splice(0).length,
  'read a set': ({ tags }) => tags?.size ?? 0,
  'clone the context': cart => structuredClone(cart).prices.length,
}

for (const [what, read] of Object.entries(READERS))
  test(`attributes that ${what} get the stored state, and leave it as it is`, async t => {
    const cart = defineMachine({
      type: 'cart',
      version: '1',
      machine,
      attributes: ({ context }) => ({ count: read(context) }),
    })
    const runtime = await createTestRuntime({ actors: [cart] })
    t.after(() => runtime.stop())
    const actor = runtime.actor(cart, 'c')
    await actor.start(undefined)
    await actor.send({ type: 'ADD' })
    assert.equal(await runtime.count(cart, { where: { count: 2 } }), 1)
    await actor.send({ type: 'ADD' })
    assert.deepEqual((await actor.getSnapshot())?.context.prices, [3, 1, 1])
  })
