/** Long outages with default options: the pause after 23 hours, `lookup`, the backoff after a bug, and the reports. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { memberGoneCommand } from '#runtime/core/engine/step/attempt-commands.js'
import {
  type ActivityArguments,
  type ActivityOptions,
  type ActorErrorReport,
  activity,
  defineWorkflow,
  each,
  type LookupAnswer,
  type LookupArguments,
} from '#runtime/index.js'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.js'
import { assertReplays, gate, listeningLogger } from '#test/support/engine-fixture.js'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

type Pay = (call: ActivityArguments<number>) => unknown

/** The provider asks for a wait of two hours, which keeps the number of attempts small. */
const down = () => Object.assign(new Error('down'), { retryAfterMs: 2 * HOUR_MS })
const keyed: Pay = ({ idempotencyKey: _ }) => Promise.reject(down())
const keyless: Pay = () => Promise.reject(down())
const untilAborted: Pay = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

async function started(t: TestContext, pay: Pay, options: ActivityOptions<number, unknown> = {}) {
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { pay: activity(async (call: ActivityArguments<number>) => pay(call), options) },
    *run({ pay }) {
      return yield* pay(900)
    },
  })
  const reports: ActorErrorReport[] = []
  const lines: { message: string; failedAttempts?: number }[] = []
  const log = (fields: object, message: string) => void lines.push({ ...fields, message })
  const rt = new VirtualTimeRuntime({
    actors: [payout],
    activityWaitMs: 1,
    logger: { warn: log, error: log },
    onActorError: report => report.kind === 'paused' && reports.push(report),
  })
  t.after(async () => {
    try {
      assertReplays(rt)
    } finally {
      await rt.stop()
    }
  })
  const actor = rt.actor(payout, 'p')
  await actor.start()
  await rt.advance(1)
  const kinds = async () => (await rt.problems()).map(({ kind }) => kind).join()
  return { rt, payout, actor, reports, lines, kinds }
}

suite('by default, a call', () => {
  for (const [name, options, isPaused] of [
    ['without options', {}, true],
    ['with a limit on its attempts', { retry: { attempts: 1000 }, overallMs: Infinity }, true],
    ['that plans for three days', { overallMs: '3d' }, false],
    ['that is safe to repeat', { retry: { pauseAfterMs: Infinity } }, false],
  ] as const)
    test(`${name} is ${isPaused ? '' : 'not '}paused after 23 hours`, async t => {
      const { rt, kinds } = await started(t, keyed, options)
      await rt.advance('22h')
      assert.equal(await kinds(), 'retrying')
      await rt.advance('20h')
      assert.equal(await kinds(), isPaused ? 'paused' : 'retrying')
      assert.equal(rt.calls('pay').length, isPaused ? 12 : 22)
    })

  test('that succeeds at once has no entry but its result', async t => {
    const { rt } = await started(t, ({ idempotencyKey }) => idempotencyKey)
    assert.equal(assertReplays(rt), 2)
  })

  test('is paused after a long downtime, and shows its key only if an attempt may have read it', async t => {
    for (const pay of [keyed, keyless]) {
      const { rt, actor } = await started(t, pay)
      const before = rt.now()
      await rt.crash({ downMs: '2d' })
      await rt.advance(0)
      assert.equal(rt.now() - before, 48 * HOUR_MS)
      const [call] = await actor.pending()
      const key = pay === keyed ? rt.calls('pay')[0]!.idempotencyKey : undefined
      assert.deepEqual([call?.state, call?.idempotencyKey, rt.calls('pay').length], ['paused', key, 1])
    }
  })

  for (const ending of ['crash', 'stop', 'move'] as const)
    test(`of an each is paused if a long downtime follows a ${ending} during its first attempt`, async t => {
      const payouts = defineWorkflow({
        type: 'payouts',
        version: '1',
        actors: { pay: each(activity(async (call: ActivityArguments<number>) => untilAborted(call))) },
        *run({ pay }) {
          yield* pay([1, 2])
        },
      })
      const rt = new VirtualTimeRuntime({ actors: [payouts], activityWaitMs: 1, logger: listeningLogger() })
      t.after(() => rt.stop())
      const actor = rt.actor(payouts, 'p')
      await actor.start()
      await rt.advance(1)
      const member = { member: 'a', life: '1' }
      if (ending === 'stop') await rt.engine.shard.host.stop(0)
      if (ending === 'move') await rt.engine.shard.host.leave(1_000, member)
      await rt.crash({ downMs: '2d' })
      if (ending === 'move') rt.engine.shard.host.submit(memberGoneCommand('payouts/p', member, true))
      await rt.advance(1)
      const states = (await actor.pending()).map(({ state }) => state)
      assert.deepEqual([states, rt.calls('pay').length], [['paused', 'paused'], 2])
    })

  test('is reported to onActorError when it is paused, and its outage is logged in summary', async t => {
    const { rt, payout, reports, lines } = await started(t, keyed)
    for (let key = 1; key < 30; key++) await rt.actor(payout, String(key)).start()
    await rt.advance(1)
    const failures = () => lines.filter(({ message }) => message.startsWith('an activity failed'))
    assert.equal(failures().length, 10)
    await rt.advance('2d')
    assert.equal(reports.length, 30)
    assert.ok(lines.filter(({ message }) => message.startsWith('a call is paused')).length <= 2)
  })

  test('that fails every minute gets one log line in an hour, which counts the attempts', async t => {
    const { rt, lines } = await started(t, () => Promise.reject(new Error('down')), {
      retry: { initialMs: '1m', maxMs: '1m' },
    })
    await rt.advance('3h')
    const failures = lines.filter(({ message }) => message.startsWith('an activity failed'))
    assert.equal(failures.length, 12)
    assert.ok(failures.at(-1)!.failedAttempts! > 60)
  })
})

