/** Functions that return late, return what cannot be recorded, or throw a class of their own. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromPromise, setup } from 'xstate'
import { behavior } from '#actors/model/definition.ts'
import type { ActivitySource } from '#actors/model/logic.ts'
import { QueueWorker } from '#runtime/addons/worker/queue-worker.ts'
import {
  type ActivityArguments,
  activity,
  defineMachine,
  defineWorkflow,
  NonRetryableError,
  type StepOptions,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'

/** Runs a step whose attempts take those times, and then none. Resolves with the times after which they were aborted. */
async function timeoutsOf(
  seconds: readonly number[],
  options: StepOptions = {},
  throws = false,
): Promise<number[]> {
  const timeouts: number[] = []
  const work = async ({ attempt, signal }: { attempt: number; signal: AbortSignal }): Promise<void> => {
    if (attempt > seconds.length) return
    const began = rt.clock.now()
    const note = () => timeouts.push((rt.clock.now() - began) / 1_000)
    signal.addEventListener('abort', note)
    await new Promise<void>(resolve => rt.clock.after(seconds[attempt - 1]! * 1_000, resolve))
    signal.removeEventListener('abort', note)
    if (throws) throw new Error('no connection')
  }
  const report = defineWorkflow({
    type: 'report',
    version: '1',
    *run() {
      yield* step('export', work, options)
    },
  })
  await using rt = new VirtualTimeRuntime({ actors: [report], activityWaitMs: 1, logger: listeningLogger() })
  await rt.actor(report, 'r').start()
  await rt.advance('6h')
  assert.equal((await rt.actor(report, 'r').getSnapshot())?.status, 'done')
  return timeouts
}

test('a call whose function returns after its timeout gets twice that time, up to an hour', async () => {
  assert.deepEqual(await timeoutsOf([90, 90, 90]), [60])
  assert.deepEqual(await timeoutsOf([90, 200, 390]), [60, 180])
  assert.deepEqual(await timeoutsOf([2_000, 3_700], { retry: { initialMs: '2h', maxMs: '2h' } }), [60, 3_600])
})

for (const [name, minutes, options, runs] of [
  ['that has read nothing', 14, {}, 1],
  ['that has read nothing', 16, {}, 2],
  ['that has read its key', 2, {}, 2],
  ['with a limit of its own', 2, { retry: { attempts: 5 } }, 2],
] as const)
  test(`a function ${name}, whose first run takes ${minutes} minutes, runs ${runs} times`, async () => {
    const newsletter = defineWorkflow({
      type: 'newsletter',
      version: '1',
      *run() {
        const mail = async (call: ActivityArguments<undefined>) => {
          if (name.endsWith('key')) void call.idempotencyKey
          if (call.attempt === 1)
            await new Promise<void>(resolve => rt.clock.after(minutes * 60_000, resolve))
          return call.attempt
        }
        return yield* step('mail', mail, options)
      },
    })
    const rt: VirtualTimeRuntime = new VirtualTimeRuntime({
      actors: [newsletter],
      activityWaitMs: 1,
      logger: listeningLogger(),
    })
    await using _ = rt
    await rt.actor(newsletter, 'n').start()
    await rt.advance('20m')
    assert.deepEqual([await rt.actor(newsletter, 'n').output(), rt.calls('mail').length], [runs, runs])
  })

test('its time stays if it throws late, or has options for its time or its attempts', async () => {
  assert.deepEqual(await timeoutsOf([90, 90], {}, true), [60, 60])
  for (const options of [{ attemptMs: '60s' }, { overallMs: '1d' }, { retry: { attempts: 5 } }] as const)
    assert.deepEqual(await timeoutsOf([90, 90], options), [60, 60])
})

for (const options of [{}, { attemptMs: '60s' }] as const)
  test(`so it is on a worker, with the options ${JSON.stringify(options)}`, async () => {
    const attempts: { end(): void; signal: AbortSignal }[] = []
    const job = activity(({ signal }) => new Promise<void>(end => attempts.push({ end, signal })), {
      queue: 'jobs',
      ...options,
    })
    const report = defineWorkflow({
      type: 'report',
      version: '1',
      actors: { job },
      *run({ job }) {
        yield* job(undefined)
      },
    })
    const logger = listeningLogger()
    await using rt = new VirtualTimeRuntime({
      actors: [report],
      logger,
      activityWaitMs: 0,
      queues: 'elsewhere',
    })
    const { api, clock, blobs, limits } = rt.engine.service
    const worker = new QueueWorker({
      ...{ api, clock, blobs, limits, logger },
      ...{ queue: 'jobs', concurrency: 5, perSecond: undefined, leaseMs: 3_600_000, graceMs: 0 },
      activities: new Map([['job', report[behavior].logic.source('job') as ActivitySource]]),
    })
    worker.start()
    await rt.actor(report, 'r').start()
    // The second attempt is leased before the first returns.
    for (const index of [0, 1, 2]) {
      const attempt = await until(() => attempts[index])
      await rt.advance('70s')
      assert.equal(attempt.signal.aborted, index < 2 || 'attemptMs' in options)
      if (attempt.signal.aborted) await until(() => attempts[index + 1])
      attempt.end()
      await rt.advance(0)
    }
    attempts.at(-1)!.end()
    await rt.actor(report, 'r').output()
    await Promise.all([worker.stop(), rt.advance('1m')])
    assertReplays(rt)
  })

