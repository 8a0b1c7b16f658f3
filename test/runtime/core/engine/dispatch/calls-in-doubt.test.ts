/** Calls that are stopped while they may have taken effect: which are listed, with what, and until when. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { fromPromise, setup } from 'xstate'
import { stuckCounts } from '#runtime/api/verbs/system/stuck-counts.ts'
import { redactingApi } from '#runtime/core/views/redaction.ts'
import {
  type ActivityArguments,
  type ActivityOptions,
  type ActorErrorReport,
  type AnyDefinition,
  activity,
  defineMachine,
  defineWorkflow,
  each,
  NonRetryableError,
  type Step,
  saga,
  sleep,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { callsInDoubt, cancelableOrder } from '#test/support/calls-in-doubt.ts'
import { assertReplays, deadLetters, gate } from '#test/support/engine-fixture.ts'

type Charge = (call: ActivityArguments<unknown>) => Promise<unknown>

const never = new Promise<never>(() => {})
const hanging: Charge = ({ idempotencyKey: _ }) => never
const losing: Charge = async ({ idempotencyKey: _ }) => {
  throw Object.assign(new Error('the reply was lost'), { retryAfterMs: 7_200_000 })
}

function running(t: TestContext, definition: AnyDefinition) {
  const reports: ActorErrorReport[] = []
  const rt = new VirtualTimeRuntime({
    actors: [definition],
    activityWaitMs: 1,
    logger: { warn() {}, error() {} },
    onActorError: report => report.kind === 'inDoubt' && reports.push(report),
  })
  t.after(async () => {
    try {
      assertReplays(rt)
    } finally {
      await rt.stop()
    }
  })
  const listed = async () => {
    await rt.advance(0)
    return (await callsInDoubt(rt)).map(({ inDoubt }) => inDoubt!)
  }
  return { rt, actor: rt.actor(definition, 'o'), reports, listed }
}

async function started(t: TestContext, definition: AnyDefinition, input: unknown = { cents: 900 }) {
  const run = running(t, definition)
  await run.actor.start(input)
  await run.rt.advance(1)
  return run
}

async function canceled(t: TestContext, charge: Charge, options?: ActivityOptions<unknown, unknown>) {
  const run = await started(t, cancelableOrder(activity(charge, options)))
  await run.actor.send({ type: 'CANCEL' })
  return run
}

suite('a machine that leaves the state of a call', () => {
  test('leaves at once, and the call is listed with its input, its key and its late result', async t => {
    const { open, opened } = gate<unknown>()
    const { rt, actor, listed, reports } = await canceled(t, ({ idempotencyKey: _ }) => opened)
    assert.equal(Object(await actor.getSnapshot()).value, 'canceled')
    const { idempotencyKey } = rt.calls('charge')[0]!
    const [before] = await listed()
    const known = { call: before!.call, input: { cents: 900 }, idempotencyKey }
    assert.deepEqual(before, { ...known, hasSucceeded: false })
    open({ receipt: 'r-1' })
    assert.deepEqual(await listed(), [{ ...known, hasSucceeded: true, result: { receipt: 'r-1' } }])

    const [problem, ...others] = await rt.problems()
    assert.deepEqual([problem?.kind, problem?.activity, problem?.count, others], ['inDoubt', 'charge', 1, []])
    assert.match(problem!.example.error!.message, /inDoubt: 'ignore'/)
    assert.deepEqual(await stuckCounts(rt.engine.service), [{ type: 'order', kind: 'inDoubt', count: 1 }])
    assert.deepEqual([reports.length, deadLetters(rt), (await rt.stats()).deadLetters], [1, [], 0])
  })

  const keyless =
    (promise: Promise<unknown>): Charge =>
    () =>
      promise
  const cases: Record<string, [isListed: boolean, (late: Promise<unknown>) => Charge, ActivityOptions?]> = {
    'reads its key only after the stop': [
      true,
      late => call => late.then(() => call.idempotencyKey && never),
    ],
    'succeeds without its signal': [true, keyless],
    'has once': [true, () => () => never, { once: true }],
    'waits after a lost reply': [true, () => losing],
    'waits elsewhere under its key': [true, () => call => (call.idempotencyKey ? call.elsewhere() : never)],
    'never ends, and has not read its key': [false, () => () => never],
    'succeeds, and has taken its signal': [
      false,
      late =>
        ({ signal: _ }) =>
          late,
    ],
    'fails without its key': [false, late => () => late.then(() => Promise.reject(new Error('down')))],
    'waits after a failure without its key': [false, () => () => Promise.reject(new Error('down'))],
    'waits elsewhere without its key': [false, () => call => call.elsewhere()],
    "has inDoubt: 'ignore'": [false, () => hanging, { inDoubt: 'ignore' }],
  }
  for (const [name, [isListed, charge, options]] of Object.entries(cases))
    test(`a call that ${name} is ${isListed ? '' : 'not '}listed`, async t => {
      const { open, opened } = gate<unknown>()
      const { listed, reports } = await canceled(t, charge(opened), options as never)
      open('late')
      assert.deepEqual([(await listed()).length, reports.length], [Number(isListed), Number(isListed)])
    })

  for (const when of ['before', 'after'])
    test(`a call whose attempt has timed out, and succeeds ${when} the stop, is listed`, async t => {
      const { open, opened } = gate<unknown>()
      const order = cancelableOrder(activity(() => opened, { attemptMs: '1m', retry: { initialMs: '1h' } }))
      const { rt, actor, listed } = await started(t, order)
      await rt.advance('2m')
      if (when === 'before') open('r-1')
      await rt.advance(1)
      await actor.send({ type: 'CANCEL' })
      open('r-1')
      assert.deepEqual(
        (await listed()).map(({ result }) => result),
        ['r-1'],
      )
    })

  test('a paused call is listed, although it has never read its key', async t => {
    const failing = () => Promise.reject(Object.assign(new Error('down'), { retryAfterMs: 43_200_000 }))
    const { rt, actor, listed } = await started(t, cancelableOrder(activity(failing)))
    await rt.advance('2d')
    await actor.send({ type: 'CANCEL' })
    const [call] = await listed()
    assert.deepEqual([call?.idempotencyKey, call?.error?.message], [undefined, 'down'])
    assert.deepEqual((await rt.problems()).length, 1)
  })

  test('a plain promise is not listed, even if it was lost in a crash', async t => {
    const { rt, actor, listed } = await started(t, cancelableOrder(fromPromise(() => never)))
    await rt.crash()
    await actor.send({ type: 'CANCEL' })
    assert.deepEqual(await listed(), [])
  })

  test('the lookup of a running attempt waits until 15 minutes after its timeout', async t => {
    const { rt, listed } = await canceled(t, hanging, { attemptMs: '1h', lookup: () => 'noEffect' })
    await rt.advance('74m')
    assert.equal((await listed()).length, 1)
    await rt.advance('2m')
    assert.deepEqual(await listed(), [])
  })

  test('an attempt that was lost in a crash may have read its key', async t => {
    const { rt, actor, listed } = await started(t, cancelableOrder(activity(() => never)))
    await rt.crash()
    await actor.send({ type: 'CANCEL' })
    assert.equal((await listed())[0]?.idempotencyKey, rt.calls('charge')[0]!.idempotencyKey)
  })

  test('a call that is stopped before it begins neither runs nor is listed', async t => {
    const { rt, actor, listed } = running(t, cancelableOrder(activity(hanging)))
    await rt.pause()
    await actor.start({})
    await actor.send({ type: 'CANCEL' })
    await rt.resume()
    assert.deepEqual([await listed(), rt.calls('charge')], [[], []])
  })
})

suite('whatever stops a call', () => {
  const charge = activity(hanging)
  const final = { type: 'final' } as const
  const child = setup({ actors: { charge } }).createMachine({ invoke: { src: 'charge' } })
  const machineOf = (src: 'charge' | 'child' | 'all') =>
    defineMachine({
      version: '1',
      machine: setup({ actors: { charge, child, all: each(charge, { concurrency: 2 }) } }).createMachine({
        id: 'order',
        initial: 'charging',
        states: {
          charging: { invoke: { src, input: [1, 2, 3] } as never, after: { 1000: 'late' } },
          late: final,
        },
      }),
    })

  for (const [name, src, count] of [
    ['a timer', 'charge', 1],
    ['a parent', 'child', 1],
    ['the end of an each, whose third item has not begun', 'all', 2],
  ] as const)
    test(`it is listed after ${name}`, async t => {
      const { rt, listed } = await started(t, machineOf(src))
      await rt.advance(1000)
      assert.equal(new Set((await listed()).map(({ call }) => call)).size, count)
    })

  test("it is listed after an operator's termination", async t => {
    const { actor, listed } = await started(t, machineOf('charge'))
    await actor.terminate('by hand')
    assert.equal((await listed()).length, 1)
  })

  test('it is listed without running the code of a quarantined workflow', async t => {
    let runs = 0
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      *run() {
        runs++
        yield* step('charge', losing)
      },
    })
    const { rt, actor, listed } = await started(t, order)
    await actor.quarantine('its code ends the process')
    await rt.crash()
    runs = 0
    await actor.terminate('by hand')
    assert.deepEqual([(await listed()).length, runs], [1, 0])
  })
})

suite('a compensation', () => {
  const reserve = () => step('reserve', () => {})
  const giveBack = (name: string) => undo(() => step(name, () => {}))
  type Race = (steps: Record<string, Step<unknown>>) => Step<unknown>
  const bodies: Record<
    string,
    [isCovered: boolean, (charge: () => Step<unknown>, race: Race) => Step<unknown>]
  > = {
    'undo(refund); charge': [
      true,
      function* (charge) {
        yield* giveBack('refund')
        yield* charge()
      },
    ],
    'undo(release); reserve; undo(refund); race(charge, sleep)': [
      true,
      function* (charge, race) {
        yield* giveBack('release')
        yield* reserve()
        yield* giveBack('refund')
        yield* race({ late: sleep('9d'), paid: charge() })
      },
    ],
    'reserve; undo(release); charge; undo(refund)': [
      false,
      function* (charge) {
        yield* reserve()
        yield* giveBack('release')
        yield* charge()
        yield* giveBack('refund')
      },
    ],
    'undo(release); reserve; charge': [
      false,
      function* (charge) {
        yield* giveBack('release')
        yield* reserve()
        yield* charge()
      },
    ],
    'undo(apologize); sleep; charge': [
      false,
      function* (charge) {
        yield* giveBack('apologize')
        yield* sleep(0)
        yield* charge()
      },
    ],
  }
  const workflowOf = (body: (typeof bodies)[string][1], charge: Charge, isSaga: boolean) =>
    defineWorkflow({
      type: 'order',
      version: '1',
      *run({ race }) {
        const steps = body(() => step('charge', charge), race as Race)
        yield* isSaga ? saga(() => steps) : steps
      },
    })

  for (const [name, [isCovered, body]] of Object.entries(bodies))
    test(`${isCovered ? 'covers' : 'does not cover'} the canceled charge in ${name}`, async t => {
      for (const isSaga of [false, true])
        for (const isRunning of [false, true]) {
          const { open, opened } = gate<unknown>()
          const charge: Charge = isRunning ? ({ idempotencyKey: _ }) => opened : losing
          const { actor, listed } = await started(t, workflowOf(body, charge, isSaga))
          await actor.cancel('by the customer')
          open('r-1')
          const results = (await listed()).map(({ result }) => result)
          // A running charge still gives its result to the code, which then registers the refund after it.
          const isRefunded = isCovered || (isRunning && name.endsWith('undo(refund)'))
          assert.deepEqual(
            results,
            isRefunded ? [] : [isRunning ? 'r-1' : undefined],
            `${isSaga} ${isRunning}`,
          )
          assert.equal(Object(await actor.getSnapshot()).status, 'stopped')
        }
    })

  test('covers a paused call whose overallMs runs out, unless the saga goes on', async t => {
    for (const isCaught of [false, true]) {
      const options = { overallMs: '5h', retry: { pauseAfterMs: '1h' } } as const
      const body = function* () {
        yield* giveBack('refund')
        try {
          yield* step('charge', losing, options)
        } catch (error) {
          if (!isCaught) throw error
        }
      }
      const { rt, listed } = await started(t, workflowOf(body, losing, true))
      await rt.advance('6h')
      assert.deepEqual([(await listed()).length, rt.calls('refund').length], isCaught ? [1, 0] : [0, 1])
    }
  })

  test('covers nothing if it does not run: after a termination, or a lost race in a saga that succeeds', async t => {
    const terminated = await started(t, workflowOf(bodies['undo(refund); charge']![1], losing, true))
    await terminated.actor.terminate('by hand')
    assert.equal((await terminated.listed()).length, 1)
    const raced = await started(t, workflowOf(Object.values(bodies)[1]![1], losing, true))
    await raced.rt.advance('10d')
    assert.deepEqual([(await raced.listed()).length, raced.rt.calls('refund')], [1, []])
  })
})

suite('a listed call', () => {
  test('outlasts a crash, retainMs and a reopening, until it is closed', async t => {
    const order = cancelableOrder(activity(hanging), { retainMs: '1d', rememberIdsMs: '1d', reopen: 'ended' })
    const { rt, actor, listed } = await started(t, order)
    await actor.send({ type: 'CANCEL' })
    const [first] = await listed()
    await rt.crash()
    await rt.advance('3d')
    await actor.start({ cents: 100 })
    await rt.advance(1)
    await actor.send({ type: 'CANCEL' })
    await rt.advance('3d')
    const [kept, second] = await listed()
    assert.deepEqual([kept, second?.input], [first, { cents: 100 }])

    const { api } = rt.engine
    for (const { call } of [first!, second!])
      await api.closeCall({ address: 'order/o', call, reason: 'refunded' })
    await assert.rejects(api.closeCall({ address: 'order/o', call: first!.call, reason: 'again' }), {
      code: 'NotFound',
    })
    const audited = (await api.audit({})).map(({ operation, reason }) => `${operation} ${reason}`)
    assert.deepEqual(audited, ['closeCall refunded', 'closeCall refunded'])
    await rt.advance('1d')
    assert.deepEqual([await rt.problems(), await actor.getSnapshot()], [[], undefined])
  })

  test('is removed by an erasure, and a late result does not bring it back', async t => {
    const { open, opened } = gate<unknown>()
    const { rt, actor, listed } = await canceled(t, ({ idempotencyKey: _ }) => opened)
    const { hits } = (await rt.mentions(['cents'])).actors[0]!
    assert.ok(hits.some(({ place }) => place === 'inDoubt'))
    await actor.erase()
    open('r-1')
    assert.deepEqual(await listed(), [])
  })

  test('obeys keepInput and redact', async t => {
    const withheld = await canceled(t, hanging, { keepInput: false })
    const [call] = await withheld.listed()
    assert.deepEqual([call?.isInputWithheld, 'input' in call!], [true, false])

    const { open, opened } = gate<unknown>()
    const { rt, listed } = await canceled(t, () => opened)
    open({ cents: 900 })
    await listed()
    const { problems } = await redactingApi(rt.engine.api, new Set(['cents'])).problems({})
    const { input, result } = problems[0]!.example.inDoubt!
    assert.deepEqual([input, result], [{ cents: '[redacted]' }, { cents: '[redacted]' }])
  })

  test('gets the result of work that was handed off', async t => {
    let token = ''
    const { rt, listed } = await canceled(t, call => {
      token = call.idempotencyKey && call.token
      return call.elsewhere()
    })
    await assert.rejects(rt.attempt(token).complete('r-1'), { code: 'NotFound' })
    assert.equal((await listed())[0]?.result, 'r-1')
  })

  test('leaves the list when a retry takes it up again under its key', async t => {
    let isDown = true
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      *run({ all }) {
        const book = () => assert.ok(!isDown, new NonRetryableError('no stock'))
        yield* all([step('charge', call => (isDown ? losing(call) : 'paid')), step('book', book)])
      },
    })
    const { actor, listed } = await started(t, order)
    assert.equal((await listed()).length, 1)
    isDown = false
    await actor.retry()
    assert.deepEqual([await listed(), Object(await actor.getSnapshot()).status], [[], 'done'])
  })

  for (const [answer, expected] of [
    ['noEffect', []],
    ['unknown', [[false, undefined]]],
    [{ result: 'r-1' }, [[true, 'r-1']]],
  ] as const)
    test(`is looked up once, also after a crash, and the answer is ${JSON.stringify(answer)}`, async t => {
      const asked: unknown[] = []
      const order = defineWorkflow({
        type: 'order',
        version: '1',
        *run({ race }, input: unknown) {
          const lookup = (call: { input: unknown; idempotencyKey?: string | undefined }) => {
            asked.push([call.input, call.idempotencyKey])
            return answer
          }
          yield* race({
            paid: step('charge', losing, { input, lookup, keepInput: false }),
            late: sleep('1m'),
          })
        },
      })
      const { rt, listed } = await started(t, order)
      await rt.advance('15m')
      assert.deepEqual([asked, (await listed()).length], [[], 1])
      for (const _ of [1, 2]) {
        await rt.crash()
        await rt.advance('1h')
      }
      assert.deepEqual(asked, [[{ cents: 900 }, rt.calls('charge')[0]!.idempotencyKey]])
      const shown = await listed()
      assert.deepEqual(
        shown.map(({ hasSucceeded, result }) => [hasSucceeded, result]),
        expected,
      )
      assert.ok(shown.every(call => !('input' in call)))
    })
})

test('the lookups of steps that were stopped together need one replay', async t => {
  let runs = 0
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run({ all }) {
      runs++
      yield* all(Array.from({ length: 40 }, () => step('charge', losing, { lookup: () => 'noEffect' })))
    },
  })
  const { rt, actor, listed } = await started(t, order)
  await actor.cancel('by the customer')
  assert.equal((await listed()).length, 40)
  runs = 0
  await rt.advance('20m')
  assert.deepEqual(await listed(), [])
  // A collection of garbage may drop the replayed run.
  assert.ok(runs < 10, `${runs} replays`)
})

test('a failed compensation stays listed when a new run replaces its workflow', async t => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    reopen: 'failed',
    *run(_, isInStock: boolean) {
      yield* undo(() => step('refund', () => assert.fail(new NonRetryableError('the account is closed'))))
      if (!isInStock) throw new Error('no stock')
    },
  })
  const { rt, actor, listed } = await started(t, order, false)
  await actor.start(true)
  assert.match((await listed())[0]!.error!.message, /the account is closed/)
  assert.deepEqual(
    (await rt.problems()).map(({ activity, name }) => `${activity} ${name}`),
    ['(undo) CompensationFailed'],
  )
})
