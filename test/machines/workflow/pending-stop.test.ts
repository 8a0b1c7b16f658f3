/** The code after a `shield` that a stop has waited for. The workflow model judges the general case. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, ref, type Step, type WorkflowSteps } from '#runtime/index.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const actors = { rent: activity(async () => 'server'), release: activity(async (_: { input: string }) => {}) }
const types = { emitted: {} as { type: 'RENTED' | 'RELEASED' } }

const build = defineWorkflow({
  type: 'build',
  actors,
  types,
  *run({ rent, release, shield, emit, sendTo }) {
    let server: string | undefined
    try {
      server = yield* shield(rent())
      emit({ type: 'RENTED' })
      sendTo(ref('pool', 'p'), { type: 'RENTED' })
    } finally {
      emit({ type: 'RELEASED' })
      if (server !== undefined) yield* release(server)
    }
    emit({ type: 'RENTED' })
    return 'built'
  },
})
const RELEASED = { type: 'publish', event: { type: 'RELEASED' } }

test('a finally block right after the shield gets its result, and only that block sends and emits', () => {
  const run = new SteppedWorkflow(build)
  assert.deepEqual(run.cancel().effects, [])
  assert.deepEqual(run.finish('rent', 'vm-7').effects, [
    RELEASED,
    { type: 'invoke', id: 'release', src: 'release', input: 'vm-7' },
  ])
  assert.deepEqual(run.finish('release').effects, [])
  assert.equal(run.snapshot.status, 'stopped')
})

test('a shield that ended in format 5 replays without its result, and one that ends later has it', () => {
  const flow = defineWorkflow({
    type: 'flow',
    actors,
    *run({ rent, release, shield }) {
      let server = 'none'
      try {
        server = yield* shield(rent())
      } finally {
        yield* release('first')
        yield* release(server)
      }
    },
  })
  for (const [endsIn, input] of [
    [5, 'none'],
    [6, 'vm-7'],
  ] as const) {
    const run = new SteppedWorkflow(flow, 5)
    run.cancel()
    run.format = endsIn
    run.finish('rent', 'vm-7')
    run.format = 6
    assert.deepEqual(run.finish('release').effects, [
      { type: 'invoke', id: 'release.2', src: 'release', input },
    ])
  }
})

test('a compensation that passes its error on is still stopped, and the finally blocks of a recursion all run', () => {
  const flow = defineWorkflow({
    type: 'flow',
    actors,
    *run({ release, shield }) {
      function* hold(depth: number): Step<void> {
        try {
          if (depth === 0) throw new Error('it broke')
          yield* hold(depth - 1)
        } finally {
          yield* shield(release(String(depth)))
        }
      }
      yield* hold(1)
    },
  })
  const run = new SteppedWorkflow(flow)
  run.cancel()
  assert.deepEqual(run.finish('release').effects, [
    { type: 'invoke', id: 'release.2', src: 'release', input: '1' },
  ])
  assert.match(JSON.stringify(run.finish('release.2').logs), /a stop has replaced the error/)
  assert.equal(run.snapshot.status, 'stopped')
})

test('code that runs to its end after a shield is stopped with a warning, and a step before that end lets it undo its work', () => {
  for (const hasStep of [false, true]) {
    const flow = defineWorkflow({
      type: 'flow',
      actors,
      *run({ rent, release, shield, sleep }) {
        let server: string | undefined
        let isDone = false
        try {
          server = yield* shield(rent())
          if (hasStep) yield* sleep(0)
          isDone = true
          return server
        } finally {
          if (!isDone && server !== undefined) yield* release(server)
        }
      },
    })
    const run = new SteppedWorkflow(flow)
    run.cancel()
    const { effects, logs = [] } = run.finish('rent', 'vm-7')
    if (hasStep) {
      assert.deepEqual(
        [effects, logs],
        [[{ type: 'invoke', id: 'release', src: 'release', input: 'vm-7' }], []],
      )
      run.finish('release')
    } else assert.match(JSON.stringify(logs), /has run to its end after a shield/)
    assert.deepEqual([run.snapshot.status, run.snapshot.output], ['stopped', undefined])
  }
})

test('the first message after a shield is where the stop takes effect, so the context does not note it as sent', () => {
  const flow = defineWorkflow({
    type: 'flow',
    actors,
    types,
    context: { notes: [] as string[] },
    *run({ rent, release, shield, sendTo, emit, context }) {
      function* use(server: string): Step<void> {
        try {
          const unused = rent()
          sendTo(ref('pool', 'p'), { type: 'RENTED' })
          context.notes.push('sent')
          yield* unused
        } catch (error) {
          context.notes.push((error as { code: string }).code)
          throw new Error('the pool is away')
        } finally {
          emit({ type: 'RELEASED' })
          yield* release(server)
        }
      }
      yield* use(yield* shield(rent()))
    },
  })
  const run = new SteppedWorkflow(flow)
  run.cancel()
  assert.deepEqual(run.finish('rent', 'vm-7').effects, [
    RELEASED,
    { type: 'invoke', id: 'release', src: 'release', input: 'vm-7' },
  ])
  run.finish('release')
  assert.deepEqual([run.snapshot.status, run.snapshot.context], ['stopped', { notes: ['Stopped'] }])
})

test('a loop that catches every error is stopped all the same, with a warning', () => {
  const flow = defineWorkflow({
    type: 'flow',
    actors,
    types,
    *run({ rent, shield, emit }) {
      for (;;)
        try {
          emit({ type: 'RENTED' })
          yield* shield(rent())
        } catch {}
    },
  })
  const run = new SteppedWorkflow(flow)
  run.cancel()
  const { effects, logs } = run.finish('rent', 'vm-7')
  assert.deepEqual([effects, run.snapshot.status], [[], 'stopped'])
  assert.match(JSON.stringify(logs), /has caught its stop again and again/)
})

test('a function that fails in a finally block after a shield fails the workflow, and no catch block around it runs', () => {
  const flow = defineWorkflow({
    type: 'flow',
    actors,
    types,
    context: { isCaught: false },
    *run({ rent, release, shield, emit, context }) {
      function* giveBack(): Step<void> {
        yield* release('vm-7')
        emit({ type: 'RELEASED' })
        throw new Error('the refund was declined')
      }
      try {
        try {
          yield* shield(rent())
          emit({ type: 'RENTED' })
        } finally {
          yield* giveBack()
        }
      } catch {
        context.isCaught = true
      }
    },
  })
  const run = new SteppedWorkflow(flow)
  run.cancel()
  run.finish('rent', 'vm-7')
  assert.deepEqual(run.finish('release').effects, [RELEASED])
  assert.deepEqual([run.snapshot.status, run.snapshot.context], ['error', { isCaught: false }])
})

for (const [how, passOn, status] of [
  ['as it is', (error: unknown) => error, 'error'],
  ['as a cause', (cause: unknown) => new Error('it is still rented', { cause }), 'error'],
  ['as a text', (error: unknown) => new Error(`it is still rented: ${error}`), 'error'],
  ['in a list', (error: unknown) => new AggregateError([error]), 'error'],
  ['not at all', undefined, 'stopped'],
] as const)
  test(`a workflow whose clean-up after a shield catches an error and passes it on ${how} ends as ${status}`, () => {
    const flow = defineWorkflow({
      type: 'flow',
      actors,
      types,
      *run({ rent, release, shield, emit }) {
        function* use(): Step<void> {
          try {
            yield* shield(rent())
            emit({ type: 'RENTED' })
          } catch (cause) {
            throw new Error('the order has failed', { cause })
          }
        }
        try {
          yield* use()
        } finally {
          try {
            yield* release('vm-7')
          } catch (error) {
            yield* release('alert')
            // biome-ignore lint/correctness/noUnsafeFinally: the subject of the test
            if (passOn !== undefined) throw passOn(error)
          }
        }
      },
    })
    const run = new SteppedWorkflow(flow)
    run.cancel()
    run.finish('rent', 'vm-7')
    run.step({ type: 'error', id: 'release', error: { name: 'Error', message: 'the pool is away' } })
    run.finish('release.2')
    assert.equal(run.snapshot.status, status)
  })

test('a clean-up after a shield that passes the error of its step to a function that throws it fails the workflow', () => {
  const run = new SteppedWorkflow(
    defineWorkflow({
      type: 'flow',
      actors,
      types,
      *run({ rent, release, shield, emit }) {
        try {
          yield* shield(rent())
          emit({ type: 'RENTED' })
        } catch (cause) {
          throw new Error('the order has failed', { cause })
        } finally {
          try {
            yield* release('vm-7')
          } catch (error) {
            assert.fail(error as Error)
          }
        }
      },
    }),
  )
  run.cancel()
  run.finish('rent', 'vm-7')
  run.step({ type: 'error', id: 'release', error: { name: 'Error', message: 'the pool is away' } })
  assert.equal(run.snapshot.status, 'error')
})

test('a clean-up after a shield that throws at the result of a step fails the workflow, and one without a throw does not', () => {
  const checked = defineWorkflow({
    type: 'flow',
    actors,
    types,
    *run({ rent, release, shield, emit, allSettled, log }) {
      try {
        yield* shield(rent())
        emit({ type: 'RENTED' })
      } catch {
        log.warn('the order has failed')
      } finally {
        const [released] = yield* allSettled([release('vm-7')])
        // biome-ignore lint/correctness/noUnsafeFinally: the subject of the test
        if (released?.status === 'rejected') throw released.reason
      }
    },
  })
  const unchecked = defineWorkflow({
    type: 'flow',
    actors,
    types,
    *run({ rent, release, shield, emit, allSettled }) {
      try {
        yield* shield(rent())
        emit({ type: 'RENTED' })
      } catch {
        throw new Error('the order has failed')
      } finally {
        yield* allSettled([release('vm-7')])
      }
    },
  })
  const statuses = [checked, unchecked].map(flow => {
    const run = new SteppedWorkflow(flow)
    run.cancel()
    run.finish('rent', 'vm-7')
    run.step({ type: 'error', id: 'release', error: { name: 'Error', message: 'the pool is away' } })
    return run.snapshot.status
  })
  assert.deepEqual(statuses, ['error', 'stopped'])
})

type Steps = WorkflowSteps<typeof actors>

/** Cancels a workflow during a join, and then finishes the calls of `rent`. Returns what its `finally` block sees. */
function canceledDuring(join: (steps: Steps) => Step<unknown>, rents: readonly string[], format = 6) {
  const flow = defineWorkflow({
    type: 'flow',
    actors,
    *run(steps) {
      let result: unknown = 'nothing'
      try {
        result = yield* join(steps)
        yield* steps.sleep('1h')
      } finally {
        yield* steps.release(JSON.stringify(result, (_, one) => one?.code ?? one))
      }
    },
  })
  const run = new SteppedWorkflow(flow, format)
  run.cancel()
  const steps = rents.map(id => run.finish(id, `vm of ${id}`))
  const { input } = steps.at(-1)!.effects.at(-1) as { input: string }
  run.finish('release')
  assert.equal(run.snapshot.status, 'stopped')
  return { seen: JSON.parse(input), logs: steps.flatMap(({ logs = [] }) => logs.map(one => one.message)) }
}

