/** Calls that do not heal: their reports, their pauses, and `settle`. Every test ends with a replay of all histories. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { setup } from 'xstate'
import type { LimitOptions } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import { stuckCounts } from '#runtime/api/verbs/system/stuck-counts.ts'
import { redactingApi } from '#runtime/core/views/redaction.ts'
import {
  type ActivityArguments,
  type ActivityOptions,
  type ActorErrorReport,
  type AnyDefinition,
  activity,
  createRuntime,
  defineMachine,
  defineWorkflow,
  each,
  NonRetryableError,
  type RetryOptions,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, crashFor, deadLetters, listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until } from '#test/support/until.ts'

const HOUR_MS = 3_600_000
const KEYED = { retry: { pauseAfterMs: '1h' } } as const
const reason = 'checked by hand'
const DONE = { as: 'done', reason, result: { id: 'by hand' } } as const

/** It is down at first, and asks for a wait of ten minutes. */
class Bank {
  readonly keys: string[] = []
  respond: () => Promise<{ id: string }> = () =>
    Promise.reject(Object.assign(new Error('down'), { retryAfterMs: 600_000 }))

  readonly pay = ({ idempotencyKey }: { idempotencyKey: string }) => {
    this.keys.push(idempotencyKey)
    return this.respond()
  }

  recover(): void {
    this.respond = async () => ({ id: 'paid' })
  }

  hang(): void {
    this.respond = () => new Promise(() => {})
  }
}

function payout(bank: Bank, options: ActivityOptions = {}) {
  return defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { pay: activity(bank.pay, options) },
    *run({ pay }) {
      return (yield* pay(undefined)).id
    },
  })
}

function running(t: TestContext, definition: AnyDefinition, limits: LimitOptions = {}) {
  const reports: ActorErrorReport[] = []
  const errors: string[] = []
  const rt = new VirtualTimeRuntime({
    actors: [definition],
    limits,
    queues: { bank: { elsewhere: true } },
    logger: {
      warn() {},
      error: (fields: object, message: string) => void errors.push(`${message} ${Object(fields).command}`),
    },
    onActorError: report => (report.kind === 'stuck' || report.kind === 'paused') && reports.push(report),
  })
  t.after(async () => {
    try {
      assertReplays(rt)
    } finally {
      await rt.stop()
    }
  })
  const actor = rt.actor(definition, 'p')
  return {
    ...{ rt, actor, reports, errors, api: rt.engine.api },
    states: async () => (await actor.pending()).map(({ state }) => state).join(' '),
    gauge: async (kind: string) =>
      (await stuckCounts(rt.engine.service)).find(count => count.kind === kind)?.count ?? 0,
  }
}

async function started(t: TestContext, definition: AnyDefinition, limits?: LimitOptions) {
  const run = running(t, definition, limits)
  await run.actor.start(undefined)
  await run.rt.advance(1)
  return run
}

