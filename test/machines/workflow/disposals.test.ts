/** `using` in a workflow behaves like `finally`, as it is written and as a build for an older target has lowered it. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { transformSync } from 'esbuild'
import { normalize } from '#actors/codec/codec.ts'
import { defineWorkflow, NonRetryableError, sleep, step } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, engineFixture, suspendedBy } from '#test/support/engine-fixture.ts'

const BUILDS = {
  native: { target: 'esnext' },
  lowered: { target: 'es2022' },
  'lowered and minified': { target: 'es2022', minify: true },
}

/** Builds a workflow from the text of its body, and returns what it has emitted, and how it stands after five hours. */
async function outcomeOf(build: object, body: string, { isCanceled = true, format = 14 } = {}) {
  const source = `run = function* ({ emit, shield, continueAsNew, race }, input) {
    const say = type => { emit({ type }) }
    const seat = { [Symbol.dispose]() { say('freed') } }
    function free() { say('freed') }
    ${body}
  }`
  const run = new Function('sleep', 'step', 'run', `${transformSync(source, build).code}; return run`)(
    sleep,
    step,
  )
  const order = defineWorkflow({ type: 'order', version: '1', run })
  const logger = { warn() {}, error() {} }
  await using rt = new VirtualTimeRuntime({ actors: [order], logger, format: () => format })
  const actor = rt.actor(order, 'o')
  await actor.start(undefined as never)
  const emitted: string[] = []
  for (const type of ['freed', 'late', 'caught']) actor.on(type as never, () => void emitted.push(type))
  await rt.advance('1h')
  if (isCanceled) await actor.cancel('changed my mind')
  await rt.crash()
  await rt.advance('4h')
  assertReplays(rt)
  return { emitted, end: suspendedBy(rt, 'order/o') ?? (await actor.getSnapshot())!.status }
}

const FREED = { emitted: ['freed'], end: 'stopped' }
const SHIELD = "yield* shield(sleep('3h'))"

for (const [name, build] of Object.entries(BUILDS))
  suite(`a ${name} using`, () => {
    test('is disposed of at a stop, and after a shield, where other code emits nothing', async () => {
      for (const body of [
        "using held = seat; yield* sleep('3h'); say('late')",
        `using held = seat; ${SHIELD}; say('late')`,
        `using held = { [Symbol.dispose]: free }; ${SHIELD}`,
        `function* hold() { using held = new DisposableStack(); held.defer(free); ${SHIELD} }; yield* hold(); emit({ type: 'late' })`,
      ])
        assert.deepEqual(await outcomeOf(build, body), FREED, body)
    })

    test('does not let the error of a clean-up reach a catch block around that clean-up', async () => {
      const body = `try {
        try { ${SHIELD}; yield* sleep(1) } finally {
          using held = seat
          yield* step('refund', () => Promise.reject(new Error('down')), { retry: { attempts: 1 } })
        }
      } catch { say('caught') }`
      assert.deepEqual(await outcomeOf(build, body), { emitted: ['freed'], end: 'error' })
    })

    test('suspends a continueAsNew that would skip it, but none behind its block', async () => {
      const restart = "yield* sleep('2h'); yield* continueAsNew(1)"
      const of = (body: string) => outcomeOf(build, `if (input) return; ${body}`, { isCanceled: false })
      for (const body of [`using held = seat; ${restart}`, `for (using held of [seat]) { ${restart} }`])
        assert.match((await of(body)).end, /continueAsNew would skip .* using declaration/, body)
      assert.deepEqual(await of(`{ using held = seat; yield* sleep('1s') }; ${restart}`), {
        emitted: ['freed'],
        end: 'done',
      })
    })

    test('does not hide a bug if its disposal fails too', async () => {
      const body =
        "using held = { [Symbol.dispose]() { throw new Error('closed') } }; yield* sleep('2h'); null.id"
      assert.match((await outcomeOf(build, body, { isCanceled: false })).end, /^TypeError/)
    })
  })

test('a run is suspended if an event after a shield may or may not come from a disposal', async () => {
  const body = `using held = { [Symbol.dispose]: free }; ${SHIELD}; say('late')`
  assert.match((await outcomeOf(BUILDS.native, body)).end, /cannot tell whether that is the disposal/)
})

test('a branch that still waits for its resource does not keep a run from continuing as new', async () => {
  const body = `if (input) return
    function* hold() { using held = yield* sleep('9h') }
    function* renew() { yield* sleep('2h'); yield* continueAsNew(1) }
    yield* race({ held: hold(), renewed: renew() })`
  assert.equal((await outcomeOf(BUILDS.native, body, { isCanceled: false })).end, 'done')
})

test('format 13 runs a using as release 2.0 did', async () => {
  const stopped = await outcomeOf(BUILDS.native, `using held = seat; ${SHIELD}`, { format: 13 })
  assert.deepEqual(stopped, { emitted: [], end: 'stopped' })
  const body = "if (input) return; using held = seat; yield* sleep('2h'); yield* continueAsNew(1)"
  assert.equal((await outcomeOf(BUILDS.native, body, { isCanceled: false, format: 13 })).end, 'done')
})

test('a SuppressedError is not retried if it hides a final error, and keeps both errors', async () => {
  class Declined extends NonRetryableError {}
  async function charge() {
    await using _connection = { [Symbol.asyncDispose]: () => Promise.reject(new RangeError('closed')) }
    throw new Declined('no funds')
  }
  const described = ({ error, suppressed }: SuppressedError) => [
    error instanceof RangeError && error.message,
    suppressed instanceof Declined && suppressed instanceof Error && suppressed.message,
  ]
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run() {
      const returned = yield* step('try', () => charge().catch(error => error))
      try {
        return yield* step('charge', charge)
      } catch (thrown) {
        return [returned, thrown].map(error => error instanceof SuppressedError && described(error))
      }
    },
  })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start()
  await rt.advance('1m')
  assert.equal(rt.calls('charge').length, 1)
  const both = ['closed', 'no funds']
  assert.deepEqual(await rt.actor(order, 'o').output(), [both, both])
})

test('a SuppressedError in an event or a context keeps both errors', () => {
  const copy = normalize(normalize(new SuppressedError(new RangeError('closed'), 'declined')))
  assert.deepEqual(
    [copy.name, String(copy.error), copy.suppressed],
    ['SuppressedError', 'RangeError: closed', 'declined'],
  )
})
