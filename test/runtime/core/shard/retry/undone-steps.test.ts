import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { activity, defineMachine, defineStore, defineWorkflow, each, ref, starts } from '#runtime/index.ts'
import { getJson, Outside, retryAll, runtimeFor } from '#test/support/retry-fixture.ts'
import { until } from '#test/support/until.ts'

const CHANGED = { isCodeChanged: true }

test('a machine continues with the context that it had, although its code now computes another', async t => {
  const outside = new Outside()
  let fee = 2
  const machine = setup({ actors: { act: outside.activity() } }).createMachine({
    id: 'account',
    context: { due: 0 },
    initial: 'open',
    states: {
      open: {
        on: { USE: { actions: assign({ due: ({ context }) => context.due + fee }) }, CLOSE: 'mailing' },
      },
      mailing: { invoke: { src: 'act', input: 'mail', onDone: 'billing' } },
      billing: { invoke: { src: 'act', input: ({ context }) => `bill ${context.due}`, onDone: 'closed' } },
      closed: { type: 'final' },
    },
  })
  const account = defineMachine({ machine, version: '1' })
  const runtime = runtimeFor(t, [account], CHANGED)
  const handle = runtime.actor(account, 'a')
  outside.down.add('mail')
  await handle.start(undefined)
  for (const type of ['USE', 'USE', 'CLOSE']) await handle.send({ type })
  await assert.rejects(handle.output())
  outside.repair()
  fee = 3
  await runtime.crash()
  assert.equal((await retryAll(runtime, account)).applied, 1)
  await handle.output()
  assert.deepEqual(outside.done, ['bill 4', 'mail'])
})

test('a changed list of an each pays nobody twice, however long ago it began', async t => {
  const outside = new Outside()
  let partners = Array.from({ length: 250 }, (_, index) => `p${index}`)
  const machine = setup({
    actors: { payAll: each(outside.activity(), { concurrency: 1 }), act: outside.activity() },
  }).createMachine({
    id: 'payout',
    type: 'parallel',
    states: {
      paying: { invoke: { src: 'payAll', input: () => partners } },
      reporting: {
        initial: 'idle',
        states: { idle: { on: { REPORT: 'busy' } }, busy: { invoke: { src: 'act', input: 'report' } } },
      },
    },
  })
  const payout = defineMachine({ machine, version: '1', snapshotEvery: 1_000 })
  const runtime = runtimeFor(t, [payout], CHANGED)
  const handle = runtime.actor(payout, 'may')
  outside.down.add('report')
  outside.silent.add('p220')
  await handle.start(undefined)
  await until(() => outside.keysOf('p220').length > 0 || undefined)
  await handle.send({ type: 'REPORT' })
  await assert.rejects(handle.output())
  outside.repair()
  partners = partners.toReversed()
  await runtime.crash()
  assert.match((await retryAll(runtime, payout)).reason!, /where its history has another call or input/)
})

test('a total that was carried into a new run is not computed again', async t => {
  const outside = new Outside()
  let fee = 2
  const account = defineWorkflow({
    type: 'account',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act, continueAsNew, sleep }, due: number) {
      if (due === 0) {
        yield* sleep(1)
        yield* continueAsNew(fee)
      }
      yield* act('mail')
      yield* act(`bill ${due}`)
    },
  })
  const runtime = runtimeFor(t, [account], CHANGED)
  outside.down.add('mail')
  await runtime.actor(account, 'a').start(0)
  await runtime.advance(1)
  await assert.rejects(runtime.actor(account, 'a').output())
  outside.repair()
  fee = 3
  await runtime.crash()
  assert.match((await retryAll(runtime, account)).reason!, /the step 'continueAsNew' another input/)
})

test('a compensation counts although the code no longer has it', async t => {
  const outside = new Outside()
  let refunds = true
  const bank = defineStore({
    type: 'bank',
    version: '1',
    create: () => undefined,
    store: { context: {}, on: { REFUND: context => context } },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act, sendTo }) {
      try {
        yield* act('ship')
      } catch (error) {
        if (refunds) sendTo(ref('bank', 'b'), { type: 'REFUND' })
        throw error
      }
    },
  })
  const runtime = runtimeFor(t, [order, bank], CHANGED)
  outside.down.add('ship')
  await runtime.actor(order, 'o').start(undefined, { until: 'done' })
  outside.repair()
  refunds = false
  await runtime.crash()
  assert.match(
    (await retryAll(runtime, order)).reason!,
    /a message was sent or an action ran after the failure/,
  )
})