suite('a stuck call', () => {
  test('is reported after 15 minutes and then hourly for its problem, and is counted until it heals', async t => {
    const bank = new Bank()
    const definition = payout(bank)
    const { rt, reports, errors, gauge } = await started(t, definition)
    await rt.actor(definition, 'q').start()
    await rt.advance('14m')
    assert.deepEqual([reports.length, await gauge('retrying')], [0, 0])
    await rt.advance('1h')
    assert.deepEqual(
      reports.map(({ kind, activity, error }) => [kind, activity, error.message]),
      [['stuck', 'pay', 'down']],
    )
    assert.match(
      errors[0]!,
      /settle it perdure settle payout\/p pay OUTCOME REASON --since \d+ --seen \d+\.\w+$/,
    )
    await rt.advance('1h')
    assert.equal(reports.length, 2)
    await rt.crash()
    assert.equal(await gauge('retrying'), 2)
    bank.recover()
    await rt.advance('10m')
    assert.equal(await gauge('retrying'), 0)
  })

  for (const [options, state] of [
    [{ retry: { attempts: 99 } }, 'paused'],
    [{ overallMs: '9d' }, 'waiting'],
  ] as const)
    test(`is none with ${JSON.stringify(options)}, and is ${state} after the runtime's limit`, async t => {
      const { rt, reports, gauge, states } = await started(t, payout(new Bank(), options), KEYED.retry)
      await rt.advance('2h')
      const stuck = reports.filter(({ kind }) => kind === 'stuck')
      assert.deepEqual([stuck, await gauge('retrying'), await states()], [[], 0, state])
    })

  test("of a consumer is reported, and failing it lets its actor's next event through", async t => {
    const news = defineWorkflow({
      type: 'news',
      version: '1',
      types: { emitted: {} as { type: 'BAD' | 'GOOD' } },
      *run({ emit, sleep }) {
        emit({ type: 'BAD' })
        yield* sleep(1)
        emit({ type: 'GOOD' })
      },
    })
    const { rt, api, reports, gauge } = await started(t, news, { pauseAfterMs: '1m' })
    const group = await rt.consumerGroup('mail', news, { from: 'start' })
    assert.throws(() => group.consume(() => {}, KEYED as object), /never paused/)
    const seen: string[] = []
    group.consume(
      ({ event }) => {
        seen.push(event.type)
        if (event.type === 'BAD') throw Object.assign(new Error('bounced'), { retryAfterMs: 600_000 })
      },
      { leaseMs: '1h' },
    )
    await until(() => seen[0])
    await rt.advance('35m')
    assert.deepEqual(
      reports.map(({ kind, activity, actor }) => [kind, activity, actor.id]),
      [['stuck', 'mail', 'news/p']],
    )
    assert.equal(await gauge('consumer'), 1)
    const request = {
      address: 'perdure:group/mail',
      call: (await api.problems({})).consumerGroups![0]!.stuck![0]!,
      reason,
    }
    await assert.rejects(api.settle({ ...request, as: 'done' }), /can only be failed/)
    seen.length = 0
    await api.settle({ ...request, as: 'failed' })
    await rt.advance('1m')
    assert.deepEqual([seen, await gauge('consumer')], [['GOOD'], 0])
    assert.match(deadLetters(rt)[0]!.error.message, /an operator gave it up: checked by hand/)
    assert.equal((await api.audit({}))[0]?.operation, 'settle')
    await assert.rejects(api.settle({ ...request, as: 'failed' }), /no pending event/)
  })
})

