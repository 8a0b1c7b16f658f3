/** Steps that share long lists and states with the step before: a discarded one leaves no trace, and each equals one from bytes. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { type AnyStateMachine, createMachine, enqueueActions, setup } from 'xstate'
import { digest } from '#actors/codec/digest.ts'
import { behavior } from '#actors/model/definition.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import type { ActorLogic, StepContext, Stimulus } from '#actors/model/logic.ts'
import { machineLogic, referenceLogic } from '#machines/statechart/machine-logic.ts'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { isSoak, runs } from '#test/support/effort.ts'

const range = (length: number) => Array.from({ length }, (_, index) => index)
const formats = { format: CURRENT_FORMAT, adoptsChange: () => true }
const contextAt = (seq: number): StepContext => ({
  self: 'large/one',
  parent: undefined,
  seq,
  at: seq,
  seed: seq,
  incarnation: 1,
  epoch: 1_000 * seq,
  formats,
})

/** Steps `warm` from its own states, and `cold` from their bytes. */
async function assertSameSteps(warm: ActorLogic, cold: ActorLogic, stimulus: fc.Arbitrary<Stimulus>) {
  const steps = fc.array(fc.tuple(stimulus, fc.nat(5)), { minLength: 120, maxLength: 120 })
  const property = fc.property(steps, all => {
    let { state } = warm.initial(undefined, contextAt(1))
    const unread: (() => void)[] = []
    for (const [index, [one, fate]] of all.entries()) {
      const context = contextAt(index + 2)
      const expected = cold.step(cold.decode(warm.encode(state)), one, context)
      const step = warm.step(state, one, context)
      assert.deepEqual(step.effects, expected.effects)
      assert.deepEqual(warm.snapshot(step.state).value, cold.snapshot(expected.state).value)
      for (const gate of [formats, undefined])
        assert.equal(digest(warm.canonical(step.state, gate)), digest(cold.canonical(expected.state, gate)))
      const { encoded } = step
      const bytes = cold.encode(expected.state)
      if (encoded !== undefined)
        unread.push(() => {
          assert.equal(Buffer.compare(encoded.bytes, bytes), 0)
          assert.ok(encoded.lengthMax >= bytes.length)
        })
      if (fate > 0) state = step.state
    }
    assert.ok(unread.length > 0)
    for (const check of unread) check()
  })
  await fc.assert(property, { seed: 1, numRuns: isSoak ? 20 : runs(4) })
}

test('a machine with many children', async () => {
  const idOf = (index: number) => (index % 7 === 3 ? `${200 - index}` : `c${index}`)
  const machine: AnyStateMachine = setup({
    types: { events: {} as { type: 'CHANGE'; indexes: number[] } },
    actors: { child: createMachine({ id: 'child' }) },
  }).createMachine({
    entry: enqueueActions(({ enqueue }) => {
      for (const index of range(66)) enqueue.spawnChild('child', { id: idOf(index) } as never)
    }),
    on: {
      CHANGE: {
        actions: enqueueActions(({ enqueue, event }) => {
          for (const index of event.indexes)
            if (index < 0) enqueue.stopChild(idOf(-index))
            else enqueue.spawnChild('child', { id: idOf(index) } as never)
        }),
      },
    },
  })
  const change = fc
    .uniqueArray(fc.integer({ min: -90, max: 110 }), { maxLength: 4 })
    .map(indexes => indexes.flatMap(index => (index > 0 ? [-index, index] : index < 0 ? [index] : [])))
    .map((indexes): Stimulus => ({ type: 'event', event: { type: 'CHANGE', indexes } }))
  await assertSameSteps(machineLogic(machine), referenceLogic(machine), change)
})

test('a workflow with many pending steps, events and calls', async () => {
  const work = activity(async (_: { input: number }) => '')
  const { logic } = defineWorkflow({
    type: 'large',
    version: '1',
    types: { events: {} as { type: 'A' | 'B' | 'C' } },
    actors: { work, other: work },
    *run({ work, other, all, race, receive, reply }) {
      function* item(index: number) {
        yield* work(index)
        const { value } = yield* race({ a: receive('A'), both: all([receive('B'), other(index)]) })
        if (!Array.isArray(value)) reply(value, index as never)
      }
      yield* all(range(40).map(item))
    },
  })[behavior]
  const done = fc
    .tuple(fc.constantFrom('work', 'other'), fc.integer({ min: 2, max: 40 }))
    .map(([name, number]): Stimulus => ({ type: 'done', id: `${name}.${number}`, output: 'x'.repeat(300) }))
  const event = fc
    .tuple(fc.constantFrom('A', 'B', 'C'), fc.option(fc.uuid()))
    .map(
      ([type, id]): Stimulus => ({ type: 'event', event: { type }, ...(id && { call: { id, hash: 'h' } }) }),
    )
  await assertSameSteps(logic, logic, fc.oneof(done, event))
})
