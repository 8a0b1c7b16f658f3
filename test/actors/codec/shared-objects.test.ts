import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { assign, createMachine } from 'xstate'
import { decode, encode } from '#actors/codec/codec.ts'
import {
  findSharedPaths,
  noteSharedObjects,
  restoreSharedObjects,
  sharedPathsOf,
} from '#actors/codec/shared-objects.ts'
import { machineLogic } from '#machines/statechart/machine-logic.ts'
import { defineMachine, defineStore } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { runs } from '#test/support/effort.ts'

const logger = { warn() {}, error() {} }

interface Cart {
  items: object[]
  selected?: object | undefined
}

const itemsOf = (count: number) => Array.from({ length: count }, (_, sku) => ({ sku, name: 'tea'.repeat(9) }))
const select = (cart: Cart): Cart => ({ ...cart, selected: cart.items[1] })
const remove = (cart: Cart): Cart => ({ ...cart, items: cart.items.filter(item => item !== cart.selected) })
const visit = (cart: Cart): Cart => ({ ...cart })
const attributes = ({ context }: { context: Cart }) => ({ at: context.items.indexOf(context.selected!) })

/** @param added further fields of the context, as an edit adds them */
function cartOf(kind: 'compiled' | 'reference' | 'store', count: number, added = {}) {
  const context: Cart = { items: itemsOf(count), ...added }
  const common = { type: 'cart', version: '1', attributes }
  if (kind === 'store')
    return defineStore({
      ...common,
      store: { context, on: { SELECT: select, REMOVE: remove, VISIT: visit } },
    })
  const machine = createMachine({
    context,
    on: {
      SELECT: { actions: assign(({ context }) => select(context)) },
      VISIT: { actions: assign(({ context }) => visit(context)) },
      REMOVE: { actions: assign(({ context }) => remove(context)) },
    },
  })
  return defineMachine({ ...common, machine, executor: kind }) as never
}

for (const kind of ['compiled', 'reference', 'store'] as const)
  for (const count of [2, 200])
    test(`the selected one of ${count} items of a ${kind} cart stays shared after a crash and an edit`, async () => {
      const [cart, edited] = [cartOf(kind, count), cartOf(kind, count, { coupon: 'none' })]
      await using runtime = new VirtualTimeRuntime({ actors: [cart], logger })
      const handle = runtime.actor(cart, 'ann')
      await handle.start()
      for (let round = 0; round < 3; round++) await handle.send({ type: 'SELECT' })
      assert.equal(await runtime.count(cart, { where: { at: 1 } }), 1)
      await handle.send({ type: 'VISIT' })
      await handle.fork('bob')
      await runtime.crash()
      assert.equal((await handle.ask({ type: 'REMOVE' })).snapshot.context.items.length, count - 1)
      await runtime.deploy({ actors: [edited] })
      const { context } = (await runtime.actor(edited, 'bob').ask({ type: 'REMOVE' })).snapshot
      assert.deepEqual([context.items.length, Object(context).coupon], [count - 1, 'none'])
    })

test('a state has further bytes only in format 14, and only if its context has a shared object', () => {
  const bytesOf = (context: object, format: number) => {
    const logic = machineLogic(createMachine({ context: () => context }))
    const formats = { format, adoptsChange: () => false }
    return logic.encode(logic.initial(undefined, { self: 'cart/a', at: 0, seed: 1, formats } as never).state)
  }
  const item = { sku: 'tea' }
  const asIn2 = encode([{}, { first: item, second: item }])
  assert.deepEqual(bytesOf({ first: item, second: { ...item } }, 14), asIn2)
  assert.deepEqual(bytesOf({ first: item, second: item }, 13), asIn2)
  assert.notDeepEqual(bytesOf({ first: item, second: item }, 14), asIn2)
})

/** Lists, for each occurrence of an object, the number of that object. */
function identitiesIn(value: unknown, seen: unknown[] = []): number[] {
  if (typeof value !== 'object' || value === null) return []
  if (!seen.includes(value)) seen.push(value)
  const isCollection = value instanceof Map || value instanceof Set
  const parts = isCollection ? [...value.entries()].flat() : Object.values(value)
  return [seen.indexOf(value), ...parts.flatMap(part => identitiesIn(part, seen))]
}

const MAKERS: ((a: unknown, b: unknown) => object)[] = [
  (a, b) => [a, b],
  (a, b) => ({ a, ['__proto__']: b }),
  (a, b) => Object.assign(Object.create(null), { a, b }),
  (a, b) => new Set([a, b]),
  (a, b) => new Map([[a, b]]),
  () => new Date(0),
  () => ({}),
]

test('any graph of objects without a cycle is restored with the same identities', async () => {
  const nodes = fc.array(fc.tuple(fc.constantFrom(...MAKERS), fc.nat(), fc.nat()), { maxLength: 8 })
  await fc.assert(
    fc.property(nodes, plan => {
      const made: unknown[] = [1]
      for (const [make, a, b] of plan) made.push(make(made[a % made.length], made[b % made.length]))
      const context = { last: made.slice(-2) }
      noteSharedObjects(context, 14)
      const [restored, paths] = decode(encode([context, sharedPathsOf(context)])) as [object, never]
      restoreSharedObjects(restored, paths)
      assert.deepEqual(identitiesIn(restored), identitiesIn(context))
      assert.deepEqual(encode([restored, sharedPathsOf(restored)]), encode([context, paths]))
    }),
    { numRuns: runs(4_000), seed: 1 },
  )
})

test('a path that no longer leads to an equal value is skipped', () => {
  const context = { a: { n: 1 }, b: { n: 2 }, c: { n: 1 } }
  restoreSharedObjects(context, [
    [['a'], ['b'], ['gone', 0], ['c']],
    [['gone'], ['b']],
  ])
  assert.deepEqual([context.b, context.a === context.c], [{ n: 2 }, true])
})

test('a shared object is found among any number of others, and a search forgets the objects of the one before', () => {
  for (let count = 1; count < 100; count++) {
    const items = itemsOf(count)
    assert.equal(findSharedPaths({ items }), undefined)
    for (const index of [0, count - 1])
      assert.deepEqual(findSharedPaths({ items, selected: items[index] }), [[['items', index], ['selected']]])
  }
})
