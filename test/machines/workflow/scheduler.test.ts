/** A branch ends once, however it is stopped. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../runtime/index.js'
import { SteppedWorkflow } from '../../support/stepped-workflow.js'

const restarting = workflow({
  type: 'w',
  types: { events: {} as { type: 'WIN' | 'NEVER' | 'CLEANED' } },
  *run({ all, begin, continueAsNew, race, receive }) {
    function* waitThen(cleanUp: () => Generator<{ kind: string }, unknown, unknown>) {
      try {
        yield* receive('NEVER')
      } finally {
        yield* cleanUp()
      }
    }
    yield* begin(waitThen(() => receive('CLEANED')))
    yield* race({
      winner: receive('WIN'),
      failing: waitThen(() => assert.fail('the refund failed')),
      restarting: waitThen(() => all([continueAsNew()])),
    })
  },
})

function afterRestart(format: number): SteppedWorkflow {
  const run = new SteppedWorkflow(restarting, format)
  run.send('WIN')
  run.send('CLEANED')
  return run
}

test('the error of a clean-up is not lost when another clean-up continues as new within a join', () => {
  const { status, error } = afterRestart(6).snapshot
  assert.equal(status, 'error')
  assert.match(Object(error).message, /the refund failed/)
})

test('a run of format 5 that has lost such an error still continues as new', () => {
  assert.equal(afterRestart(5).snapshot.status, 'active')
})

test('a cancellation warns that the finally blocks of run are skipped only if it comes while continueAsNew waits', () => {
  const renewing = workflow({
    type: 'w',
    types: { events: {} as { type: 'RENEW' | 'NEVER' | 'CLEANED' } },
    *run({ begin, continueAsNew, receive }) {
      yield* begin(function* () {
        try {
          yield* receive('NEVER')
        } finally {
          yield* receive('CLEANED')
        }
      })
      yield* receive('RENEW')
      yield* continueAsNew()
    },
  })
  assert.deepEqual(new SteppedWorkflow(renewing).cancel().logs, [])
  const run = new SteppedWorkflow(renewing)
  run.send('RENEW')
  assert.match(JSON.stringify(run.cancel().logs), /the finally blocks of run are skipped/)
  assert.deepEqual(run.send('CLEANED').logs, [])
  assert.equal(run.snapshot.status, 'stopped')
})
