/**
 * Timers that a parent and its children set in response to one event, and that are due at the same time, fire in the order
 * in which XState sets them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, raise, sendParent, sendTo, setup, spawnChild } from 'xstate'
import { compareSortKeys } from '#actors/model/sort-key.ts'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

const timed = {
  initial: 'waits',
  states: { waits: { after: { 10: { target: 'over', actions: sendParent({ type: 'KID' }) } } }, over: {} },
} as const
const kid = setup({}).createMachine({ ...timed, id: 'kid' })
const told = setup({}).createMachine({
  ...timed,
  id: 'told',
  initial: 'idle',
  states: { ...timed.states, idle: { on: { GO: 'waits' } } },
})

const between = (...actions: readonly unknown[]) => [
  raise({ type: 'FIRST' }, { delay: 10, id: 'first' }),
  ...actions,
  raise({ type: 'LAST' }, { delay: 10, id: 'last' }),
]

const family = setup({
  types: { context: {} as { fired: readonly string[] }, events: {} as { type: string } },
  actors: { kid, told },
}).createMachine({
  id: 'family',
  context: { fired: [] },
  invoke: { src: 'told', id: 'told' },
  entry: between(spawnChild('kid', { id: 'newborn' })) as never,
  on: {
    BEAR: { actions: between(spawnChild('kid', { id: 'later' })) as never },
    TELL: { actions: between(sendTo('told', { type: 'GO' })) as never },
    '*': { actions: assign({ fired: ({ context, event }) => [...context.fired, event.type] }) },
  },
})

for (const executor of ['compiled', 'reference'] as const)
  test(`a child's timers fire in XState's order among those of its parent: ${executor}`, async () => {
    const definition = defineMachine({ machine: family, version: '1', executor })
    await using runtime = new VirtualTimeRuntime({ actors: [definition] })
    const handle = runtime.actor(definition, 'one')
    const fired = async () => (await handle.getSnapshot())!.context.fired
    await handle.start(undefined)
    await runtime.crash()
    await runtime.advance(10)
    assert.deepEqual(await fired(), ['KID', 'FIRST', 'LAST'], 'a newborn begins its children first')
    for (const type of ['BEAR', 'TELL']) {
      await handle.send({ type })
      await runtime.crash()
      await runtime.advance(10)
      assert.deepEqual((await fired()).slice(-3), ['FIRST', 'KID', 'LAST'], type)
    }
  })

test("the timers of a child sort before those of the parent's later effects", () => {
  const ordered = [[3], [4], [4, -1, 0], [4, 0], [4, 1, 0], [4, 1, 2], [4, 2], [5]]
  const shuffled = ordered.toSorted((a, b) => a.at(-1)! - b.at(-1)!)
  assert.deepEqual(shuffled.toSorted(compareSortKeys), ordered)
})