suite('pauseAfterMs', () => {
  const cases: [string, ActivityOptions, LimitOptions?][] = [
    ['a call', KEYED],
    ['a call with a limit of concurrency', { ...KEYED, concurrency: 1 }],
    ['the runtime', {}, KEYED.retry],
  ]
  for (const [name, options, limits] of cases)
    test(`of ${name} ends the attempts; sameKey allows one, and newKey restarts the clock`, async t => {
      const bank = new Bank()
      const { rt, api, actor, states, reports, gauge } = await started(t, payout(bank, options), limits)
      await rt.advance('3h')
      assert.deepEqual(
        [bank.keys.length, await states(), await gauge('paused'), reports.at(-1)?.kind],
        [6, 'paused', 1, 'paused'],
      )
      assert.deepEqual(
        (await api.problems({})).problems.map(({ kind }) => kind),
        ['paused'],
      )
      assert.equal(await actor.retry(), 0)
      await rt.crash()
      await actor.settle('pay', { as: 'sameKey', reason })
      await rt.advance('3h')
      assert.deepEqual([bank.keys.length, new Set(bank.keys).size, await states()], [7, 1, 'paused'])
      await actor.settle('pay', { as: 'newKey', reason })
      await rt.advance('3h')
      assert.deepEqual([bank.keys.length, new Set(bank.keys).size, await states()], [13, 2, 'paused'])
    })

  test('shows the key of the call, and only the attempts that were made', async t => {
    const bank = new Bank()
    const { rt, api, actor } = await started(t, payout(bank, KEYED))
    await rt.advance('2h')
    assert.equal((await actor.pending())[0]?.idempotencyKey, bank.keys[0])
    await actor.settle('pay', DONE)
    const row = (await api.timeline({ address: actor.id }))?.rows.find(({ kind }) => kind === 'activity')
    assert.deepEqual([row?.status, row?.attempts?.length], ['done', bank.keys.length])
  })

  test('that a deploy sets reaches a call that is stuck', async t => {
    const bank = new Bank()
    let options = {}
    const { rt, states } = await started(
      t,
      defineWorkflow({
        type: 'payout',
        version: '1',
        *run() {
          yield* step('pay', bank.pay, options)
        },
      }),
    )
    await rt.advance('3h')
    assert.equal(await states(), 'waiting')
    const before = bank.keys.length
    options = KEYED
    await rt.crash()
    await rt.advance('1h')
    assert.deepEqual([bank.keys.length, await states()], [before, 'paused'])
    assert.equal(payout(bank, KEYED)[behavior].fingerprint, payout(bank)[behavior].fingerprint)
  })

  test('counts an attempt that a crash has interrupted, also one that an operator had allowed', async t => {
    const bank = new Bank()
    bank.hang()
    const { rt, actor, states } = running(t, payout(bank, KEYED))
    for (const [index, begin] of [
      () => actor.start(undefined),
      () => actor.settle('pay', { as: 'sameKey', reason }),
    ].entries()) {
      await begin()
      await until(() => bank.keys[index])
      await crashFor(rt, 2 * HOUR_MS)
      await rt.advance(1)
      assert.deepEqual([bank.keys.length, await states()], [index + 1, 'paused'])
    }
  })

  test('keeps the age of a first attempt from before an orderly stop across a later crash', async t => {
    const bank = new Bank()
    const { rt, actor, states } = running(t, payout(bank, KEYED))
    // A paused runtime loses no attempt, like one that has stopped in order.
    await rt.pause()
    await actor.start(undefined)
    await rt.advance(1)
    await crashFor(rt, 2 * HOUR_MS)
    await rt.resume()
    await rt.advance(1)
    assert.deepEqual([await states(), (await actor.pending())[0]?.attempt], ['paused', 1])
    await rt.crash()
    await actor.settle('pay', { as: 'sameKey', reason })
    await rt.advance('3h')
    assert.deepEqual([bank.keys.length, await states()], [1, 'paused'])
  })

  test('does not count the wait before the first attempt', async t => {
    const bank = new Bank()
    const { rt, actor, reports } = running(t, payout(bank, KEYED))
    await rt.pause()
    await actor.start(undefined)
    await rt.advance('5h')
    await rt.resume()
    await rt.advance('14m')
    assert.deepEqual(reports, [])
    await rt.advance('5h')
    assert.equal(bank.keys.length, 6)
  })

  test('gives a worker no attempt under an old key', async t => {
    const { rt, api, actor, states } = await started(t, payout(new Bank(), { ...KEYED, queue: 'bank' }))
    const poll = async () => {
      const polled = api.poll({ queue: 'bank', timeoutMs: 500 })
      await rt.advance('1s')
      return (await polled)[0]
    }
    await rt.advance('61m')
    const first = await poll()
    await assert.rejects(actor.settle('pay', DONE), /an attempt is running/)
    await rt.advance('30m')
    assert.equal((await poll())?.attempt, 2)
    await rt.advance('31m')
    assert.deepEqual([await poll(), await states()], [undefined, 'paused'])
    await actor.settle('pay', { as: 'newKey', reason })
    const next = await poll()
    assert.notEqual(next!.idempotencyKey, first!.idempotencyKey)
    await rt.attempt(next!.token).complete({ id: 'by a worker' })
    assert.equal(await actor.output(), 'by a worker')
  })

  test('pauses a call again whose allowed attempt a worker has given back', async t => {
    const { rt, api, actor, states } = await started(t, payout(new Bank(), { ...KEYED, queue: 'bank' }))
    const pollAndGiveBack = async () => {
      const polled = api.poll({ queue: 'bank', timeoutMs: 500 })
      await rt.advance('1s')
      const [task] = await polled
      if (task !== undefined)
        await api.report({ reports: [{ type: 'release', token: task.token, lease: task.lease }] })
      return task?.attempt
    }
    assert.equal(await pollAndGiveBack(), 1)
    await rt.advance('2h')
    assert.deepEqual([await pollAndGiveBack(), await states()], [undefined, 'paused'])
    await actor.settle('pay', { as: 'sameKey', reason })
    assert.equal(await pollAndGiveBack(), 1)
    assert.deepEqual([await pollAndGiveBack(), await states()], [undefined, 'paused'])
  })

  test('lets overallMs end the call, and a retry leaves it paused', async t => {
    const bank = new Bank()
    const { rt, actor, states } = await started(t, payout(bank, { ...KEYED, overallMs: '2h' }))
    await rt.advance('3h')
    assert.equal(Object(await actor.getSnapshot()).error.code, 'Timeout')
    await actor.retry()
    await rt.advance('1h')
    assert.deepEqual([bank.keys.length, await states()], [6, 'paused'])
  })

  test('keeps its clock and the newest key across a retry', async t => {
    const bank = new Bank()
    const { rt, actor, states } = await started(t, payout(bank, KEYED))
    await actor.settle('pay', { as: 'newKey', reason })
    await rt.advance(1)
    await actor.settle('pay', { as: 'failed', reason })
    await rt.advance('55m')
    await actor.retry()
    await rt.advance('1h')
    assert.deepEqual([bank.keys.slice(2), await states()], [[bank.keys[1]], 'paused'])
  })

  test('lets a cancellation compensate', async t => {
    const bank = new Bank()
    const { rt, actor } = await started(
      t,
      defineWorkflow({
        type: 'payout',
        version: '1',
        *run() {
          yield* undo(() => step('refund', () => {}))
          yield* step('pay', bank.pay, KEYED)
        },
      }),
    )
    await rt.advance('2h')
    await actor.cancel('too late')
    await rt.advance(1)
    assert.deepEqual([Object(await actor.getSnapshot()).status, rt.calls('refund').length], ['stopped', 1])
  })

  test('goes by the real clock in event time, where later events then pass', async t => {
    const sale = defineWorkflow({
      type: 'sale',
      version: '1',
      create: () => undefined,
      types: { events: {} as { type: 'SOLD' } },
      *run() {
        yield* step('book', () => Promise.reject(new Error('down')), {
          retry: { initialMs: 1, pauseAfterMs: 20 },
        })
      },
    })
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    await using rt = await createRuntime({ actors: [sale], path, time: 'event', logger: listeningLogger() })
    // A time in the future would keep a key young forever.
    for (const at of [9e12, 9e12 + 1]) await rt.replay(sale, 's', { type: 'SOLD' }, { at })
    assert.equal((await rt.actor(sale, 's').pending())[0]?.state, 'paused')
    await rt.actor(sale, 's').settle('book', DONE)
    await rt.actor(sale, 's').output()
  })
})

