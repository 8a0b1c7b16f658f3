/** Calls that end without an answer: their lookups, their listing, and the compensations that wait for them. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import {
  type ActivityArguments,
  type ActivityOptions,
  type AnyDefinition,
  activity,
  defineMachine,
  defineWorkflow,
  each,
  NonRetryableError,
  saga,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { callsInDoubt, cancelableOrder } from '#test/support/calls-in-doubt.ts'
import { assertReplays, gate } from '#test/support/engine-fixture.ts'

type Charge = (call: ActivityArguments<unknown>) => Promise<unknown>
type Options = ActivityOptions<unknown, unknown>

const never = () => new Promise<never>(() => {})
const failing = (fields: object) => () => Promise.reject(Object.assign(new Error('failed'), fields))
const broken = failing({ cause: { message: 'reset', code: 'ECONNRESET' } })
const refused = failing({ code: 'ECONNREFUSED' })
const limited = failing({ status: 429 })
const declined = () => Promise.reject(new NonRetryableError('declined'))
const obeying: Charge = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
const wrapping: Charge = call => obeying(call).catch(() => Promise.reject(new Error('no charge')))

/** A charge that reads its key. Each run takes the next function, and the last one stays. */
function keyed(...runs: Charge[]): Charge {
  let count = 0
  return call => (call.idempotencyKey ? runs[Math.min(count++, runs.length - 1)]!(call) : never())
}

async function started(t: TestContext, definition: AnyDefinition, format?: number) {
  const reports: string[] = []
  const rt = new VirtualTimeRuntime({
    actors: [definition],
    activityWaitMs: 1,
    logger: { warn() {}, error() {} },
    onActorError: ({ kind }) => kind === 'inDoubt' && reports.push(kind),
    ...(format !== undefined && { format: () => format }),
  })
  t.after(async () => {
    try {
      assertReplays(rt)
    } finally {
      await rt.stop()
    }
  })
  const actor = rt.actor(definition, 'o')
  await actor.start(900)
  await rt.advance(1)
  const listed = async () => {
    await rt.advance(0)
    return (await callsInDoubt(rt)).map(({ inDoubt }) => inDoubt!)
  }
  const stop = async () => {
    await rt.engine.shard.host.stop(0)
    await rt.crash()
  }
  const output = async () => Object(await actor.getSnapshot()).output
  return { rt, actor, listed, reports, stop, output }
}

/** Returns the charge's result, or what its `catch` block gets. */
function catching(charge: Charge, options: Options): AnyDefinition {
  return defineWorkflow({
    type: 'order',
    version: '1',
    *run(_, input: unknown) {
      try {
        return yield* step('charge', charge, { input, ...options } as never)
      } catch (error) {
        return { message: Object(error).message, status: Object(error).status }
      }
    },
  })
}

suite('a once call with a lookup', () => {
  test('gets the result of its lookup after a broken connection', async t => {
    const lookup = () => ({ result: 'r-1' })
    const { rt, output, listed } = await started(t, catching(broken, { once: true, lookup }))
    await rt.advance('16m')
    assert.deepEqual([await output(), rt.calls('charge').length, await listed()], ['r-1', 1, []])
  })

  test('gets its own error if there was no effect, also after a failed lookup and a crash', async t => {
    let lookups = 0
    const lookup = () => (lookups++ === 0 ? assert.fail('no route') : ('noEffect' as const))
    const order = catching(failing({ status: 500 }), { once: true, lookup })
    const { rt, output, listed } = await started(t, order)
    await rt.advance('15m')
    await rt.crash()
    await rt.advance('1h')
    assert.deepEqual(await output(), { message: 'failed', status: 500 })
    assert.deepEqual([lookups, rt.calls('charge').length, await listed()], [2, 1, []])
  })

  test('asks its lookup if a stop has aborted it, and it has thrown an error of its own', async t => {
    const lookup = () => ({ result: 'r-1' })
    const { rt, output, stop } = await started(t, catching(wrapping, { once: true, lookup }))
    await stop()
    await rt.advance('16m')
    assert.equal(await output(), 'r-1')
  })

  test('fails a machine without onError if there was no effect', async t => {
    const order = cancelableOrder(activity(broken, { once: true, lookup: () => 'noEffect' }))
    const { rt, actor, listed } = await started(t, order)
    await rt.advance('16m')
    assert.deepEqual([Object(await actor.getSnapshot()).status, await listed()], ['error', []])
  })

  for (const [name, charge] of Object.entries({ limited, refused }))
    test(`gets its error at once if it was ${name}`, async t => {
      const { output, listed } = await started(t, catching(charge, { once: true, lookup: never }))
      assert.deepEqual([(await output()).message, await listed()], ['failed', []])
    })

  for (const [name, options, format] of [
    ['its overallMs leaves no time for the lookup', { overallMs: '5m' }, undefined],
    ['the format is held at 13', {}, 13],
  ] as const)
    test(`gets its error at once, and is listed, if ${name}`, async t => {
      const order = catching(broken, { once: true, lookup: () => ({ result: 'r-1' }), ...options })
      const { rt, output, listed } = await started(t, order, format)
      assert.equal((await output()).message, 'failed')
      await rt.advance('16m')
      assert.equal((await listed())[0]?.result, 'r-1')
    })
})

