/** An `each` takes `onDone` even if items have failed, so a machine must look at its results. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyActorLogic, type AnyStateMachine, createMachine } from 'xstate'
import { activity, defineMachine, each } from '#runtime/index.ts'

const charge = activity(async () => {})
const part = createMachine({ id: 'part', initial: 'paid', states: { paid: { type: 'final' } } })

function invoiceWith(invoke: object, chargeAll: AnyActorLogic = each(charge)): AnyStateMachine {
  const states = { charging: { invoke: { src: 'chargeAll', input: [1], ...invoke } }, paid: {}, review: {} }
  return createMachine({ id: 'invoice', initial: 'charging', states } as never, { actors: { chargeAll } })
}

test('a machine is refused if the onDone of an each has neither a guard nor an action', () => {
  const blind = { onDone: 'paid', onError: 'review' }
  const machines = [
    invoiceWith(blind),
    invoiceWith(blind, each(part)),
    invoiceWith({ ...blind, src: each(charge) }),
    createMachine({ id: 'parent', invoke: { src: invoiceWith(blind) } }),
  ]
  for (const machine of machines)
    assert.throws(() => defineMachine({ machine, version: '1' }), {
      code: 'InvalidDefinition',
      message: /charging.* takes onDone of .* without looking at its results/,
    })
})

test('a guard or an action may look at the results, and other invokes need neither', () => {
  const machines = [
    invoiceWith({ onDone: [{ guard: () => true, target: 'paid' }, { target: 'review' }] }),
    invoiceWith({ onDone: { target: 'paid', actions: () => {} } }),
    invoiceWith({}),
    invoiceWith({ onDone: 'paid' }, charge),
  ]
  for (const machine of machines) assert.doesNotThrow(() => defineMachine({ machine, version: '1' }))
})