suite('settle', () => {
  test('refuses a result on which the code throws, and audits the right one', async t => {
    const { api, actor, states } = await started(t, payout(new Bank()))
    await assert.rejects(
      actor.settle('pay', { as: 'done', reason }),
      /throws on that outcome: .*reading 'id'/,
    )
    assert.equal(await states(), 'waiting')
    await actor.settle('pay', DONE)
    assert.equal(await actor.output(), 'by hand')
    assert.deepEqual(
      (await api.audit({})).map(row => [row.operation, row.detail, row.reason]),
      [['settle', 'done: pay', reason]],
    )
  })

  test('as failed throws into the code, and a repeat leaves the next call of a loop alone', async t => {
    const bank = new Bank()
    const { rt, actor } = await started(
      t,
      defineWorkflow({
        type: 'payout',
        version: '1',
        *run() {
          const caught = []
          for (const input of ['ann', 'bob'])
            try {
              yield* step('pay', bank.pay, { input })
            } catch (error) {
              if (error instanceof NonRetryableError)
                caught.push([Object(error).code, error.message, Object(error.cause).message])
            }
          return caught
        },
      }),
    )
    await actor.settle('pay', { as: 'failed', reason })
    await rt.advance(1)
    await assert.rejects(
      actor.settle('pay', { as: 'failed', reason }),
      /no pending call has that id \(pending: 'pay.\d'\)/,
    )
    await actor.settle((await actor.pending())[0]!.id, DONE)
    assert.deepEqual(await actor.output(), [['FailedByOperator', reason, 'down']])
  })

  test("with 'since' leaves the next call of a machine alone, which has the same id", async t => {
    const machine = setup({ actors: { pay: activity(new Bank().pay, KEYED) } }).createMachine({
      id: 'payout',
      initial: 'paying',
      states: { paying: { invoke: { src: 'pay', onDone: { target: 'paying', reenter: true } } } },
    })
    const { rt, api, actor } = await started(t, defineMachine({ machine, version: '1' }))
    await rt.advance('2h')
    const request = { address: actor.id, ...(await api.why({ address: actor.id }))!.call!, ...DONE }
    await api.settle(request)
    await rt.advance('2h')
    await assert.rejects(api.settle(request), /a later one has its id/)
  })

  test('takes the items of an each, also a queued one, within its concurrency', async t => {
    const bank = new Bank()
    const actors = { pay: each(activity(bank.pay, KEYED), { concurrency: 1 }) }
    const { rt, actor, states } = await started(
      t,
      defineWorkflow({
        type: 'payout',
        version: '1',
        actors,
        *run({ pay }) {
          return (yield* pay([1, 2, 3])).map(item => item.status === 'fulfilled' && item.value.id)
        },
      }),
    )
    await rt.advance('2h')
    for (const item of [undefined, 3])
      await assert.rejects(actor.settle('pay', { ...DONE, item }), /one of its 3 items/)
    await actor.settle('pay', { ...DONE, item: 2 })
    await assert.rejects(actor.settle('pay', { ...DONE, item: 2 }), /its outcome already/)
    assert.equal(await states(), 'paused queued')
    await rt.crash()
    await actor.settle('pay', { as: 'failed', reason, item: 0 })
    await rt.advance('30m')
    bank.recover()
    await rt.advance('10m')
    assert.deepEqual(await actor.output(), [false, 'paid', 'by hand'])
  })

  test('waits for a running attempt, and replaces its failure that a quarantine holds', async t => {
    const bank = new Bank()
    let fail: ((error: Error) => void) | undefined
    bank.respond = () =>
      new Promise((_, reject) => {
        fail = reject
      })
    const { rt, actor } = running(t, payout(bank))
    await actor.start(undefined)
    await until(() => fail)
    await actor.quarantine('paying by hand')
    await assert.rejects(actor.settle('pay', DONE), /an attempt is running/)
    fail!(new Error('down'))
    await rt.advance('1h')
    await actor.settle('pay', DONE)
    await rt.crash()
    await actor.release()
    assert.deepEqual([await actor.output(), bank.keys.length], ['by hand', 1])
  })

  test('takes a call that a pause of the runtime has kept from its first attempt', async t => {
    const bank = new Bank()
    const { rt, actor } = running(t, payout(bank))
    await rt.pause()
    await actor.start(undefined)
    await actor.settle('pay', DONE)
    await rt.resume()
    assert.deepEqual([await actor.output(), bank.keys], ['by hand', []])
  })

  test('keeps an attempt from beginning whose commit is still being written', async t => {
    const bank = new Bank()
    const { rt, api, actor } = running(t, payout(bank))
    const { journal, host } = rt.engine.shard
    const append = journal.append.bind(journal)
    const write = t.mock.method(journal, 'append', async (...commit: Parameters<typeof append>) => {
      await until(() => host.runner.starter.settling.size || undefined)
      return append(...commit)
    })
    const start = rt.engine.service.submit({
      kind: 'start',
      commandId: 's',
      target: actor.id,
      input: undefined,
    })
    while (write.mock.callCount() === 0) await turn()
    await Promise.all([start, api.settle({ address: actor.id, call: 'pay', ...DONE })])
    write.mock.restore()
    assert.deepEqual([await actor.output(), bank.keys], ['by hand', []])
  })

  test('pauses the call if the code throws on its outcome only after a suspension', async t => {
    const bank = new Bank()
    let hasBug = false
    const { rt, actor, states, reports } = await started(
      t,
      defineWorkflow({
        type: 'payout',
        version: '1',
        *run() {
          if (hasBug) throw new TypeError('a typo')
          return (yield* step('pay', bank.pay)).id
        },
      }),
    )
    hasBug = true
    await rt.crash()
    await rt.advance('11m')
    await actor.settle('pay', { as: 'done', reason })
    hasBug = false
    await rt.crash()
    await rt.advance('1h')
    assert.deepEqual([await states(), bank.keys.length], ['paused', 1])
    assert.match(reports[0]!.error.message, /thrown on the settled outcome/)
    await actor.settle('pay', DONE)
    assert.equal(await actor.output(), 'by hand')
  })

  test('has its result redacted like that of an attempt', async t => {
    const { api, actor } = await started(t, payout(new Bank()))
    await actor.settle('pay', { ...DONE, result: { id: 'r-1', iban: 'a secret' } })
    const redacting = redactingApi(api, new Set(['iban']))
    for (const verb of ['history', 'timeline'] as const) {
      const shown = JSON.stringify(await redacting[verb]({ address: actor.id }))
      assert.match(shown, /iban/)
      assert.doesNotMatch(shown, /a secret/)
    }
  })

  test('keeps an each within its concurrency when a quarantine holds several outcomes', async t => {
    const bank = new Bank()
    const { rt, actor, states } = await started(
      t,
      defineWorkflow({
        type: 'payout',
        version: '1',
        actors: { pay: each(activity(bank.pay), { concurrency: 2 }) },
        *run({ pay }) {
          return (yield* pay(Array.from({ length: 80 }, (_, index) => index))).length
        },
      }),
    )
    await actor.quarantine(reason)
    for (const item of [0, 1, 2, 5, 79]) await actor.settle('pay', { ...DONE, item })
    await actor.release()
    await rt.advance(1)
    assert.match(await states(), /^waiting waiting( queued)+$/)
    bank.recover()
    await rt.advance('10m')
    assert.deepEqual([await actor.output(), new Set(bank.keys).size], [80, 77])
  })

  test('says what is wrong with a request', async t => {
    const { actor, states } = await started(t, payout(new Bank()))
    const wrong: [object | undefined, RegExp][] = [
      [undefined, /one of done, failed/],
      [{ as: 'skip', reason }, /found 'skip'/],
      [{ as: 'done' }, /reason/],
      [{ ...DONE, as: 'failed' }, /only with 'done'/],
      [{ ...DONE, item: -1 }, /an index/],
      [{ ...DONE, result: () => {} }, /storable/],
    ]
    for (const [options, message] of wrong)
      await assert.rejects(actor.settle('pay', options as never), { code: 'InvalidEvent', message })
    assert.equal(await states(), 'waiting')
    assert.throws(() => activity(() => {}, { retry: { pauseAfterMs: 0 } }), /retry.pauseAfterMs/)
  })
})

