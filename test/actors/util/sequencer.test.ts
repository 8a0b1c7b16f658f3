import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Sequencer } from '#actors/util/sequencer.ts'

test('a call has its turn exactly when all earlier calls with its key have left, in whichever order', async () => {
  // A key enters a call; a number chooses the call that leaves.
  const moves = fc.array(fc.oneof(fc.constantFrom('a', 'b'), fc.constant('a'), fc.nat()), { minLength: 30 })
  const property = fc.property(moves, async plan => {
    const sequencer = new Sequencer()
    const calls: { key: string; hasTurn: boolean; leave(): void }[] = []
    for (const move of plan) {
      if (typeof move === 'number') calls.splice(move % calls.length, 1)[0]?.leave()
      else {
        const { turn, leave } = sequencer.enter(move)
        const call = { key: move, hasTurn: turn === undefined, leave }
        void turn?.then(() => (call.hasTurn = true))
        calls.push(call)
      }
      await Promise.resolve()
      for (const call of calls) assert.equal(call.hasTurn, call === calls.find(({ key }) => key === call.key))
    }
    for (const { leave } of calls) leave()
    assert.ok(sequencer.isEmpty)
  })
  await fc.assert(property, { seed: 1 })
})

test('a wait ends with the work before it, also if that fails, and ignores later work', async () => {
  const sequencer = new Sequencer()
  sequencer.hold('a', Promise.reject(new Error('refused')))
  const passed = sequencer.passed('a')
  assert.ok(passed !== undefined)
  assert.equal(sequencer.passed('b'), undefined)
  const later = sequencer.enter('a')
  await passed
  later.leave()
  assert.ok(sequencer.isEmpty)
})
