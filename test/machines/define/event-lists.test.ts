import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, raise } from 'xstate'
import { z } from 'zod'
import { defineMachine } from '#runtime/index.ts'

const machine = createMachine({
  id: 'payout',
  initial: 'review',
  states: {
    review: {
      after: { 1000: 'expired' },
      on: { APPROVE: { actions: raise({ type: 'CLEARED' }, { delay: 100 }) }, CLEARED: 'paying' },
    },
    paying: {},
    expired: {},
  },
})
const events = { APPROVE: z.object({ by: z.string() }) }

test('a machine with events must list the events that it raises', () => {
  assert.throws(() => defineMachine({ machine, events }), {
    code: 'InvalidDefinition',
    message: /on 'APPROVE': raises 'CLEARED', which a client could send too/,
  })
  assert.doesNotThrow(() => defineMachine({ machine, events, internalEvents: ['CLEARED'] }))
  assert.doesNotThrow(() => defineMachine({ machine, events: { ...events, CLEARED: z.object({}) } }))
  assert.doesNotThrow(() => defineMachine({ machine }))
})
