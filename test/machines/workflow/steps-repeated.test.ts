/** A step runs once. To yield it again is a mistake, except in a run that has done so before format 6. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, type Step, type WorkflowSteps } from '#runtime/index.ts'
import { deadLetters, engineFixture, lastStack } from '#test/support/engine-fixture.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'

const charge = activity(
  async (): Promise<string> => {
    throw new Error('declined')
  },
  { retry: { attempts: 1 } },
)
const types = { events: {} as { type: 'BID' } }
type Steps = WorkflowSteps<{ charge: typeof charge }, void, { type: 'BID' }>
const defined = (run: (steps: Steps) => Step<unknown>) =>
  defineWorkflow({ type: 'w', types, actors: { charge }, run })
const AGAIN = /yielded a second time.*yield\* begin\(/

const retrying = defined(function* ({ charge }) {
  const attempt = charge()
  for (;;)
    try {
      yield* attempt
      return 'paid'
    } catch {}
})

const auction = defined(function* ({ race, receive, sleep }) {
  const deadline = sleep('1d')
  for (let bids = 0; ; bids++)
    if ((yield* race({ bid: receive('BID'), deadline })).first === 'deadline') return bids
})

test('a declined charge that a retry loop yields again does not succeed, and the loop cannot catch the mistake', async () => {
  await using runtime = await engineFixture([retrying])
  const actor = runtime.actor(retrying, 'a')
  await actor.start()
  await assert.rejects(actor.output(), {
    code: 'StepFailed',
    message: /the step 'charge' was yielded a second time/,
  })
  assert.equal((await actor.getSnapshot())?.status, 'active')
  assert.equal(deadLetters(runtime).length, 0)
  assert.match(lastStack(runtime, 'w/a').split('\n')[1] ?? '', /steps-repeated\.test/)
})

test('a sleep that has lost one race does not win the next', () => {
  assert.throws(() => new SteppedWorkflow(auction).send('BID'), /the step 'sleep' was yielded a second time/)
})

test('a step that still runs cannot be given to a second branch', () => {
  const twice = defined(function* ({ all, charge }) {
    const step = charge()
    yield* all([step, step])
  })
  assert.throws(() => new SteppedWorkflow(twice), AGAIN)
})

test('the call of a generator function that has been a branch cannot be used again', () => {
  for (const isInRace of [true, false]) {
    const own = defined(function* ({ race, receive, sleep }) {
      const wait = (function* () {
        yield* sleep('1d')
      })()
      yield* race({ bid: receive('BID'), wait })
      yield* isInRace ? race({ wait }) : wait
    })
    assert.throws(() => new SteppedWorkflow(own).send('BID'), AGAIN)
  }
})

function retryingOwn(pay: (steps: Steps) => Step<unknown>) {
  return defined(function* (steps) {
    const payment = pay(steps)
    for (;;)
      try {
        yield* payment
        return 'paid'
      } catch {
        yield* steps.receive('BID')
      }
  })
}

function* payOrThrow({ charge }: Steps): Step<void> {
  if ((yield* charge()) !== 'accepted') throw new Error('declined')
}

test('a declined payment in a generator function does not succeed when a retry loop yields its call again', () => {
  const nested = retryingOwn(function* (steps) {
    yield* payOrThrow(steps)
  })
  for (const definition of [retryingOwn(payOrThrow), nested])
    for (const outcome of [
      { type: 'error', id: 'charge', error: { name: 'Error', message: 'declined' } },
      { type: 'done', id: 'charge', output: 'declined' },
    ] as const) {
      const run = new SteppedWorkflow(definition)
      run.step(outcome)
      assert.throws(() => run.send('BID'), /the call of a generator function was yielded a second time/)
    }
})

test('a run of format 5 that has repeated the call of a generator function still replays', () => {
  const polling = defined(function* (steps) {
    const once = payOrThrow(steps)
    for (let round = 0; round < 3; round++) {
      yield* once
      yield* steps.receive('BID')
    }
    return 'over'
  })
  const run = new SteppedWorkflow(polling, 5)
  run.finish('charge', 'accepted')
  run.send('BID')
  run.format = 6
  assert.match(run.send('BID').logs![0]!.message, AGAIN)
  run.send('BID')
  assert.equal(run.snapshot.output, 'over')
})

test('a generator of data may be iterated again, also around steps and by yield*', () => {
  function* restOf<Item>(items: Iterable<Item>): Generator<Item> {
    yield* items
  }
  const reading = defined(function* ({ receive }) {
    const numbers = restOf([1, 2])
    const seen: number[] = []
    for (const number of numbers) {
      yield* receive('BID')
      seen.push(number)
    }
    return [seen, [...numbers], [...restOf(numbers)]]
  })
  const run = new SteppedWorkflow(reading)
  for (const _ of [1, 2]) run.send('BID')
  assert.deepEqual(run.snapshot.output, [[1, 2], [], []])
})

test('a step that its all has never begun may still be yielded', () => {
  const later = defined(function* ({ all, charge, receive }) {
    const bid = receive('BID')
    try {
      yield* all([charge(), bid], { concurrency: 1 })
    } catch {}
    return (yield* bid).type
  })
  const run = new SteppedWorkflow(later)
  run.step({ type: 'error', id: 'charge', error: { name: 'Error', message: 'declined' } })
  run.send('BID')
  assert.equal(run.snapshot.output, 'BID')
})

test('a task may be yielded any number of times', () => {
  const withTask = defined(function* ({ begin, race, receive, sleep }) {
    const deadline = yield* begin(sleep('1d'))
    let bids = 0
    while ((yield* race({ bid: receive('BID'), deadline })).first === 'bid') bids++
    yield* deadline
    return bids
  })
  const run = new SteppedWorkflow(withTask)
  for (const _ of [1, 2, 3]) run.send('BID')
  run.step({ type: 'timer', id: 'sleep', event: { type: 'sleep' } })
  assert.equal(run.snapshot.output, 3)
})

test('a run of format 5 that has repeated a step goes on doing so, with a warning', () => {
  const polling = defined(function* ({ charge, receive }) {
    const once = charge()
    for (let round = 0; round < 4; round++) {
      yield* once
      yield* receive('BID')
    }
    return 'over'
  })
  const run = new SteppedWorkflow(polling, 5)
  run.finish('charge')
  assert.deepEqual(run.send('BID').logs, [])
  run.format = 6
  assert.match(run.send('BID').logs![0]!.message, AGAIN)
  for (const _ of [1, 2]) run.send('BID')
  assert.equal(run.snapshot.output, 'over')
})

test('a run of format 5 that has not repeated its step yet is stopped when it does', () => {
  const run = new SteppedWorkflow(retrying, 5)
  run.format = 6
  const error = { name: 'Error', message: 'declined' }
  assert.throws(() => run.step({ type: 'error', id: 'charge', error }), AGAIN)
})

test('a call that returned before its first step warns when it is yielded again', () => {
  const flow = defineWorkflow({
    type: 'flow',
    types: { events: {} as { type: 'BID' } },
    *run({ receive, sleep }) {
      function* price(isKnown: boolean) {
        if (!isKnown) yield* sleep('1h')
        return 5
      }
      const call = price(true)
      for (;;) {
        yield* receive('BID')
        yield* call
      }
    },
  })
  const run = new SteppedWorkflow(flow)
  assert.doesNotMatch(JSON.stringify(run.send('BID').logs ?? []), /returned already/)
  assert.match(JSON.stringify(run.send('BID').logs), /returned already/)
})