test('an event that was published before the code threw is not published again', async t => {
  const outside = new Outside()
  let isWrong = true
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { emitted: {} as { type: 'PAID' } },
    actors: { act: outside.activity() },
    *run({ act, emit }) {
      yield* act('charge')
      emit({ type: 'PAID' })
      if (isWrong) throw new Error('a bug')
    },
  })
  const runtime = runtimeFor(t, [order], CHANGED)
  await runtime.actor(order, 'o').start(undefined, { until: 'done' })
  isWrong = false
  assert.match((await retryAll(runtime, order)).reason!, /would publish 'PAID' of entry 2 a second time/)
})

test('a failed actor keeps the entries that its retry needs', async t => {
  const outside = new Outside()
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    keep: { entries: 2 },
    types: { events: {} as { type: 'NOTE' } },
    actors: { act: outside.activity() },
    *run({ act, receive }) {
      yield* act('charge')
      return (yield* receive('NOTE')).type
    },
  })
  const runtime = runtimeFor(t, [order])
  const handle = runtime.actor(order, 'o')
  outside.down.add('charge')
  await handle.start(undefined, { until: 'done' })
  for (let count = 0; count < 5; count++) await handle.send({ type: 'NOTE' })
  await runtime.advance('12h')
  outside.repair()
  assert.equal((await retryAll(runtime, order)).applied, 1)
  assert.equal(await handle.output(), 'NOTE')
})

test('neither a retry nor a reset gives the answers of an each to a changed list', async t => {
  let partners = ['ann', 'bob']
  const outside = new Outside()
  const payee = defineWorkflow({
    type: 'payee',
    version: '1',
    actors: { act: outside.activity() },
    *run({ act, key }) {
      yield* act(key)
    },
  })
  const actors = { payAll: each(starts(payee), { concurrency: 1 }), act: outside.activity() }
  const machine = setup({ actors }).createMachine({
    id: 'payout',
    type: 'parallel',
    states: {
      paying: { invoke: { src: 'payAll', input: () => partners.map(key => ({ key })) } },
      reporting: {
        initial: 'idle',
        states: { idle: { on: { REPORT: 'busy' } }, busy: { invoke: { src: 'act', input: 'report' } } },
      },
    },
  })
  const payout = defineMachine({ machine, version: '1' })
  const runtime = runtimeFor(t, [payout, payee], CHANGED)
  const handle = runtime.actor(payout, 'may')
  outside.down.add('report')
  outside.silent.add('bob')
  await handle.start(undefined)
  await until(() => outside.keysOf('bob').length > 0 || undefined)
  await handle.send({ type: 'REPORT' })
  await assert.rejects(handle.output())
  outside.repair()
  partners = ['bob', 'ann']
  await runtime.crash()
  assert.match((await retryAll(runtime, payout)).reason!, /where its history has another call or input/)
  await assert.rejects(handle.reset({ toSeq: 2, reason: 'a test', rerun: true }), /another input/)
})

test('an event that was published after a timer is not published again', async t => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { emitted: {} as { type: 'DUE' } },
    *run({ emit, sleep }) {
      yield* sleep('1h')
      emit({ type: 'DUE' })
      throw new Error('a bug')
    },
  })
  const runtime = runtimeFor(t, [order])
  await runtime.actor(order, 'o').start()
  await runtime.advance('1h')
  assert.match((await retryAll(runtime, order)).reason!, /would publish 'DUE' of entry 2 a second time/)
})

