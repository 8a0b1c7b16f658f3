import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, sendParent, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

const kid = setup({}).createMachine({
  id: 'kid',
  initial: 'waits',
  states: { waits: { after: { 20: { target: 'over', actions: sendParent({ type: 'LATE' }) } } }, over: {} },
})

const parent = setup({
  types: { context: {} as { late: number }, events: {} as { type: 'LATE' } },
  actors: { kid },
}).createMachine({
  id: 'parent',
  context: { late: 0 },
  on: { LATE: { actions: assign({ late: ({ context }) => context.late + 1 }) } },
  initial: 'begins',
  states: {
    begins: { always: 'works' },
    // This timer is set before the child's, so the child is stopped before its own timer fires.
    works: { after: { 20: { target: 'works', reenter: true } }, invoke: { src: 'kid' } },
  },
})

test('a due timer of a stopped child does not fire in the child that replaces it', async () => {
  const definition = defineMachine({ machine: parent, version: '1' })
  await using runtime = new VirtualTimeRuntime({ actors: [definition] })
  const handle = runtime.actor(definition, 'one')
  // Count from the second child on: in a new actor, the child's timer is set first.
  await handle.start(undefined)
  await runtime.advance(20)
  const { late } = (await handle.getSnapshot())!.context
  await runtime.advance(60)
  assert.equal((await handle.getSnapshot())!.context.late, late)
})
