/** A branch ends once, however it is stopped. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Step, workflow } from '../../../runtime/index.js'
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

/** Its task has called `continueAsNew`, which waits for a shield and then for the clean-up of another task. */
function renewing(format: number): SteppedWorkflow {
  const definition = workflow({
    type: 'w',
    types: { events: {} as { type: 'RENEW' | 'NEVER' | 'LOCKED' } | { type: 'CLEANED' | 'FAIL' } },
    context: { released: [] as string[] },
    *run({ all, begin, context, continueAsNew, receive, shield, sleep }) {
      function* holding(name: string, step: Step<unknown>): Step<void> {
        try {
          yield* step
        } finally {
          yield* receive('NEVER', { timeoutMs: 0 })
          context.released.push(name)
        }
      }
      function* lock(): Step<void> {
        let held: string | undefined
        try {
          held = yield* shield(function* () {
            yield* receive('LOCKED')
            return 'lock'
          })
          yield* sleep('1d')
        } finally {
          if (held !== undefined) context.released.push(held)
        }
      }
      yield* begin(function* () {
        try {
          yield* receive('NEVER')
        } finally {
          assert.equal((yield* receive(['CLEANED', 'FAIL'])).type, 'CLEANED', 'the clean-up failed')
        }
      })
      yield* begin(function* () {
        yield* receive('RENEW')
        yield* holding('task', continueAsNew())
      })
      yield* holding('run', all([lock()]))
    },
  })
  const run = new SteppedWorkflow(definition, format)
  run.send('RENEW')
  return run
}

for (const [format, isCancelled, last, status, released] of [
  [6, false, 'CLEANED', 'active', []],
  [6, true, 'CLEANED', 'stopped', ['task', 'lock', 'run']],
  [6, false, 'FAIL', 'error', ['task', 'lock', 'run']],
  [5, true, 'CLEANED', 'stopped', []],
  [5, false, 'FAIL', 'error', []],
] as const)
  test(`format ${format}: a workflow that is ${status} after continueAsNew has waited releases ${released.join(', ') || 'nothing'}`, () => {
    const run = renewing(format)
    if (isCancelled) run.cancel()
    run.send('LOCKED')
    assert.deepEqual(run.snapshot.context, { released: [] })
    run.send(last)
    assert.deepEqual([run.snapshot.status, run.snapshot.context], [status, { released }])
  })

for (const [format, released] of [
  [6, ['seat']],
  [5, []],
] as const)
  test(`format ${format}: a canceled workflow that calls continueAsNew in a finally block releases ${released[0] ?? 'nothing'}`, () => {
    const definition = workflow({
      type: 'w',
      context: { released: [] as string[] },
      *run({ context, continueAsNew, sleep }) {
        try {
          try {
            yield* sleep('30d')
          } finally {
            yield* continueAsNew()
            context.released.push('too early')
          }
        } finally {
          context.released.push('seat')
        }
      },
    })
    const run = new SteppedWorkflow(definition, format)
    run.cancel()
    assert.deepEqual([run.snapshot.status, run.snapshot.context], ['stopped', { released }])
  })

test('a task that calls continueAsNew does not interrupt the clean-up of a canceled workflow', () => {
  const run = new SteppedWorkflow(
    workflow({
      type: 'w',
      types: { events: {} as { type: 'RENEW' | 'REFUNDED' } },
      context: { released: [] as string[] },
      *run({ begin, context, continueAsNew, receive, sleep }) {
        yield* begin(function* () {
          try {
            yield* receive('RENEW')
            yield* continueAsNew(undefined)
          } finally {
            context.released.push('task')
          }
        })
        try {
          yield* sleep('30d')
        } finally {
          yield* receive('REFUNDED')
          context.released.push('payment')
        }
      },
    }),
  )
  run.cancel()
  run.send('RENEW')
  run.send('REFUNDED')
  assert.deepEqual(
    [run.snapshot.status, run.snapshot.context],
    ['stopped', { released: ['payment', 'task'] }],
  )
})