test('what corrected code does in place of its throw is done, also beside a child that the throw has stopped', async t => {
  const outside = new Outside()
  let isWrong = true
  const packing = defineWorkflow({
    type: 'packing',
    actors: { act: outside.activity() },
    *run({ act }) {
      yield* act('pack')
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { emitted: {} as { type: 'PAID' } },
    actors: { act: outside.activity(), packing },
    *run({ act, all, emit, packing }) {
      function* pay() {
        yield* act('charge')
        if (isWrong) throw new Error('a bug')
        emit({ type: 'PAID' })
        yield* act('mail')
      }
      yield* all([packing(), pay()])
    },
  })
  const runtime = runtimeFor(t, [order], CHANGED)
  const handle = runtime.actor(order, 'o')
  outside.silent.add('pack')
  await handle.start(undefined, { until: 'done' })
  outside.repair()
  isWrong = false
  await runtime.crash()
  assert.equal((await retryAll(runtime, order)).applied, 1)
  await handle.output()
  const { events } = await getJson(runtime, '/actors/order/o/published')
  assert.deepEqual(outside.done, ['charge', 'mail', 'pack'])
  assert.deepEqual(
    events.map(({ event }: { event: unknown }) => event),
    [{ type: 'PAID' }],
  )
})

test('events for the items of an each that succeeded are not published again', async t => {
  const outside = new Outside()
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    types: { emitted: {} as { type: 'PAID' } },
    actors: { payAll: each(outside.activity()) },
    *run({ payAll, emit }) {
      for (const item of yield* payAll(['ann', 'bob'])) {
        if (item.status === 'rejected') throw item.reason
        emit({ type: 'PAID' })
      }
    },
  })
  const runtime = runtimeFor(t, [payout])
  outside.down.add('bob')
  await runtime.actor(payout, 'may').start(undefined, { until: 'done' })
  outside.repair()
  assert.match((await retryAll(runtime, payout)).reason!, /would publish 'PAID'/)
})

for (const cleanUp of ['sleep', 'unlock'] as const)
  test(`an actor is left if a finally block followed the throw, and corrected code publishes there: ${cleanUp}`, async t => {
    const outside = new Outside()
    let isWrong = true
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      types: { emitted: {} as { type: 'PAID' } },
      actors: { act: outside.activity() },
      *run({ act, emit, sleep }) {
        try {
          yield* act('charge')
          if (isWrong) throw new Error('a bug')
          emit({ type: 'PAID' })
        } finally {
          yield* cleanUp === 'sleep' ? sleep('1s') : act('unlock')
        }
      },
    })
    const runtime = runtimeFor(t, [order], CHANGED)
    const handle = runtime.actor(order, 'o')
    await handle.start(undefined, { until: cleanUp === 'sleep' ? 'sleep' : 'done' })
    await runtime.advance('1s')
    isWrong = false
    await runtime.crash()
    assert.match(
      (await retryAll(runtime, order)).reason!,
      /may now send or publish something else in entry 2/,
    )
  })

for (const isCorrected of [true, false])
  test(`after a throw that followed a timer, ${isCorrected ? 'corrected code goes on at once' : 'a time-out begins again'}`, async t => {
    const outside = new Outside()
    let throws = true
    const plan = defineWorkflow({
      type: 'plan',
      version: '1',
      types: { events: {} as { type: 'QUIT' } },
      actors: { act: outside.activity() },
      *run({ act, race, receive, sleep }) {
        const { first } = yield* race({ due: sleep('30d'), quit: receive('QUIT') })
        if (first === 'quit') return first
        if (throws) throw new Error('too late')
        return yield* act('bill')
      },
    })
    const runtime = runtimeFor(t, [plan], { isCodeChanged: isCorrected })
    const handle = runtime.actor(plan, 'p')
    await handle.start()
    await runtime.advance('30d')
    await handle.send({ type: 'QUIT' })
    throws = !isCorrected
    await runtime.crash()
    assert.equal((await retryAll(runtime, plan)).applied, 1)
    assert.equal(await handle.output(), isCorrected ? 'did bill' : 'quit')
  })

