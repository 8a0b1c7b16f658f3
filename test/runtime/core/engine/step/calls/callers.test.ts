/** `calls`: a call from one workflow to another is applied once, and is settled however either of them ends. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine, setup } from 'xstate'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { calls, defineClass, defineMachine, defineWorkflow, each, type PerdureError } from '#runtime/index.ts'
import { assertNoFailedSteps } from '#test/support/engine-fixture.ts'
import { Outside, retryAll, runtimeFor } from '#test/support/retry-fixture.ts'

const RESUMED = { applied: 1, left: 0, reason: undefined }

/** The schema gives each repetition of a call another event. */
let notes = 0
const events = {
  TAKE: z.object({ count: z.number(), note: z.number().default(() => ++notes) }),
  ECHO: z.object({ text: z.string() }),
  GO: z.object({ how: z.enum(['reply', 'reject', 'return', 'throw', 'restart', 'act']) }),
}

function shop(t: TestContext, ownLimits = {}, ofStock: { reopen?: 'ended'; retainMs?: number } = {}) {
  const outside = new Outside()
  /** Holds each `TAKE` until `GO` says what becomes of it. */
  const stock = defineWorkflow({
    type: 'stock',
    version: '1',
    events,
    replies: { TAKE: z.number(), ECHO: z.string() },
    context: { taken: 0 },
    create: () => undefined,
    ...ofStock,
    accepts: { TAKE: ({ count }) => count > 0 || 'too few' },
    actors: { act: outside.activity() },
    *run({ act, receive, reply, reject, continueAsNew, context }) {
      for (;;) {
        const event = yield* receive(['TAKE', 'ECHO'])
        if (event.type === 'ECHO') {
          reply(event, event.text.repeat(2))
          continue
        }
        context.taken += event.count
        const { how } = yield* receive('GO')
        if (how === 'return') return
        if (how === 'throw') throw Object.assign(new Error('it broke'), { name: 'StockError' })
        if (how === 'restart') yield* continueAsNew()
        if (how === 'reject') reject(event, Object.assign(new Error('sold out'), { code: 'SoldOut' }))
        if (how === 'act') yield* act('pick')
        reply(event, context.taken)
      }
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'PAY' } },
    actors: { callStock: calls(stock), act: outside.activity() },
    *run({ callStock, act, all, receive }, { count, pays }: { count: number; pays?: true }) {
      function* pay() {
        yield* receive('PAY')
        yield* act('pay')
      }
      const [taken] = yield* all([
        callStock({ key: 's', event: { type: 'TAKE', count } }),
        ...(pays ? [pay()] : []),
      ])
      return taken satisfies number
    },
  })
  const hasty = defineWorkflow({
    type: 'hasty',
    version: '1',
    actors: { callStock: calls(stock, { timeoutMs: '1h' }), callAll: each(calls(stock), { concurrency: 2 }) },
    *run({ callStock, callAll }, texts: string[] | undefined) {
      if (texts === undefined) return yield* callStock({ key: 's', event: { type: 'TAKE', count: 1 } })
      return yield* callAll(texts.map(text => ({ key: 's', event: { type: 'ECHO', text } })))
    },
  })
  const runtime = runtimeFor(t, [stock, order, hasty], { limits: ownLimits })
  const [s, o] = [runtime.actor(stock, 's'), runtime.actor(order, 'o')]
  const go = (how: z.input<typeof events.GO>['how']) => s.send({ type: 'GO', how })
  const taken = async () => (await s.getSnapshot())?.context.taken
  return { outside, runtime, stock, order, hasty, s, o, go, taken }
}

async function causeOf(output: Promise<unknown>): Promise<PerdureError> {
  const error = await output.then(
    () => assert.fail('it has an output'),
    (thrown: Error) => thrown,
  )
  return error.cause as PerdureError
}

test('calls wait for their replies for years and across crashes, and are applied once', async t => {
  const { runtime, order, go, taken } = shop(t)
  const orders = [1, 2, 3].map(count => [runtime.actor(order, `o${count}`), count] as const)
  for (const [handle, count] of orders) await handle.start({ count })
  await runtime.advance('5000d')
  for (const _ of orders) {
    await runtime.crash()
    await go('reply')
  }
  assert.deepEqual(await Promise.all(orders.map(([handle]) => handle.output())), [1, 3, 6])
  assert.equal(await taken(), 6)
  assert.equal(runtime.engine.shard.journal.read('stock/s')?.record.callers, undefined)
})

