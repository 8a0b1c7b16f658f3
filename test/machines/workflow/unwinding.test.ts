/** What a stopped branch runs, and which events stay. The reference interpreter (test/contracts/workflow-model.test.ts) tries their combinations. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { activity, defineWorkflow, type Step, type WorkflowSteps } from '#runtime/index.ts'
import { assertNoFailedSteps, assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

const DAY = 86_400_000
const act = activity(
  async ({ input }: { input: string }) => {
    if (input.startsWith('failing')) throw new Error(`${input} failed`)
  },
  { retry: { attempts: 1 } },
)
type Event = { type: 'CANCEL' } | { type: 'GO' } | { type: 'A'; n: number } | { type: 'B'; n: number }
type Steps = WorkflowSteps<{ act: typeof act }, void, Event>

async function started(t: TestContext, run: (steps: Steps) => Step<unknown>) {
  const definition = defineWorkflow({
    type: 'w',
    version: '1',
    types: { events: {} as Event },
    actors: { act },
    run,
  })
  const runtime = await engineFixture([definition])
  t.after(() => runtime.stop())
  const actor = runtime.actor(definition, 'k')
  await actor.start()
  const ended = async () => {
    await runtime.advance(10 * DAY)
    assertReplays(runtime)
    assertNoFailedSteps(runtime)
    const { status, output, error } = (await actor.getSnapshot())!
    const calls = runtime.calls('act').map(({ input }) => input)
    return { calls, result: status === 'error' ? (error as Error).message : (output ?? status) }
  }
  return { runtime, actor, ended }
}

/** Runs the generator against a CANCEL that comes while it waits. */
async function cancelled(t: TestContext, work: (steps: Steps) => Step<unknown>) {
  const { runtime, actor, ended } = await started(t, function* (steps) {
    return (yield* steps.race({ work: work(steps), cancelled: steps.receive('CANCEL') })).first
  })
  await runtime.crash()
  await actor.send({ type: 'CANCEL' })
  return ended()
}

suite('a stopped branch', () => {
  test('runs its finally blocks at every level, and nothing else', async t => {
    const found = await cancelled(t, function* ({ act, receive }) {
      function* approved() {
        try {
          return yield* receive('GO')
        } finally {
          yield* act('unlock')
        }
      }
      try {
        for (;;) if (yield* approved()) yield* act('charge')
      } catch {
        yield* act('catch')
      } finally {
        yield* act('release')
      }
    })
    assert.deepEqual(found, { calls: ['unlock', 'release'], result: 'cancelled' })
  })

  test('passes the error of a finally block out of the race, past the catch blocks around it', async t => {
    const found = await cancelled(t, function* ({ act, sleep }) {
      try {
        try {
          yield* sleep(DAY)
        } finally {
          yield* act('failing refund')
        }
      } catch {
        yield* act('catch')
      } finally {
        yield* act('release')
      }
      yield* act('charge')
    })
    assert.deepEqual(found, { calls: ['failing refund', 'release'], result: 'failing refund failed' })
  })

  test('handles errors within a finally block as usual', async t => {
    const found = await cancelled(t, function* ({ act, sleep }) {
      try {
        try {
          yield* sleep(DAY)
        } finally {
          // Braces in a comment }, a string, a template and a regular expression do not count.
          for (const undo of ['failing {', `${/}'/.source.length}}`])
            try {
              yield* act(undo)
            } catch (error) {
              yield* act(`report: ${(error as Error).message}`)
            }
        }
      } catch {
        yield* act('catch')
      }
    })
    assert.deepEqual(found, { calls: ['failing {', 'report: failing { failed', '2}'], result: 'cancelled' })
  })

  for (const [title, undo, result] of [
    ['by itself', 'refund', /left its finally block/],
    ['again', 'failing refund', /^failing refund failed$/],
  ] as const)
    test(`stays stopped when its finally block throws ${title} into a catch in a loop`, async t => {
      const found = await cancelled(t, function* ({ act, sleep }) {
        const fail = (error: unknown) => assert.fail(error as Error)
        try {
          for (;;)
            try {
              try {
                yield* sleep(DAY)
              } finally {
                try {
                  yield* act(undo)
                } catch (error) {
                  fail(error)
                }
                fail(new Error('a bug'))
              }
            } catch {
              yield* act('catch')
            }
        } finally {
          yield* act('release')
        }
      })
      assert.deepEqual(found.calls, [undo, 'release'])
      assert.match(String(found.result), result)
    })

  test('is abandoned if it would loop without end', async t => {
    const found = await cancelled(t, function* ({ sleep }) {
      for (;;)
        try {
          try {
            yield* sleep(DAY)
          } finally {
            assert.fail('a bug')
          }
        } catch {}
    })
    assert.match(String(found.result), /left its finally block/)
  })

  test('passes on an error that an inner finally block throws without a step', async t => {
    const found = await cancelled(t, function* ({ act, sleep }) {
      function* inner() {
        try {
          yield* sleep(DAY)
        } finally {
          assert.fail('a bug')
        }
      }
      try {
        yield* inner()
      } catch {
        yield* act('catch')
      }
    })
    assert.deepEqual(found, { calls: [], result: 'a bug' })
  })
})

