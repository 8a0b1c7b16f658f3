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