type Shop = ReturnType<typeof shop>

const ENDINGS: readonly [string, (shop: Shop) => Promise<unknown>, RegExp, details: object][] = [
  ['rejects it', ({ go }) => go('reject'), /sold out/, { rejected: true, reason: 'sold out' }],
  ['returns', ({ go }) => go('return'), /without replying/, { status: 'done' }],
  ['fails', ({ go }) => go('throw'), /StockError: it broke/, { status: 'error' }],
  ['continues as new', ({ go }) => go('restart'), /continued as new/, { status: 'active' }],
  [
    'is cancelled',
    ({ s }) => s.cancel('closed'),
    /cancelled: closed/,
    { status: 'stopped', cancelled: 'closed' },
  ],
  [
    'is terminated',
    ({ s }) => s.terminate('bad'),
    /terminated: bad/,
    { status: 'stopped', terminated: 'bad' },
  ],
  ['is reset', ({ s }) => s.reset({ toSeq: 1, reason: 'a test' }), /was reset/, { status: 'active' }],
]

for (const [how, end, message, details] of ENDINGS)
  test(`a calling workflow and a client get the same error when the workflow ${how}`, async t => {
    const errorOf = async (call: (shop: Shop) => Promise<PerdureError>) => {
      const fixture = shop(t)
      const error = call(fixture)
      await fixture.s.waitFor('#GO')
      await end(fixture)
      return error
    }
    const errors = [
      await errorOf(({ o }) => causeOf(o.start({ count: 1 }).then(() => o.output()))),
      await errorOf(({ s }) =>
        s.call({ type: 'TAKE', count: 1 }).then(
          () => assert.fail(),
          error => error,
        ),
      ),
    ]
    for (const error of errors) {
      const { commandId: _, ...others } = error.details ?? {}
      assert.deepEqual([error.code, others], ['NotHandled', details])
      assert.match(error.message, message)
    }
  })

test('a call that is refused, or comes after the end, fails at once and leaves no dead letter', async t => {
  const { runtime, order, s, o } = shop(t)
  await o.start({ count: 0 })
  assert.match((await causeOf(o.output())).message, /does not accept 'TAKE': too few/)
  await s.send({ type: 'ECHO', text: '' })
  await s.cancel('closed')
  const late = runtime.actor(order, 'late')
  await late.start({ count: 1 })
  assert.equal((await causeOf(late.output())).details?.cancelled, 'closed')
  assertNoFailedSteps(runtime)
})

test('a call stays when its caller ends or times out, and a fork does not reply to it', async t => {
  const { runtime, stock, order, hasty, s, o, go, taken } = shop(t)
  const [impatient, last] = [runtime.actor(hasty, 'h'), runtime.actor(order, 'last')]
  await o.start({ count: 1 })
  await impatient.start(undefined)
  await last.start({ count: 1 })
  await o.cancel('the customer left')
  await runtime.advance('1h')
  assert.equal((await causeOf(impatient.output())).code, 'Timeout')
  await s.fork('copy')
  await runtime.actor(stock, 'copy').terminate('only a copy')
  for (const _ of [1, 2, 3]) await go('reply')
  assert.deepEqual([await last.output(), await taken(), (await o.getSnapshot())?.status], [3, 3, 'stopped'])
  assertNoFailedSteps(runtime)
})

test('each calls for every item, and a reply that is too large fails only its call', async t => {
  const { runtime, hasty, s } = shop(t, { payloadBytesMax: 2_000 })
  const handle = runtime.actor(hasty, 'h')
  await handle.start(['a', 'b'.repeat(1_500), 'c'])
  const results = (await handle.output()) as PromiseSettledResult<string>[]
  assert.deepEqual(
    results.map(one => (one.status === 'fulfilled' ? one.value : one.reason.code)),
    ['aa', 'InvalidEvent', 'cc'],
  )
  assert.equal((await s.getSnapshot())?.status, 'active')
})

