/** The normalized source leaves out the digit that tsx may append to a variable's name. A runtime must still see it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { behavior } from '#actors/model/definition.ts'
import { type AnyDefinition, defineMachine } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'

const [rate2, rate3] = [2, 3]

const meter = (rate: () => number, attributes: () => { rate: number }): AnyDefinition =>
  defineMachine({
    version: '1',
    machine: createMachine({
      id: 'meter',
      context: { rate: 0 },
      on: { READ: { actions: assign({ rate }) } },
    }),
    attributes,
  })

test('a runtime notices an edit of the digit at the end of a name', async t => {
  const [before, after] = [
    meter(
      () => rate2,
      () => ({ rate: rate2 }),
    ),
    meter(
      () => rate3,
      () => ({ rate: rate3 }),
    ),
  ]
  const site = new Deploys(t)
  await site.deploy(before)
  await site.send('old', 'READ')
  await site.deploy(after)
  assert.notEqual(site.runtime.engine.bindings.sourceChangedAt('meter/old'), 0)
  assert.deepEqual([site.differences(), site.strict().replayedDifferently.length], [[], 1])
  assert.notEqual(before[behavior].attributes!.fingerprint, after[behavior].attributes!.fingerprint)
})