for (const once of [false, true])
  test(`a step that returns a generator suspends its run before any catch (once: ${once})`, async () => {
    const done: string[] = []
    const act = (name: string) => step(name, () => void done.push(name))
    let isFixed = false
    function* pay() {
      yield* act('charge')
    }
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      types: { events: {} as { type: 'PING' } },
      *run() {
        yield* undo(() => act('release'))
        try {
          yield* step('pay', () => (isFixed ? undefined : pay()), { once })
          if (isFixed) yield* pay()
        } catch {
          yield* act('apologize')
        }
        yield* act('ship')
      },
    })
    await using rt = await engineFixture([order])
    const actor = rt.actor(order, 'o')
    await actor.start()
    await rt.advance('1h')
    await assert.rejects(actor.ask({ type: 'PING' }), {
      code: 'Unavailable',
      message: /is suspended .*'pay' returned a generator/,
    })
    assert.deepEqual(done, [])
    isFixed = true
    await (once ? actor.release({ drop: true }) : rt.crash())
    await rt.advance('1h')
    assert.deepEqual(done, once ? ['release'] : ['charge', 'ship'])
    assertReplays(rt)
  })

test('results that cannot be stored warn once for each name', async () => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run() {
      for (const name of ['save', 'notify', 'save']) yield* step(name, () => new Response())
    },
  })
  const logger = listeningLogger()
  await using rt = await engineFixture([order], {}, logger)
  for (const key of ['a', 'b']) await rt.actor(order, key).start(undefined, { until: 'done' })
  assert.equal(logger.logged.filter(line => line.includes('cannot be stored')).length, 2)
})

class Declined extends NonRetryableError {}
class Stolen extends Declined {}
class NoFunds extends Declined {
  get advice(): string {
    return `top up: ${this.message}`
  }
}
const decline = (): Promise<void> => Promise.reject(new NoFunds('5 missing'))

test('instanceof matches the subclasses of NonRetryableError, through a child and in a replay', async () => {
  const pay = defineWorkflow({
    type: 'pay',
    version: '1',
    run: function* () {
      yield* step('charge', decline)
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { pay },
    *run({ pay, sleep }, isInChild: boolean) {
      try {
        return yield* isInChild ? pay(undefined) : step('charge', decline)
      } catch (error) {
        yield* sleep('1d')
        const matches = [Stolen, Declined, NoFunds, Declined, NonRetryableError].map(
          of => error instanceof of,
        )
        return [...matches, error instanceof NoFunds && error.advice]
      }
    },
  })
  await using rt = await engineFixture([order])
  for (const isInChild of [false, true]) {
    const actor = rt.actor(order, `${isInChild}`)
    await actor.start(isInChild, { until: 'sleep' })
    await rt.crash()
    await rt.advance('1d')
    assert.deepEqual(await actor.output(), [false, true, true, true, true, 'top up: 5 missing'])
  }
  assertReplays(rt)
})

test('and in onError, but not by the name of an error alone', async () => {
  const machine = setup({ actors: { charge: fromPromise(decline) } }).createMachine({
    id: 'order',
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          src: 'charge',
          onError: [
            { guard: ({ event }) => event.error instanceof Declined, target: 'declined' },
            { target: 'failed' },
          ],
        },
      },
      declined: {},
      failed: {},
    },
  })
  const order = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start()
  await rt.advance(0)
  assert.equal((await rt.actor(order, 'o').getSnapshot())?.value, 'declined')
  const ofFormat7 = Object.assign(new NonRetryableError(), {
    name: 'Declined',
    listedClass: 'NonRetryableError',
  })
  for (const value of [ofFormat7, null, 'Declined']) assert.equal(value instanceof Declined, false)
})
