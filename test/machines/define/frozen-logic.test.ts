/** Under a test runtime, code that mutates an actor's state fails, and the error gives its source location. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

interface Context {
  readonly items: { n: number }[]
  readonly seen: Map<string, Set<number>>
  readonly at: Date
  readonly bytes: Uint8Array
}

const changes: Record<string, [change: (context: Context, given: number[]) => unknown, expected: RegExp]> = {
  SORT: [({ items }) => items.sort(), /read only property '0'/],
  PUSH: [({ items }) => items.push({ n: 1 }), /object is not extensible/],
  SET: [({ items }) => Object.assign(items[0]!, { n: 3 }), /read only property 'n'/],
  MAP: [({ seen }) => seen.set('b', new Set()), /Cannot set in place/],
  DEEP: [({ seen }) => seen.get('a')!.delete(1), /Cannot delete in place/],
  DATE: [({ at }) => at.setFullYear(1999), /Cannot setFullYear in place/],
  BYTES: [({ bytes }) => bytes.fill(7), /a byte array in it was changed/],
  EVENT: [(_, given) => given.reverse(), /read only property/],
}

const machine = setup({
  types: { context: {} as Context, events: {} as { type: string; change: string; given: number[] } },
}).createMachine({
  id: 'cart',
  context: {
    items: [{ n: 2 }, { n: 1 }],
    seen: new Map([['a', new Set([1])]]),
    at: new Date(0),
    bytes: new Uint8Array(4),
  },
  on: {
    ASK: { guard: ({ context, event }) => changes[event.change]![0](context, event.given) === 'never' },
    CHANGE: {
      actions: assign(({ context, event }) => {
        changes[event.change]![0](context, event.given)
        return {}
      }),
    },
    READ: { actions: assign({ items: ({ context }) => [...context.items].reverse() }) },
  },
})

for (const executor of ['compiled', 'reference'] as const)
  test(`a guard or an assign that mutates state or event fails, ${executor}`, async () => {
    const cart = defineMachine({ machine, version: '1', executor })
    await using runtime = await createTestRuntime({ actors: [cart] })
    const actor = runtime.actor(cart, 'c')
    await actor.start(undefined)
    for (const [change, [, expected]] of Object.entries(changes))
      for (const type of ['ASK', 'CHANGE']) {
        const message = new RegExp(`cart/c, on '${type}'.*in place.*${expected.source}`, 's')
        await assert.rejects(
          actor.ask({ type, change, given: [1, 2] }),
          { code: 'StepFailed', message },
          change,
        )
      }
    const { snapshot } = await actor.ask({ type: 'READ', change: '', given: [] })
    assert.deepEqual(snapshot.context.items, [{ n: 1 }, { n: 2 }])
    // A returned snapshot belongs to the caller, who may mutate it.
    snapshot.context.items.push({ n: 9 })
    snapshot.context.at.setFullYear(1999)
  })

test('the error names the line of the mutation', async () => {
  const machine = setup({ types: { context: {} as { n: number } } }).createMachine({
    id: 'cart',
    context: { n: 0 },
    on: { UP: { actions: assign(({ context }) => ({ n: ++context.n })) } },
  })
  const cart = defineMachine({ machine, version: '1' })
  await using runtime = await createTestRuntime({ actors: [cart] })
  const actor = runtime.actor(cart, 'c')
  await actor.start(undefined)
  await assert.rejects(actor.ask({ type: 'UP' }), /in place at .*frozen-logic\.test\.[jt]s:\d+:\d+: .*'n'/)
})