test('a stopped all, allSettled or race passes on the results of its shields', () => {
  function* rentOne({ shield, rent }: Steps): Step<string> {
    return yield* shield(rent())
  }
  const both = (steps: Steps) => steps.all([steps.shield(steps.rent()), rentOne(steps)])
  assert.deepEqual(canceledDuring(both, ['rent.2', 'rent']).seen, ['vm of rent', 'vm of rent.2'])
  assert.deepEqual(canceledDuring(both, ['rent.2', 'rent'], 5), { seen: 'nothing', logs: [] })
  assert.deepEqual(
    canceledDuring(({ allSettled, shield, rent, sleep }) => allSettled([sleep(5), shield(rent())]), ['rent']),
    {
      seen: [
        { status: 'rejected', reason: 'Stopped' },
        { status: 'fulfilled', value: 'vm of rent' },
      ],
      logs: [],
    },
  )
  assert.deepEqual(
    canceledDuring(
      ({ race, all, shield, rent, sleep }) => race({ late: sleep(5), rented: all([shield(rent())]) }),
      ['rent'],
    ),
    { seen: { first: 'rented', value: ['vm of rent'] }, logs: [] },
  )
})

test('a stopped all that lacks a result passes on none, with a warning', () => {
  const { seen, logs } = canceledDuring(
    ({ all, shield, rent, sleep }) => all([shield(rent()), sleep(5)]),
    ['rent'],
  )
  assert.equal(seen, 'nothing')
  assert.match(logs.join(), /^the result of a shield was dropped/)
})

test('a stop does not replace a failed assertion of a clean-up', () => {
  const flow = defineWorkflow({
    type: 'flow',
    actors,
    *run({ release, shield }) {
      try {
        yield* release('first')
      } finally {
        yield* shield(release('second'))
        assert.equal('kept', 'released')
      }
    },
  })
  const run = new SteppedWorkflow(flow)
  run.finish('release')
  run.cancel()
  run.finish('release.2')
  assert.equal(run.snapshot.status, 'error')
})