suite('a call that fails', () => {
  const twice = { retry: { attempts: 2 } }
  const cases: Record<string, [isListed: boolean, Charge, Options]> = {
    'by timeouts under its key': [true, keyed(never), twice],
    'by its overallMs after lost replies': [true, keyed(broken), { overallMs: '2s' }],
    'with once and without its key': [true, broken, { once: true }],
    'with a lookup that cannot tell': [true, broken, { ...twice, lookup: () => 'unknown' }],
    'by a rate limit after a lost reply': [true, keyed(broken, limited), twice],
    'by a refused connection after a lost reply': [true, keyed(broken, refused), twice],
    'by a decline after a lost reply': [false, keyed(broken, declined), twice],
    'by plain errors': [false, keyed(limited), twice],
    'by refused connections': [false, keyed(refused), twice],
    'by timeouts without its key': [false, never, twice],
    'with a lookup that finds no effect': [false, keyed(broken), { ...twice, lookup: () => 'noEffect' }],
    "with inDoubt: 'ignore'": [false, keyed(broken), { ...twice, inDoubt: 'ignore' }],
    'and is harmless': [false, keyed(broken), { ...twice, harmless: true }],
  }
  for (const [name, [isListed, charge, options]] of Object.entries(cases))
    test(`${name} gives its error on time, and is ${isListed ? '' : 'not '}listed`, async t => {
      const { rt, output, listed } = await started(t, catching(charge, options))
      await rt.advance('121s')
      assert.ok((await output()).message)
      await rt.advance('1h')
      assert.equal((await listed()).length, Number(isListed))
    })

  test('is listed with its input, its key, its error and its late result', async t => {
    const { open, opened } = gate<unknown>()
    const { rt, listed, reports } = await started(
      t,
      catching(
        keyed(() => opened),
        { retry: { attempts: 1 } },
      ),
    )
    await rt.advance('1m')
    const [{ input, idempotencyKey, error } = assert.fail('nothing is listed')] = await listed()
    assert.deepEqual(
      [input, idempotencyKey, error?.code],
      [900, rt.calls('charge')[0]!.idempotencyKey, 'Timeout'],
    )
    assert.match((await rt.problems())[0]!.example.error!.message, /failed without an answer.*harmless: true/)
    open('r-1')
    assert.deepEqual([(await listed())[0]?.result, reports.length], ['r-1', 1])
  })

  for (const readsKey of [true, false])
    test(`is ${readsKey ? '' : 'not '}listed if it then returns ${readsKey ? 'with' : 'without'} its key`, async t => {
      const { open, opened } = gate()
      const charge: Charge = call => opened.then(() => readsKey && call.idempotencyKey)
      const { rt, listed } = await started(t, catching(charge, twice))
      await rt.advance('3m')
      open()
      assert.equal((await listed()).length, Number(readsKey))
    })

  for (const [name, ending, runs] of [
    ['a crash of its first attempt', 'crash', [never, limited]],
    ['a crash of its last attempt', 'crash', [limited, never]],
    ['a stop of its last attempt', 'stop', [limited, obeying, limited]],
  ] as const)
    test(`with a plain error is listed after ${name}`, async t => {
      const { rt, listed, output, stop } = await started(t, catching(keyed(...runs), twice))
      await rt.advance('1s')
      await (ending === 'stop' ? stop() : rt.crash())
      await rt.advance('1s')
      assert.deepEqual([(await output()).message, (await listed()).length], ['failed', 1])
    })

  test('is listed after a crash of its last attempt, if no earlier one has come as far as its key', async t => {
    const charge: Charge = call => (call.attempt === 1 ? refused() : keyed(never)(call))
    const { rt, listed } = await started(t, catching(charge, twice))
    await rt.advance('1s')
    await rt.crash()
    await rt.advance('1s')
    assert.deepEqual(
      (await listed()).map(({ idempotencyKey }) => idempotencyKey),
      [rt.calls('charge')[0]!.idempotencyKey],
    )
  })

  test("stays in doubt if an operator's retry gets only plain errors", async t => {
    const { rt, actor, listed } = await started(
      t,
      cancelableOrder(activity(keyed(broken, broken, limited), twice)),
    )
    await rt.advance('1s')
    await actor.retry()
    await rt.advance('1s')
    assert.deepEqual([rt.calls('charge').length, (await listed()).length], [4, 1])
  })

  for (const as of ['failed', 'newKey'] as const)
    test(`is not listed after an operator has settled it as ${as}`, async t => {
      const order = catching(keyed(broken, limited), { retry: { attempts: 2, initialMs: '1h' } })
      const { actor, listed, output } = await started(t, order)
      await actor.settle('charge', { as, reason: 'the gateway has no such charge' })
      assert.deepEqual([await listed(), typeof (await output()).message], [[], 'string'])
    })

  test('is listed as an item of an each', async t => {
    const charge = activity(
      ({ input }: ActivityArguments<number>) => (input === 1 ? broken() : Promise.resolve()),
      { once: true },
    )
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { chargeAll: each(charge) },
      *run({ chargeAll }) {
        yield* chargeAll([0, 1, 2])
      },
    })
    const { listed } = await started(t, order)
    assert.deepEqual(
      (await listed()).map(({ input }) => input),
      [1],
    )
  })

  test('is covered by its compensation', async t => {
    const { rt, listed } = await started(t, sagaOf(keyed(broken), { once: true }))
    assert.deepEqual([await listed(), rt.calls('refund').length], [[], 1])
  })
})