test('a failed actor refuses a settlement with advice that does not repeat its call', async t => {
  const bank = new Bank()
  const { rt, actor } = await started(t, payout(bank, { retry: { attempts: 1 } }))
  await assert.rejects(actor.settle('pay', DONE), /has failed; .* pause the runtime and retry the actor/)
  await rt.pause()
  await actor.retry()
  await actor.settle('pay', DONE)
  await rt.resume()
  assert.equal(await actor.output(), 'by hand')
  assert.equal(bank.keys.length, 1)
})

test('pauseAfterMs may depend on the input, and a function that fails pauses its call', async t => {
  const bank = new Bank()
  const transfer = (call: ActivityArguments<string>) => bank.pay(call)
  const limits: Record<string, () => number> = {
    keyed: () => HOUR_MS,
    safe: () => Infinity,
    invalid: () => -1,
  }
  const fixed: RetryOptions = KEYED.retry
  const definition = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: {
      pay: each(activity(transfer, { retry: { pauseAfterMs: input => limits[input]!() } })),
      payFee: activity(transfer, { retry: fixed }),
    },
    *run({ pay, payFee }) {
      yield* pay(['keyed', 'safe', 'invalid', 'throws'])
      yield* payFee('fee')
    },
  })
  const { rt } = await started(t, definition, { pauseAfterMs: '2h' })
  await rt.advance('295m')
  const attempts = [...new Set(bank.keys)].map(key => bank.keys.filter(one => one === key).length)
  assert.deepEqual(
    attempts.toSorted((a, b) => a - b),
    [1, 1, 6, 30],
  )
})