for (const when of ['is pending', 'has its reply', 'has a reply that only the history keeps'])
  test(`a retry of the caller does not apply a call again that ${when}`, async t => {
    const { outside, runtime, order, s, o, go, taken } = shop(t)
    outside.down.add('pay')
    await o.start({ count: 2, pays: true })
    await o.ask({ type: 'PAY' }, { until: 'done' })
    assert.deepEqual(await retryAll(runtime, order), RESUMED)
    await assert.rejects(o.output(), /the service is down/)
    if (when !== 'is pending') await go('reply')
    if (when.includes('history'))
      for (let n = 0; n < 70; n++) await s.call({ type: 'ECHO', text: 'x' }, { id: `${n}` })
    await runtime.crash()
    outside.repair()
    assert.deepEqual(await retryAll(runtime, order), RESUMED)
    if (when === 'is pending') await go('reply')
    assert.deepEqual([await o.output(), await taken()], [2, 2])
  })

test('when both have failed, their retries go on with a received call, and take a waiting one as new', async t => {
  const { outside, runtime, stock, order, o, go, taken } = shop(t)
  const second = runtime.actor(order, 'second')
  outside.down.add('pick')
  await o.start({ count: 1 })
  await second.start({ count: 2 })
  await go('act')
  for (const handle of [o, second]) await assert.rejects(handle.output(), /without replying/)
  outside.repair()
  assert.deepEqual(await retryAll(runtime, stock), RESUMED)
  assert.deepEqual(await retryAll(runtime, order), { ...RESUMED, applied: 2 })
  await go('reply')
  assert.deepEqual([await o.output(), await second.output(), await taken()], [1, 3, 3])
})

test('a retry leaves a caller whose call may be forgotten, counted from when it was first made', async t => {
  const { runtime, order, o, go, taken } = shop(t)
  await o.start({ count: 1 })
  await go('reject')
  await runtime.advance('4d')
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  await assert.rejects(o.output(), /sold out/)
  await runtime.advance('4d')
  assert.match((await retryAll(runtime, order)).reason ?? '', /'stock' may have forgotten/)
  assert.equal(await taken(), 1)
})

test('a retry leaves a caller once retention may have deleted the called workflow', async t => {
  const { runtime, order, s, o, go } = shop(t, {}, { retainMs: 3_600_000 })
  await o.start({ count: 1 })
  await go('return')
  await runtime.advance('1d')
  assert.match((await retryAll(runtime, order)).reason ?? '', /'stock' may have forgotten/)
  assert.equal(await s.getSnapshot(), undefined)
})

for (const when of ['is pending', 'is rejected'])
  test(`a retry leaves a caller if the workflow was erased while its call ${when}, but not before the call`, async t => {
    const { runtime, order, s, o, go, taken } = shop(t)
    await s.erase()
    await runtime.advance(1)
    await o.start({ count: 1 })
    await go('reject')
    await assert.rejects(o.output(), /sold out/)
    assert.deepEqual(await retryAll(runtime, order), RESUMED)
    await assert.rejects(o.output(), /sold out/)
    const second = runtime.actor(order, 'second')
    await second.start({ count: 2 })
    if (when === 'is rejected') await go('reject')
    await s.erase()
    await assert.rejects(second.output())
    const { reason, ...counts } = await retryAll(runtime, order)
    assert.match(reason ?? '', /a call to a 'stock' that was erased since/)
    assert.deepEqual([counts, await taken()], [{ applied: 0, left: 2 }, undefined])
  })

test('a retry resumes a caller although one of its calls had an invalid key', async t => {
  const { stock } = shop(t)
  const caller = defineWorkflow({
    type: 'caller',
    version: '1',
    actors: { callStock: calls(stock) },
    *run({ callStock }) {
      yield* callStock({ key: '', event: { type: 'ECHO', text: 'a' } })
    },
  })
  const runtime = runtimeFor(t, [stock, caller])
  await runtime.actor(caller, 'c').start()
  await assert.rejects(runtime.actor(caller, 'c').output(), /bad key/)
  assert.deepEqual(await retryAll(runtime, caller), RESUMED)
})

test('a client gets the error that ended the called workflow in its class', async t => {
  class Declined extends Error {
    readonly status: number
    constructor(status: number) {
      super('declined')
      this.status = status
    }
  }
  defineClass('Declined', {
    is: (value: unknown): value is Declined => value instanceof Declined,
    encode: error => error.status,
    decode: (status: number) => new Declined(status),
  })
  const till = defineWorkflow({
    type: 'till',
    version: '1',
    types: { events: {} as { type: 'PAY' } },
    create: () => undefined,
    *run({ receive }) {
      yield* receive('PAY')
      throw new Declined(402)
    },
  })
  const cause = await causeOf(runtimeFor(t, [till]).actor(till, 't').call({ type: 'PAY' }))
  assert.equal(cause instanceof Declined && cause.status, 402)
})

