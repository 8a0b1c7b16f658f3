/** A branch ends once, however it is stopped. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, type Step, type WorkflowSteps } from '#runtime/index.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const restartingInRace = defineWorkflow({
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
  const run = new SteppedWorkflow(restartingInRace, format)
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
  const definition = defineWorkflow({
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
    const definition = defineWorkflow({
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
    defineWorkflow({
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

const actors = {
  refund: activity(async () => {}),
  renew: activity(async () => {}),
  win: activity(async () => {}),
}
type Steps = WorkflowSteps<typeof actors>
const DECLINED = { type: 'error', id: 'refund', error: { name: 'Error', message: 'declined' } } as const

function stepped(run: (steps: Steps) => Step<unknown>, format = 6): SteppedWorkflow {
  const definition = defineWorkflow({
    type: 'w',
    actors,
    *run(steps) {
      return yield* run(steps)
    },
  })
  return new SteppedWorkflow(definition, format)
}

function* paid({ sleep, refund }: Steps): Step<void> {
  try {
    yield* sleep('30d')
  } finally {
    yield* refund()
  }
}

function* renewal({ renew, continueAsNew }: Steps): Step<void> {
  yield* renew()
  yield* continueAsNew(undefined)
}

function* paidThenRestarted(steps: Steps): Step<void> {
  try {
    yield* paid(steps)
  } finally {
    yield* steps.continueAsNew(undefined)
  }
}

function* losing({ race, win }: Steps, loser: Step<unknown>): Step<void> {
  yield* race({ loser, winner: win() })
}

function endOf({ snapshot }: SteppedWorkflow): string {
  return Object(snapshot.error).message ?? snapshot.status
}

for (const [format, ends] of [
  [6, ['declined', 'declined']],
  [5, ['stopped', 'active']],
] as const)
  test(`format ${format}: a failed clean-up before continueAsNew, in a canceled run and in a lost race`, () => {
    const canceled = stepped(paidThenRestarted, format)
    canceled.cancel()
    const lost = stepped(steps => losing(steps, paidThenRestarted(steps)), format)
    lost.finish('win')
    for (const run of [canceled, lost]) run.step(DECLINED)
    assert.deepEqual([canceled, lost].map(endOf), ends)
  })

for (const [caller, body] of Object.entries({
  *'another branch'(steps: Steps) {
    yield* steps.all([renewal(steps), losing(steps, paid(steps))])
  },
  *'its own task'(steps: Steps) {
    function* loser(): Step<void> {
      yield* steps.begin(renewal(steps))
      yield* paid(steps)
    }
    yield* losing(steps, loser())
  },
}))
  test(`the loser of a race finishes its clean-up when ${caller} calls continueAsNew`, () => {
    const [refunded, declined, released] = [stepped(body), stepped(body), stepped(body, 5)]
    const isAborted = [refunded, declined, released].map(run => {
      run.finish('win')
      return run.finish('renew').effects.some(one => one.type === 'stop' && one.id === 'refund')
    })
    assert.deepEqual(isAborted, [false, false, true])
    assert.ok(refunded.finish('refund').effects.some(one => one.type === 'invoke' && one.id === 'renew'))
    declined.step(DECLINED)
    assert.equal(endOf(declined), 'declined')
  })

test('the error of an all is logged if a cancellation comes while its other steps clean up', () => {
  const run = stepped(function* (steps) {
    yield* steps.all([steps.win(), paid(steps)])
  })
  run.step({ ...DECLINED, id: 'win' })
  assert.match(JSON.stringify(run.cancel().logs), /declined.*has reached no code/)
})

test('continueAsNew warns if it may discard what an earlier finally block of its function has thrown', () => {
  const run = stepped(function* ({ sleep, continueAsNew }) {
    try {
      try {
        yield* sleep('30d')
      } finally {
        // biome-ignore lint/correctness/noUnsafeFinally: the subject of the test
        throw new Error('declined')
      }
    } finally {
      yield* continueAsNew(undefined)
    }
  })
  assert.match(JSON.stringify(run.cancel().logs), /discards an error/)
})

for (const [format, end] of [
  [6, ['done', 'shipped']],
  [5, ['active', undefined]],
] as const)
  test(`format ${format}: a run that has returned is ${end[0]} after its task has called continueAsNew`, () => {
    const run = stepped(function* (steps) {
      yield* steps.begin(steps.shield(renewal(steps)))
      yield* steps.win()
      return 'shipped'
    }, format)
    run.finish('win')
    run.finish('renew')
    assert.deepEqual([run.snapshot.status, run.snapshot.output], end)
  })

function* failingAfter(step: () => Iterable<{ kind: string }>, message: string): Step<void> {
  try {
    yield* step()
  } finally {
    assert.fail(message)
  }
}

for (const [what, body] of Object.entries({
  *'a second task that fails in its clean-up'({ begin, sleep, win }: Steps) {
    for (const message of ['thrown', 'logged']) yield* begin(failingAfter(() => sleep('1d'), message))
    yield* win()
  },
  *'a loser whose clean-up fails before that of another'({ race, sleep, win }: Steps) {
    yield* race({
      a: failingAfter(() => sleep('1d'), 'logged'),
      b: failingAfter(() => sleep('1d'), 'thrown'),
      c: win(),
    })
  },
  *'an all in which a clean-up fails too'({ all, sleep, win }: Steps) {
    yield* all([failingAfter(win, 'logged'), failingAfter(() => sleep('1d'), 'thrown')])
  },
  *'a task that fails just as the wait for it is stopped'({ begin, race, win }: Steps) {
    const won = yield* begin(win())
    yield* race({ won, late: yield* begin(failingAfter(() => won, 'logged')) })
    assert.fail('thrown')
  },
}))
  test(`the error of ${what} is logged once`, () => {
    const run = stepped(body)
    const { logs = [] } = run.finish('win')
    assert.deepEqual(
      [endOf(run), ...logs.map(({ fields }) => Object(fields).error.message)],
      ['thrown', 'logged'],
    )
  })

function loggedErrors({ logs = [] }: ReturnType<SteppedWorkflow['cancel']>): unknown[] {
  return logs.map(({ fields }) => Object(fields).error?.message)
}

function* failedTask({ begin, win }: Steps) {
  return yield* begin(failingAfter(win, 'logged'))
}

const holders = {
  *'a finally block'(steps: Steps) {
    try {
      yield* yield* failedTask(steps)
    } finally {
      yield* steps.refund()
    }
  },
  *'a catch block'(steps: Steps) {
    try {
      yield* yield* failedTask(steps)
    } catch (error) {
      yield* steps.refund()
      throw error
    }
  },
  *'an allSettled'(steps: Steps) {
    yield* steps.allSettled([yield* failedTask(steps), steps.refund()])
  },
  *'a finished allSettled in an all'(steps: Steps) {
    yield* steps.all([steps.allSettled([yield* failedTask(steps)]), steps.refund()])
  },
}

for (const [holder, hold] of Object.entries(holders))
  test(`an error in ${holder} is logged once by a stop or a restart, and not otherwise`, () => {
    const afterFailure = (body: (steps: Steps) => Step<unknown>) => {
      const run = stepped(body)
      assert.deepEqual(loggedErrors(run.finish('win')), [])
      return run
    }
    const ends = [
      afterFailure(hold).cancel(),
      afterFailure(steps => steps.race({ lost: hold(steps), won: steps.renew() })).finish('renew'),
      afterFailure(steps => steps.all([hold(steps), renewal(steps)])).finish('renew'),
      afterFailure(function* (steps) {
        yield* steps.begin(renewal(steps))
        yield* hold(steps)
      }).finish('renew'),
    ]
    for (const end of ends) assert.deepEqual(loggedErrors(end), ['logged'])
    assert.deepEqual(loggedErrors(afterFailure(hold).finish('refund')), [])
  })

test('a restart warns if it interrupts the finally block of code that has thrown by itself', () => {
  const run = stepped(function* (steps) {
    yield* steps.begin(renewal(steps))
    try {
      assert.fail('hidden')
    } finally {
      yield* steps.refund()
    }
  })
  assert.match(
    JSON.stringify(run.finish('renew').logs),
    /interrupted a catch or finally block.*skipped.*shield/,
  )
})

test('the error of a clean-up is logged when that of the code around it fails too', () => {
  const inner = ({ sleep }: Steps) => failingAfter(() => sleep('1d'), 'logged')
  const canceled = stepped(steps => failingAfter(() => steps.all([inner(steps)]), 'thrown'))
  const restarted = stepped(function* (steps) {
    yield* steps.begin(inner(steps))
    yield* failingAfter(() => renewal(steps), 'thrown')
  })
  assert.deepEqual([canceled.cancel(), restarted.finish('renew')].map(loggedErrors), [['logged'], ['logged']])
  assert.deepEqual([canceled, restarted].map(endOf), ['thrown', 'thrown'])
})

test('an error in an allSettled is logged if only stopped code gets it, with the result of a shield', () => {
  const run = stepped(function* (steps) {
    yield* steps.allSettled([yield* failedTask(steps), steps.shield(steps.refund())])
    yield* steps.renew()
  })
  run.finish('win')
  run.cancel()
  assert.deepEqual(loggedErrors(run.finish('refund')), ['logged'])
})

test('a stop does not warn of a catch block that waits before a retry', () => {
  const run = stepped(function* (steps) {
    try {
      yield* yield* failedTask(steps)
    } catch {
      yield* steps.sleep('1h')
    }
  })
  run.finish('win')
  assert.deepEqual(loggedErrors(run.cancel()), [])
})

test('a clean-up that fails or continues as new is not reported as interrupted', () => {
  const withCleanUp = (cleanUp: (steps: Steps) => Step<unknown>) => {
    const run = stepped(function* (steps) {
      try {
        yield* steps.shield(steps.refund())
      } finally {
        yield* cleanUp(steps)
      }
    })
    run.cancel()
    run.finish('refund')
    return loggedErrors(run.finish('renew'))
  }
  assert.deepEqual(
    withCleanUp(steps => failingAfter(steps.renew, 'thrown')),
    [],
  )
  assert.deepEqual(withCleanUp(renewal), [])
})

test('a finally block around a hand-written iterator has no effect on a restart', () => {
  const definition = defineWorkflow({
    type: 'w',
    types: { events: {} as { type: 'RENEW' } },
    *run({ begin, continueAsNew, log, receive, sleep }, carried: unknown) {
      if (Array.isArray(carried)) return carried
      const held = ['lock']
      yield* begin(function* () {
        yield* receive('RENEW')
        yield* continueAsNew(held)
      })
      const step = sleep('1d')
      try {
        yield* { [Symbol.iterator]: () => ({ next: () => step.next() }) }
      } finally {
        log.info({}, `released ${held.pop()}`)
      }
      return []
    },
  })
  const run = new SteppedWorkflow(definition, 6)
  assert.deepEqual(loggedErrors(run.send('RENEW')), [])
  assert.deepEqual(run.snapshot.output, ['lock'])
})
