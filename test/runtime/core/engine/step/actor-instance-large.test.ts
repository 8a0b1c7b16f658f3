/** A large state is encoded in parts, and copied lazily for attributes. Neither may show in what is stored. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { encode } from '#actors/codec/codec.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays } from '#test/support/engine-fixture.ts'

const initial = () => ({ rows: Array.from({ length: 300 }, (_, id) => ({ id, n: -1, at: new Date(id) })) })
type Context = ReturnType<typeof initial>

function changeInPlace({ rows }: Context): false {
  rows[7]!.at.setTime(++rows[299]!.n)
  return false
}

const machine = createMachine({
  types: { context: {} as Context },
  id: 'cart',
  context: initial,
  on: {
    CHANGE: { actions: assign(({ context }) => changeInPlace(context) || {}) },
    GUARD: { guard: ({ context }) => changeInPlace(context) },
    SYMBOL: { actions: assign(({ context }) => Object.assign(context.rows[3]!, { [Symbol('s')]: 1 }) && {}) },
  },
})

test('of the changes in place to a large state, only those of a successful `assign` are stored', async () => {
  let isLazy = false
  const cart = defineMachine({
    machine,
    version: '1',
    attributes({ context }) {
      isLazy = Object.getOwnPropertyDescriptor(context, 'rows')?.get !== undefined
      return { last: context.rows.pop()!.n }
    },
  })
  await using rt = new VirtualTimeRuntime({ actors: [cart], isFrozen: false })
  const actor = rt.actor(cart, 'a')
  await actor.start()
  const expected = initial()
  async function changeAndCheck(): Promise<void> {
    for (let times = 0; times < 4; times++) {
      await actor.send({ type: 'CHANGE' })
      changeInPlace(expected)
      const { state, attributes } = rt.engine.shard.journal.read('cart/a')!.record
      assert.equal(Buffer.compare(joined(state), encode([{}, expected])), 0)
      assert.deepEqual(attributes, { last: expected.rows[299]!.n })
    }
    assert.ok(isLazy)
  }

  await changeAndCheck()
  await actor.send({ type: 'GUARD' })
  await changeAndCheck()
  await assert.rejects(actor.send({ type: 'SYMBOL' }), /context\.rows\[3\].*a symbol for a key/)
  await changeAndCheck()
  assertReplays(rt)
})