suite('a stopped attempt that has yet to read its key', () => {
  async function canceled(t: TestContext, charge: Charge, format?: number) {
    const run = await started(t, cancelableOrder(activity(charge)), format)
    await run.actor.send({ type: 'CANCEL' })
    assert.deepEqual([await run.listed(), run.reports], [[], []])
    return run
  }

  for (const ending of ['stop', 'crash'] as const)
    test(`is listed and reported once after a ${ending}`, async t => {
      const { rt, listed, reports, stop } = await canceled(t, never)
      for (const _ of [1, 2]) await (ending === 'stop' ? stop() : rt.crash())
      const keys = (await listed()).map(({ idempotencyKey }) => idempotencyKey)
      assert.deepEqual([keys, reports.length], [[rt.calls('charge')[0]!.idempotencyKey], 1])
    })

  for (const [name, end] of Object.entries<Charge>({ fails: limited, 'hands off': call => call.elsewhere() }))
    test(`leaves nothing behind if it ${name}`, async t => {
      const { open, opened } = gate()
      const { rt, listed } = await canceled(t, call => opened.then(() => end(call)))
      open()
      await rt.advance(0)
      await rt.crash()
      assert.deepEqual(await listed(), [])
    })

  test('is not stored while the format is held at 13', async t => {
    const { rt } = await canceled(t, never, 13)
    assert.deepEqual(rt.engine.shard.journal.callsInDoubt(undefined, 1), [])
  })
})

function sagaOf(charge: Charge, options: Options, isInMachine = false): AnyDefinition {
  const machine = setup({ actors: { charge: activity(charge, options) } }).createMachine({
    id: 'payment',
    invoke: { src: 'charge' },
  })
  return defineWorkflow({
    type: 'order',
    version: '1',
    actors: { payment: defineMachine({ version: '1', machine }) },
    *run({ payment }) {
      yield* saga(function* () {
        yield* undo(() => step('refund', () => {}))
        yield* isInMachine ? payment(undefined) : step('charge', charge, options as never)
      })
    },
  })
}

suite('a compensation waits for an attempt that has obeyed its signal', () => {
  const cases: Record<string, [seconds: number, Charge, Options]> = {
    'has read its key': [30, keyed(obeying), { attemptMs: '40s' }],
    'wraps the abort in an error of its own': [30, keyed(wrapping), { attemptMs: '40s' }],
    'has once': [50, obeying, { once: true }],
    'has a lookup and much time': [60, obeying, { attemptMs: '1h', lookup: () => 'unknown' }],
    'has not read its key': [0, obeying, {}],
    'is harmless': [0, keyed(obeying), { harmless: true }],
  }
  for (const [name, [seconds, charge, options]] of Object.entries(cases))
    for (const isInMachine of [false, true])
      test(`for ${seconds} s if it ${name}${isInMachine ? ', in a child machine' : ''}`, async t => {
        const { rt, actor } = await started(t, sagaOf(charge, options, isInMachine))
        await rt.advance('10s')
        await actor.cancel('by the customer')
        let waited = 0
        for (await rt.advance(0); rt.calls('refund').length === 0 && waited < 90; waited += 5)
          await rt.advance('5s')
        assert.equal(waited, seconds)
      })
})

suite('a harmless call', () => {
  test('is never paused', async t => {
    const check = keyed(failing({ retryAfterMs: 43_200_000 }))
    const { rt } = await started(t, catching(check, { harmless: true }))
    await rt.advance('3d')
    assert.deepEqual(
      (await rt.problems()).map(({ kind }) => kind),
      ['retrying'],
    )
  })

  test('is neither listed nor named as dropped when it is stopped', async t => {
    const { actor, listed } = await started(t, cancelableOrder(activity(keyed(never), { harmless: true })))
    assert.deepEqual([Object(await actor.terminate('by hand')).dropped, await listed()], [undefined, []])
  })

  for (const options of [
    { once: true },
    { lookup: never },
    { inDoubt: 'list' },
    { retry: { pauseAfterMs: '1h' } },
  ] as const)
    test(`is refused beside ${Object.keys(options)}`, () => {
      assert.throws(
        () => activity<unknown, unknown>(never, { harmless: true, ...options }),
        /harmless.*whose effect matters/,
      )
    })
})
