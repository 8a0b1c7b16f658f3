import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const CANCEL = { type: 'CANCEL' }

const order = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'order',
    context: () => ({ until: Date.now() + 3_600_000 }),
    initial: 'open',
    states: {
      open: { on: { CANCEL: { guard: ({ context }) => Date.now() < context.until, target: 'canceled' } } },
      canceled: { type: 'final' },
    },
  }),
  selectors: { mayCancel: snapshot => snapshot.can(CANCEL) },
})

test("the guards that `can` runs see the runtime's time, in a snapshot and in a selector", async () => {
  await using runtime = await createTestRuntime({ actors: [order], now: '2020-01-01T00:00:00Z' })
  const handle = runtime.actor(order, 'o-1')
  const { snapshot } = await handle.start()
  assert.deepEqual([snapshot.can(CANCEL), await handle.select('mayCancel')], [true, true])
  await runtime.advance('2h')
  assert.deepEqual([snapshot.can(CANCEL), await handle.select('mayCancel')], [false, false])
})