suite('an event', () => {
  test('wins a race by its arrival, and stays if its receive loses', async t => {
    const { actor, ended } = await started(t, function* ({ receive, race, sleep }) {
      yield* receive('GO')
      const got: unknown[] = []
      for (;;) {
        const next = yield* race({ a: receive('A'), b: receive('B'), quiet: sleep(0) })
        if (next.first === 'quiet') return got
        got.push(next.value.n)
      }
    })
    const numbers = Array.from({ length: 250 }, (_, n) => n)
    await Promise.all(numbers.map(n => actor.send({ type: n % 3 === 2 ? 'A' : 'B', n })))
    await actor.send({ type: 'GO' })
    assert.deepEqual((await ended()).result, numbers)
  })

  test('keeps its place when the all that matched it fails, also across a crash', async t => {
    const { runtime, actor, ended } = await started(t, function* ({ receive, all, sleep, act }) {
      function* failLater() {
        yield* sleep(DAY)
        yield* act('failing')
      }
      try {
        return yield* all([receive('A'), failLater()])
      } catch {
        return [yield* receive(['A', 'B']), yield* receive(['A', 'B']), yield* receive(['A', 'B'])].map(
          one => one.n,
        )
      }
    })
    for (const [n, type] of (['B', 'A', 'A'] as const).entries()) await actor.send({ type, n })
    await runtime.crash()
    assert.deepEqual((await ended()).result, [0, 1, 2])
  })
})

test('a full mailbox is worked off by continueAsNew, with more effects than one step may have', async t => {
  const meter = defineWorkflow({
    type: 'meter',
    version: '1',
    types: { events: {} as Event, emitted: {} as { type: 'SEEN' } },
    context: { count: 0 },
    *run({ receive, sleep, emit, continueAsNew, context }, count: number) {
      context.count = count
      if (count === 0) yield* sleep(DAY)
      assert.equal((yield* receive('A', { timeoutMs: 1 }))?.n ?? count, count)
      if (count === 999) return count
      emit({ type: 'SEEN' })
      emit({ type: 'SEEN' })
      return yield* continueAsNew(count + 1)
    },
  })
  const runtime = await engineFixture([meter])
  t.after(() => runtime.stop())
  const actor = runtime.actor(meter, 'm')
  await actor.start(0)
  await Promise.all(Array.from({ length: 1_000 }, (_, n) => actor.send({ type: 'A', n })))
  await runtime.advance(DAY)
  assert.equal((await actor.getSnapshot())?.output, 999)
  assertReplays(runtime)
})
