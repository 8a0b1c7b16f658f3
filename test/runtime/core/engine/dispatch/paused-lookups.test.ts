/** Long outages with default options: the pause after 23 hours, `lookup`, the backoff after a bug, and the reports. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { detachCommand, memberGoneCommand } from '#runtime/core/engine/step/calls/attempt-commands.ts'
import {
  type ActivityArguments,
  type ActivityOptions,
  type ActorErrorReport,
  activity,
  defineWorkflow,
  each,
  type LookupAnswer,
  type LookupArguments,
  NonRetryableError,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, gate, listeningLogger } from '#test/support/engine-fixture.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

type Pay = (call: ActivityArguments<number>) => unknown

/** The provider asks for a wait of two hours, which keeps the number of attempts small. */
const down = () => Object.assign(new Error('down'), { retryAfterMs: 2 * HOUR_MS })
const keyed: Pay = ({ idempotencyKey: _ }) => Promise.reject(down())
const keyless: Pay = () => Promise.reject(down())
const untilAborted: Pay = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

async function started(
  t: TestContext,
  pay: Pay,
  options: ActivityOptions<number, unknown> = {},
  limits = {},
  queues?: 'elsewhere',
) {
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
    limits,
    queues,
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

  for (const [options, limits, kind] of [
    [{ retry: { maxMs: '1d' } }, {}, 'retrying'],
    [{ attemptMs: '3d' }, {}, 'retrying'],
    [{ retry: { maxMs: '1d' } }, { pauseAfterMs: '23h' }, 'paused'],
    [{ overallMs: '3d' }, { pauseAfterMs: '23h' }, 'retrying'],
  ] as const)
    test(`with ${JSON.stringify(options)} and the limits ${JSON.stringify(limits)} is ${kind}`, async t => {
      const { rt, kinds } = await started(t, keyed, options, limits)
      await rt.advance('2d')
      assert.equal(await kinds(), kind)
    })

  for (const [limits, kind] of [
    [{}, 'retrying'],
    [{ pauseAfterMs: '23h' }, 'paused'],
  ] as const)
    test(`that plans for three days is ${kind} at a retry on the second, with ${JSON.stringify(limits)}`, async t => {
      let error: Error = new NonRetryableError('closed')
      const { rt, actor, kinds } = await started(t, () => Promise.reject(error), { overallMs: '3d' }, limits)
      await rt.advance('30h')
      error = down()
      await actor.retry()
      await rt.advance(1)
      assert.equal(await kinds(), kind)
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

  // The later attempts fail before they get to the key, as they do if the gateway's login is down.
  for (const ending of ['stop', 'retry'] as const)
    test(`gets the key that an attempt has read before a ${ending}, although the attempt has kept its number`, async t => {
      const { asked, lookup } = asking({ result: 'r-1' })
      const first: Pay = call => {
        void call.idempotencyKey
        return ending === 'retry' ? Promise.reject(new NonRetryableError('no reply')) : untilAborted(call)
      }
      let runs = 0
      const { rt, actor } = await started(t, call => (runs++ === 0 ? first : keyless)(call), { lookup })
      if (ending === 'stop') await rt.engine.shard.host.stop(0)
      await rt.crash()
      if (ending === 'retry') await actor.retry()
      await rt.advance('25h')
      const [one, two] = rt.calls('pay')
      assert.deepEqual([two?.attempt, asked], [1, [[900, one!.idempotencyKey]]])
    })

  test('gets the key that an attempt may have read on a member that has stopped', async t => {
    const { asked, lookup } = asking({ result: 'r-1' })
    const { open, opened } = gate()
    const { rt } = await started(t, call => opened.then(() => keyless(call)), { lookup })
    const { host } = rt.engine.shard
    const { token } = host.runner.attempts.get('payout/p')!.all()[0]!.request
    const member = { member: 'a', life: '1' }
    host.submit(detachCommand('payout/p', member, [token]))
    host.submit(memberGoneCommand('payout/p', member, true))
    await rt.advance(1)
    open()
    await rt.advance('25h')
    assert.deepEqual(asked, [[900, rt.calls('pay')[0]!.idempotencyKey]])
  })

  test('gets the key that a worker may have read before it has given its attempt back', async t => {
    for (const isKeyUnread of [false, true]) {
      const { asked, lookup } = asking({ result: 'r-1' })
      const { rt } = await started(t, keyless, { lookup, queue: 'bank' }, {}, 'elsewhere')
      const { api } = rt.engine
      const poll = async () => (await api.poll({ queue: 'bank', timeoutMs: 1 }))[0]!
      const { token, lease, idempotencyKey } = await poll()
      await api.report({ reports: [{ type: 'release', token, lease, isKeyUnread }] })
      const error = { message: 'down', retryAfterMs: 24 * HOUR_MS }
      await api.report({ reports: [{ type: 'done', token: (await poll()).token, error, isKeyUnread: true }] })
      await rt.advance('25h')
      await Promise.all([poll(), rt.advance('1h')])
      assert.deepEqual(asked, [[900, isKeyUnread ? undefined : idempotencyKey]])
    }
  })

  test("that answers late does not overrule an operator's settlement", async t => {
    const { open, opened } = gate<LookupAnswer>()
    const { rt, actor } = await started(t, keyed, { lookup: () => opened, attemptMs: '1h' })
    await rt.advance(24 * HOUR_MS + 16 * MINUTE_MS)
    // The pause keeps the allowed attempt from beginning before the answer comes.
    await rt.pause()
    await actor.settle((await actor.pending())[0]!.id, { as: 'sameKey', reason: 'it knows the key' })
    open('noEffect')
    await rt.advance(1)
    await rt.resume()
    await rt.advance('1h')
    assert.equal(new Set(rt.calls('pay').map(({ idempotencyKey }) => idempotencyKey)).size, 1)
  })

  test('does not keep a once call waiting beyond its overallMs', async t => {
    const { asked, lookup } = asking({ result: 'r-1' })
    const { rt, actor } = await started(t, untilAborted, { once: true, overallMs: '30s', lookup })
    await rt.advance('30s')
    assert.deepEqual([asked, (await actor.getSnapshot())?.status], [[], 'error'])
  })

  test('is not held up by the hanging lookups of another activity', async t => {
    const calling = (type: string, lookup: () => Promise<LookupAnswer>) =>
      defineWorkflow({
        type,
        version: '1',
        actors: { call: activity<unknown, number>(async call => untilAborted(call), { once: true, lookup }) },
        *run({ call }) {
          return yield* call(1)
        },
      })
    let hanging = 0
    const mail = calling('mail', () => new Promise(() => hanging++))
    const order = calling('order', async () => ({ result: 'r-1' }))
    const rt = new VirtualTimeRuntime({ actors: [mail, order], activityWaitMs: 1, logger: listeningLogger() })
    t.after(() => rt.stop())
    for (let key = 0; key < 10; key++) await rt.actor(mail, String(key)).start()
    await rt.advance('1s')
    await rt.actor(order, 'o').start()
    await rt.advance(16 * MINUTE_MS + 1_000)
    assert.deepEqual([hanging, (await rt.actor(order, 'o').getSnapshot())?.output], [8, 'r-1'])
  })

  test('does not run while the runtime is paused', async t => {
    const { asked, lookup } = asking({ result: 'r-1' })
    const { rt, actor } = await started(t, keyed, { lookup })
    await rt.advance(24 * HOUR_MS + MINUTE_MS)
    await rt.pause()
    await rt.advance('1h')
    assert.deepEqual(asked, [])
    await rt.resume()
    await rt.advance('2m')
    assert.equal((await actor.getSnapshot())?.output, 'r-1')
  })

  test('gets the key that an attempt has read only after its timeout', async t => {
    const { asked, lookup } = asking({ result: 'r-1' })
    const { open, opened } = gate()
    const options = { once: true, attemptMs: '1m', lookup } as const
    const { rt } = await started(t, call => opened.then(() => call.idempotencyKey), options)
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

  test('does not lose its few attempts to restarts, which still end a wait that the bug has caused', async t => {
    const buggy: Pay = () => Object(undefined).receipt.id
    const few = await started(t, buggy, { retry: { attempts: 3, initialMs: '6h' } })
    const many = await started(t, buggy, { retry: { attempts: 100 } })
    await many.rt.advance('1h')
    const before = many.rt.calls('pay').length
    for (const { rt } of [few, many]) {
      await rt.crash()
      await rt.advance(1)
    }
    assert.deepEqual([few.rt.calls('pay').length, many.rt.calls('pay').length], [1, before + 1])
  })

  const cause = new Error('connect ECONNREFUSED')
  for (const failed of [new TypeError('fetch failed'), new TypeError('Network request failed', { cause })])
    test(`does not if that is a failure of fetch: ${failed.message}`, async t => {
      const { rt } = await started(t, () => Promise.reject(failed))
      await rt.advance('1h')
      const early = rt.calls('pay').length
      await rt.advance('1h')
      assert.ok(rt.calls('pay').length - early >= 12)
    })
})