test('a repeated call does not reopen the workflow that has replied to it', async t => {
  const outside = new Outside()
  const payment = defineWorkflow({
    type: 'payment',
    reopen: 'ended',
    types: { events: {} as { type: 'STATUS' } },
    actors: { act: outside.activity() },
    *run({ act, receive, reply }, what: string) {
      const result = yield* act(what)
      reply(yield* receive('STATUS'), result)
    },
  })
  const order = defineWorkflow({
    type: 'order',
    actors: { callPayment: calls(payment), act: outside.activity() },
    *run({ callPayment, act, all }) {
      return yield* all([act('ship'), callPayment({ key: 'p', event: { type: 'STATUS' }, start: 'pay' })])
    },
  })
  const runtime = runtimeFor(t, [payment, order])
  const o = runtime.actor(order, 'o')
  outside.down.add('ship')
  await o.start(undefined)
  await assert.rejects(o.output(), /the service is down/)
  await runtime.actor(payment, 'p').output()
  outside.repair()
  assert.deepEqual(await retryAll(runtime, order), RESUMED)
  assert.deepEqual(await o.output(), ['did ship', 'did pay'])
  await runtime.advance(1)
  assert.deepEqual(outside.done, ['pay', 'ship'])
})

test('a call that an entry of an older format has put off is sent by a later step', t => {
  const { order, stock } = shop(t)
  const bindings = new Bindings([order, stock])
  const deps = { now: 0, position: 1, limits, bindings, sendsMax: 10, sendsBytesMax: 100_000 }
  const older = { ...deps, format: PAST_FORMAT_OF.actorCalls - 1 }
  const start = { kind: 'start', commandId: 'c', target: 'order/o', input: { count: 1 } } as const
  const started = applyCommand(undefined, start, older)
  assert.ok(started.kind === 'applied')
  assert.deepEqual(started.sends, [])
  const token = { actor: 'order/o', incarnation: 1, id: 'callStock', epoch: 1, task: 0, attempt: 1 }
  const due = {
    kind: 'operator',
    commandId: 'd',
    target: 'order/o',
    order: { type: 'attempt', token },
  } as const
  const later = applyCommand(started.instance, due, {
    ...deps,
    position: 2,
    format: PAST_FORMAT_OF.actorCalls,
  })
  assert.ok(later.kind === 'applied')
  assert.deepEqual(
    later.sends.map(({ target }) => target),
    ['stock/s'],
  )
})

test('a machine invokes a call that starts its workflow, and mistakes are named', async t => {
  const greeter = defineWorkflow({
    type: 'greeter',
    types: { events: {} as { type: 'HELLO' } },
    *run({ receive, reply }, name: string) {
      reply(yield* receive('HELLO'), `hello ${name}`)
    },
  })
  const guest = defineMachine({
    machine: setup({ types: { input: {} as object }, actors: { greet: calls(greeter) } }).createMachine({
      id: 'guest',
      context: ({ input }) => input,
      initial: 'calling',
      states: {
        calling: {
          invoke: {
            src: 'greet',
            input: ({ context }) => ({ key: 'g', event: { type: 'HELLO' }, ...context }),
            onDone: { target: 'greeted', guard: ({ event }) => event.output === 'hello ann' },
          },
        },
        greeted: { type: 'final' },
      },
    }),
  })
  const runtime = runtimeFor(t, [greeter, guest])
  const outputOf = async (key: string, input: object) => {
    await runtime.actor(guest, key).start(input)
    return runtime.actor(guest, key).output()
  }
  assert.equal((await causeOf(outputOf('a', {}))).code, 'NotFound')
  assert.match((await causeOf(outputOf('b', { input: 'ann' }))).message, /use 'start'/)
  await outputOf('c', { start: 'ann' })
  assert.throws(() => calls(defineMachine({ machine: createMachine({ id: 'm' }) })), /'m' is no workflow/)
  assert.throws(() => calls(greeter, 'HELLO' as never), /expected options/)
})