suite('a lookup', () => {
  function asking(...answers: (LookupAnswer | Error)[]) {
    const asked: unknown[] = []
    const lookup = ({ input, idempotencyKey }: LookupArguments<number>) => {
      asked.push([input, idempotencyKey])
      const answer = answers.length > 1 ? answers.shift()! : answers[0]!
      if (answer instanceof Error) throw answer
      return answer
    }
    return { asked, lookup }
  }

  test('gives the result as a settlement, 15 minutes after the call would have been paused', async t => {
    const { asked, lookup } = asking({ result: 'r-1' })
    const { rt, actor, kinds, reports } = await started(t, keyed, { lookup })
    await rt.advance(24 * HOUR_MS + 14 * MINUTE_MS)
    assert.deepEqual([asked, await kinds()], [[], 'retrying'])
    await rt.advance('2m')
    assert.deepEqual(asked, [[900, rt.calls('pay')[0]!.idempotencyKey]])
    assert.deepEqual([await actor.output(), reports], ['r-1', []])
    const history = await rt.engine.api.history({ address: 'payout/p' })
    assert.match(JSON.stringify(history), /"type":"settle".*its lookup has found the result/)
  })

  test('that finds no effect lets the call go on under a new key', async t => {
    const { asked, lookup } = asking('noEffect')
    const { rt, actor } = await started(t, call => (asked.length > 0 ? 'paid' : keyless(call)), { lookup })
    await rt.advance('25h')
    const keys = new Set(rt.calls('pay').map(({ idempotencyKey }) => idempotencyKey))
    assert.deepEqual([await actor.output(), keys.size, asked], ['paid', 2, [[900, undefined]]])
  })

  test('that cannot tell leaves the call paused, and is not asked again', async t => {
    const { asked, lookup } = asking('unknown')
    const { rt, kinds, reports } = await started(t, keyed, { lookup })
    await rt.advance('2d')
    await rt.crash()
    await rt.advance('2d')
    assert.deepEqual([asked.length, await kinds(), reports.length], [1, 'paused', 1])
  })

  test('is retried while it throws or gives no answer, and the call is listed as paused meanwhile', async t => {
    const { asked, lookup } = asking(new Error('no route'), undefined as never, { result: 'r-1' })
    const { rt, actor, kinds } = await started(t, keyed, { lookup })
    await rt.advance(24 * HOUR_MS + 15 * MINUTE_MS)
    assert.deepEqual([asked.length, await kinds()], [1, 'paused'])
    assert.match((await actor.pending())[0]!.lastError!.message, /its lookup has failed: no route/)
    await rt.crash()
    await rt.advance('1h')
    assert.deepEqual([asked.length, await actor.output()], [3, 'r-1'])
  })

  test('takes the place of OutcomeUnknown, 15 minutes after the process of a once call has died', async t => {
    const { asked, lookup } = asking({ result: 'r-1' })
    const { rt, actor } = await started(t, () => new Promise(() => {}), { once: true, lookup })
    await rt.crash()
    await rt.advance('14m')
    assert.deepEqual([asked.length, (await actor.getSnapshot())?.status], [0, 'active'])
    await rt.advance('2m')
    assert.deepEqual([await actor.output(), rt.calls('pay').length], ['r-1', 1])
  })

  test('gets the key that an attempt has read only after its timeout', async t => {
    const { asked, lookup } = asking({ result: 'r-1' })
    const { open, opened } = gate()
    const { rt } = await started(t, call => opened.then(() => call.idempotencyKey), { once: true, lookup })
    await rt.advance('2m')
    open()
    await rt.advance('20m')
    assert.deepEqual(asked, [[900, rt.calls('pay')[0]!.idempotencyKey]])
  })
})

suite('a call that keeps throwing a TypeError', () => {
  test('backs off to hours, and a restart retries it at once', async t => {
    let isFixed = false
    const { rt, actor } = await started(t, () => (isFixed ? 'paid' : Object(undefined).receipt.id))
    await rt.advance('1h')
    const early = rt.calls('pay').length
    await rt.advance('11h')
    assert.ok(rt.calls('pay').length - early <= 7, `${rt.calls('pay').length - early} attempts`)
    isFixed = true
    await rt.crash()
    await rt.advance(1)
    assert.equal((await actor.getSnapshot())?.output, 'paid')
  })

  test('does not if that is a failure of fetch', async t => {
    const failed = new TypeError('fetch failed', { cause: new Error('connect ECONNREFUSED') })
    const { rt } = await started(t, () => Promise.reject(failed))
    await rt.advance('1h')
    const early = rt.calls('pay').length
    await rt.advance('1h')
    assert.ok(rt.calls('pay').length - early >= 12)
  })
})
