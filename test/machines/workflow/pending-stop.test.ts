/** The code after a `shield` that a stop has waited for. The workflow model judges the general case. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, ref, type Step, workflow } from '../../../runtime/index.js'
import { SteppedWorkflow } from '../../support/stepped-workflow.js'

const actors = { rent: activity(async () => 'server'), release: activity(async (_: { input: string }) => {}) }
const types = { emitted: {} as { type: 'RENTED' | 'RELEASED' } }

const build = workflow({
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
  const flow = workflow({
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
  const flow = workflow({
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
    const flow = workflow({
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

test('a stop that drops the result of a shield within all logs a warning', () => {
  const flow = workflow({
    type: 'flow',
    actors,
    *run({ rent, shield, all }) {
      yield* all([shield(rent())])
    },
  })
  const run = new SteppedWorkflow(flow)
  run.cancel()
  assert.match(JSON.stringify(run.finish('rent', 'vm-7').logs), /dropped the result of a shield: to get it/)
})