suite('an attempt that was handed off after a lost response', () => {
  async function handedOff(t: TestContext) {
    const tokens: string[] = []
    const pay = activity<{ id: string }, undefined>(
      ({ token, elsewhere }) =>
        tokens.push(token) === 1 ? Promise.reject(new Error('socket hang up')) : elsewhere(),
      { attemptMs: '3d' },
    )
    const definition = defineWorkflow({
      type: 'payout',
      version: '1',
      actors: { pay },
      *run({ pay }) {
        return (yield* pay(undefined)).id
      },
    })
    const run = await started(t, definition)
    await run.rt.advance('1h')
    return { ...run, tokens, complete: () => run.rt.attempt(tokens[1]!).complete({ id: 'by token' }) }
  }

  test('can only be settled as done, which may be repeated and ends its token', async t => {
    const { rt, actor, tokens, complete } = await handedOff(t)
    for (const as of ['failed', 'sameKey', 'newKey'] as const)
      await assert.rejects(actor.settle('pay', { as, reason }), /handed off/)
    await actor.settle('pay', { ...DONE, id: 'callback' })
    await rt.crash()
    await actor.settle('pay', { ...DONE, id: 'callback' })
    await assert.rejects(complete(), { code: 'NotFound' })
    await rt.advance('7d')
    assert.deepEqual([await actor.output(), tokens.length], ['by hand', 2])
  })

  test('keeps a result that a quarantine holds', async t => {
    const { actor, complete } = await handedOff(t)
    await actor.quarantine(reason)
    await complete()
    await assert.rejects(actor.settle('pay', DONE), /has its outcome already/)
    await actor.release()
    assert.equal(await actor.output(), 'by token')
  })
})

test('a paused call that begins again with its first attempt does not count as retrying', async t => {
  const bank = new Bank()
  const definition = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { pay: activity(bank.pay, KEYED) },
    *run({ pay, race, sleep }) {
      yield* race({ paid: pay(undefined), late: late() })
      function* late() {
        yield* sleep('3h')
        throw new NonRetryableError('too late')
      }
    },
  })
  const { rt, actor, api, states } = await started(t, definition)
  await rt.advance('4h')
  await actor.retry()
  assert.equal(await states(), 'paused')
  bank.hang()
  const { call } = (await api.why({ address: actor.id }))!
  await api.settle({ address: actor.id, ...call!, as: 'sameKey', reason })
  await rt.advance(1)
  assert.deepEqual(
    [(await actor.pending())[0]!.attempt, (await api.why({ address: actor.id }))!.kind],
    [1, 'running'],
  )
})