for (const changedInput of [undefined, 'warn'] as const)
  test(`the failed call may have a corrected input, but not that of another call (changedInput: ${changedInput})`, async t => {
    const outside = new Outside()
    let payees = ['ann', 'bbo']
    const payout = defineWorkflow({
      type: 'payout',
      version: '1',
      changedInput,
      actors: { pay: outside.activity() },
      *run({ pay }) {
        for (const payee of payees) yield* pay(payee)
      },
    })
    const runtime = runtimeFor(t, [payout], CHANGED)
    const handle = runtime.actor(payout, 'may')
    outside.down.add('bbo')
    await handle.start(undefined, { until: 'done' })
    payees = ['bob', 'ann']
    await runtime.crash()
    await assert.rejects(handle.retry(), /another (call or )?input/)
    payees = ['ann', 'bob']
    await runtime.crash()
    assert.equal(await handle.retry(), 1)
    await handle.output()
    assert.deepEqual(outside.done, ['ann', 'bob'])
    assert.notDeepEqual(outside.keysOf('bob'), outside.keysOf('bbo'))
  })

for (const [name, statuses, harmless, isCorrectable] of [
  ['has had no answer', [429, 503], false, false],
  ['has had no answer to an earlier attempt', [503, 429], false, false],
  ['has had an answer to each attempt', [429, 429], false, true],
  ['is harmless', [503, 503], true, true],
] as const)
  test(`a failed call that ${name} may ${isCorrectable ? '' : 'not '}have a corrected input`, async t => {
    let payee = 'bbo'
    const pay = activity(
      async ({ input, attempt }) => {
        if (input === 'bbo') throw Object.assign(new Error('failed'), { status: statuses[attempt - 1] })
      },
      { retry: { attempts: 2 }, harmless },
    )
    const payout = defineWorkflow({
      type: 'payout',
      version: '1',
      actors: { pay },
      *run({ pay }) {
        yield* pay(payee)
      },
    })
    const runtime = runtimeFor(t, [payout], CHANGED)
    const handle = runtime.actor(payout, 'may')
    await handle.start(undefined)
    await runtime.advance('1m')
    payee = 'bob'
    await runtime.crash()
    if (isCorrectable) assert.equal(await handle.retry(), 1)
    else await assert.rejects(handle.retry(), /another (call or )?input/)
  })

test('a call that is put before the failed call gets its own key, and the failed call keeps its key', async t => {
  const outside = new Outside()
  let payees = ['bob']
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { pay: outside.activity() },
    *run({ pay }) {
      for (const payee of payees) yield* pay(payee)
    },
  })
  const runtime = runtimeFor(t, [payout], CHANGED)
  const handle = runtime.actor(payout, 'may')
  outside.down.add('bob')
  await handle.start(undefined, { until: 'done' })
  outside.repair()
  payees = ['ann', 'bob']
  await runtime.crash()
  await handle.retry()
  await handle.output()
  assert.deepEqual(outside.done, ['ann', 'bob'])
  assert.equal(new Set(outside.keysOf('bob')).size, 1)
  assert.equal(new Set([...outside.keysOf('ann'), ...outside.keysOf('bob')]).size, 2)
})

test('a call whose old input an earlier retry has stored is left, and a reset corrects it', async t => {
  const outside = new Outside()
  let payee = 'bbo'
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { pay: outside.activity() },
    *run({ pay }) {
      return yield* pay(payee)
    },
  })
  const runtime = runtimeFor(t, [payout], CHANGED)
  const handle = runtime.actor(payout, 'may')
  outside.down.add('bbo')
  await handle.start(undefined, { until: 'done' })
  await handle.retry()
  await assert.rejects(handle.output())
  payee = 'bob'
  await runtime.crash()
  await assert.rejects(handle.retry(), /does not replay the steps that are stored/)
  await handle.reset({ toSeq: 1, rerun: true, reason: 'a typo' })
  assert.equal(await handle.output(), 'did bob')
})

test('the history says that a reset was a retry, also if a batch has made it', async t => {
  const outside = new Outside()
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { pay: outside.activity() },
    *run({ pay }) {
      yield* pay('bob')
    },
  })
  const runtime = runtimeFor(t, [payout])
  outside.down.add('bob')
  await runtime.actor(payout, 'may').start(undefined, { until: 'done' })
  outside.repair()
  await retryAll(runtime, payout)
  const entries = await runtime.engine.api.history({ address: 'payout/may' })
  const reset = entries.map(({ command }) => Object(command).order).find(order => order?.type === 'reset')
  assert.match(reset.reason, /^retried by .*retry-\d+/)
})
