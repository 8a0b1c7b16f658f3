import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { assign, setup } from 'xstate'
import { z } from 'zod'
import type { Limits } from '#actors/limits/limits.ts'
import type { AnyDefinition } from '#machines/index.ts'
import { findingsOf } from '#runtime/api/verbs/system/findings.ts'
import {
  type ActorErrorReport,
  activity,
  asks,
  calls,
  createRuntime,
  defineMachine,
  defineWorkflow,
  ref,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import {
  assertReplays,
  deadLetters,
  gate,
  listeningLogger,
  sendUnawaited,
} from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const PAID = { type: 'PAID' } as const
const SUSPENDED = { code: 'Unavailable', message: /is suspended.*no zip/ }

/** Actors whose code has a bug until `fix` is called. */
function shop(t: TestContext, limits: Partial<Limits> = {}) {
  let isBroken = true
  const zip = () => {
    if (isBroken) throw new TypeError('no zip')
    return '1010'
  }
  const quote = activity(async () => 1)
  const machine = setup({ actors: { quote } }).createMachine({
    context: { zip: '', notes: 0 },
    initial: 'open',
    on: {
      NOTE: { actions: assign({ notes: ({ context }) => context.notes + 1 }) },
      MOVE: { actions: assign({ zip }) },
      CANCEL: '.canceled',
    },
    states: {
      canceled: { type: 'final' },
      open: {
        invoke: { src: 'quote', onDone: { actions: assign({ zip }) }, onError: 'unquoted' },
        after: { 3600000: 'late' },
        on: { PAID: 'paid' },
      },
      unquoted: { after: { 60000: { target: 'late', actions: assign({ zip }) } } },
      paid: {},
      late: {},
    },
  })
  const order = defineMachine({ type: 'order', version: '1', machine, cancelEvent: { type: 'CANCEL' } })
  const wallet = defineWorkflow({
    type: 'wallet',
    types: { events: PAID },
    version: '1',
    *run({ receive, reply }) {
      for (let paid = 1; ; paid++) reply(yield* receive('PAID'), `${zip()} ${paid}`)
    },
  })
  const label = defineWorkflow({
    type: 'label',
    version: '1',
    actors: { quote },
    *run({ quote }) {
      return `${zip()} ${yield* quote()}`
    },
  })
  const parcel = defineWorkflow({
    type: 'parcel',
    version: '1',
    actors: { label, pay: calls(wallet) },
    *run({ label, pay, key, all, sendTo }) {
      if (key === 'pays') return yield* pay({ key: 'w', event: PAID })
      if (key === 'sends') return sendTo(ref('order', 'o'), PAID)
      return yield* all([label(), label()])
    },
  })
  const reports: ActorErrorReport[] = []
  const onActorError = (report: ActorErrorReport) => reports.push(report)
  const actors = [order, wallet, label, parcel]
  const rt = new VirtualTimeRuntime({ actors, limits, logger: listeningLogger(), onActorError })
  t.after(() => rt.stop())
  const { api } = rt.engine.service
  return {
    ...{ rt, api, order, wallet, label, parcel, reports },
    view: async (address: string) => (await api.get({ address }))!,
    async suspendedOrder(key = 'o') {
      await rt.actor(order, key).start(undefined)
      await rt.advance(0)
      return rt.actor(order, key)
    },
    fix() {
      isBroken = false
    },
    async deployFix() {
      isBroken = false
      await rt.crash()
      await rt.advance(0)
    },
  }
}

test('after the fix, a payment that came in time beats its deadline, and a late one does not', async t => {
  const { rt, suspendedOrder, deployFix, view } = shop(t)
  const keys = Array.from({ length: 20 }, (_, index) => `o-${index}`)
  const [early, late, delayed] = await Promise.all(keys.map(suspendedOrder))
  await delayed!.send(PAID, { delayMs: '30m' })
  await rt.advance('59m')
  await early!.send(PAID)
  await early!.send({ type: 'NOTE' }, { id: 'n' })
  assert.equal((await early!.send({ type: 'NOTE' }, { id: 'n' })).duplicate, true)
  await rt.advance('2m')
  await late!.send(PAID)
  assert.equal((await view(late!.id)).value, 'open')
  await deployFix()
  const values = await Promise.all(keys.map(async key => (await view(`order/${key}`)).value))
  assert.deepEqual(values, ['paid', 'late', 'paid', ...Array(17).fill('late')])
  assert.deepEqual((await view(early!.id)).context, { zip: '1010', notes: 1 })
  assert.equal(rt.calls('quote').length, 20)
  assert.deepEqual(
    deadLetters(rt).map(({ command }) => command.target),
    [late!.id],
  )
  assertReplays(rt)
})

test('a try that fails writes nothing, and an overdue timer precedes an event that follows the release', async t => {
  const { rt, suspendedOrder, fix, view } = shop(t)
  const order = await suspendedOrder()
  await rt.advance('2h')
  const { position } = rt.engine.shard.journal
  await assert.rejects(order.release(), SUSPENDED)
  await rt.crash()
  await rt.advance(0)
  assert.equal(rt.engine.shard.journal.position, position)
  fix()
  await Promise.all([order.release(), order.send(PAID)])
  assert.equal((await view(order.id)).value, 'late')
})

test('a suspension shows in problems, lists, doctor, why and onActorError, until it ends', async t => {
  const { rt, api, wallet, suspendedOrder, deployFix, reports } = shop(t)
  const { id: address } = await suspendedOrder()
  rt.engine.shard.journal.materialize()
  const { problems } = await api.problems({})
  assert.deepEqual(
    problems.map(({ kind, activity, message, count }) => [kind, activity, message, count]),
    [['suspended', 'quote', 'no zip', 1]],
  )
  assert.equal((await api.list({ type: 'order' }))[0]?.suspended, true)
  assert.equal(
    (await findingsOf(api)).find(({ about }) => about === 'suspended actors')?.found,
    '1 (order/o)',
  )
  const quarantined = async () =>
    (await findingsOf(api)).find(({ about }) => about === 'quarantined actors')?.found
  assert.equal(await quarantined(), 'none')
  await rt.actor(wallet, 'w').start()
  await api.quarantine({ address: 'wallet/w', reason: 'a test' })
  assert.equal(await quarantined(), '1 (wallet/w)')
  assert.match(problems[0]!.example.error!.stack!, /suspension\.test/)
  assert.equal(
    (await api.why({ address }))?.sentence,
    'is suspended by a bug (TypeError) until its code is fixed',
  )
  await deployFix()
  assert.deepEqual(
    reports.map(({ kind, error }) => [kind, error.message]),
    [['suspended', 'no zip']],
  )
  assert.deepEqual((await api.problems({})).problems, [])
})

test('a held cancellation takes effect after the fix, and a termination at once', async t => {
  const { rt, suspendedOrder, deployFix, view } = shop(t)
  const [canceled, terminated] = [await suspendedOrder('c'), await suspendedOrder('t')]
  await canceled.cancel('no need')
  await terminated.terminate('no need')
  assert.deepEqual(
    [(await view(canceled.id)).status, (await view(terminated.id)).status],
    ['active', 'stopped'],
  )
  await deployFix()
  assert.equal((await view(canceled.id)).value, 'canceled')
  assertReplays(rt)
})

test('a reset ends the suspension, and a quarantine replaces it with its commands', async t => {
  const { rt, suspendedOrder, fix, deployFix, view } = shop(t)
  const [reset, quarantined] = [await suspendedOrder('r'), await suspendedOrder('q')]
  await Promise.all([reset.send(PAID), quarantined.send(PAID)])
  await rt.advance('2h')
  await quarantined.quarantine('wait')
  fix()
  await reset.reset({ toSeq: 1, reason: 'again' })
  assert.equal((await view(reset.id)).value, 'paid')
  await deployFix()
  assert.equal((await view(quarantined.id)).value, 'open')
  await quarantined.release()
  assert.equal((await view(quarantined.id)).value, 'paid')
  assertReplays(rt)
})

test('an actor that had no room for a command, even in its queue, waits for an operator', async t => {
  const { rt, parcel, suspendedOrder, deployFix, view } = shop(t, {
    heldCommandsMax: 1,
    deployCommandsMax: 2,
  })
  const order = await suspendedOrder()
  void sendUnawaited(rt.engine, order.id, { type: 'NOTE' })
  await rt.actor(parcel, 'sends').start()
  await deployFix()
  assert.equal((await view(order.id)).quarantine?.needsOperator, true)
  await order.release()
  await rt.advance(0)
  assert.deepEqual([(await view(order.id)).quarantine, deadLetters(rt).length], [undefined, 1])
})

test('a message for which a suspended actor has no room is queued, so the fix resumes it', async t => {
  const { rt, parcel, suspendedOrder, deployFix, view } = shop(t, { heldCommandsMax: 1 })
  const order = await suspendedOrder()
  await assert.rejects(order.send(PAID), SUSPENDED)
  assert.equal((await view(order.id)).quarantine?.needsOperator, undefined)
  await rt.actor(parcel, 'sends').start()
  await deployFix()
  assert.equal(deadLetters(rt).length, 0)
  assert.equal((await view(order.id)).quarantine, undefined)
  assertReplays(rt)
})

test('an activity that has ended its process ten times suspends its actor', async t => {
  let isFatal = true
  const render = activity(() => (isFatal ? new Promise<string>(() => {}) : Promise.resolve('done')))
  const report = defineWorkflow({
    type: 'report',
    version: '1',
    actors: { render },
    *run({ render }) {
      return yield* render()
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [report], activityWaitMs: 0, logger: listeningLogger() })
  t.after(() => rt.stop())
  const run = rt.actor(report, 'r')
  await run.start()
  for (let crashes = 0; crashes < 12; crashes++) {
    await rt.advance(0)
    await rt.crash()
  }
  assert.equal(rt.calls('render').length, 10)
  assert.match((await rt.engine.service.api.get({ address: run.id }))!.quarantine!.reason, /ended 10 times/)
  isFatal = false
  await run.release()
  await rt.advance('1m')
  assert.equal(await run.output(), 'done')
  assertReplays(rt)
})

test('a refused call is not kept, while sends and the calls of actors are', async t => {
  const { rt, api, wallet, parcel, deployFix } = shop(t)
  const account = rt.actor(wallet, 'w')
  await account.start()
  await assert.rejects(account.call(PAID, { id: 'click' }), SUSPENDED)
  await assert.rejects(account.ask(PAID), SUSPENDED)
  await api.send({ address: account.id, event: PAID })
  await rt.actor(parcel, 'pays').start()
  await assert.rejects(rt.actor(parcel, 'pays').output(), /wallet\/w is suspended.*no zip/)
  await deployFix()
  assert.equal(await rt.actor(parcel, 'pays').output(), '1010 2')
  assert.equal(await account.call(PAID, { id: 'click' }), '1010 3')
  assert.deepEqual(deadLetters(rt), [])
  assertReplays(rt)
})

test("a throw on a machine's event or in a root's start is only a refusal, and leaves the id free", async t => {
  const { rt, label, suspendedOrder, fix, view, reports } = shop(t)
  const order = await suspendedOrder()
  await order.release({ drop: true })
  await assert.rejects(order.send({ type: 'MOVE' }, { id: 'm' }), { code: 'StepFailed' })
  await assert.rejects(rt.actor(label, 'l').start(), { code: 'StepFailed' })
  assert.equal((await view(order.id)).quarantine, undefined)
  assert.deepEqual(
    reports.map(({ kind }) => kind),
    ['suspended', 'refusal', 'refusal'],
  )
  assert.deepEqual(deadLetters(rt), [])
  fix()
  assert.equal((await order.ask({ type: 'MOVE' }, { id: 'm' })).snapshot.context.zip, '1010')
  assertReplays(rt)
})

test('a dropped result becomes an error, and a dropped timer never fires', async t => {
  const { rt, suspendedOrder, view } = shop(t)
  const order = await suspendedOrder()
  await order.release({ drop: true })
  await rt.advance('2m')
  await order.send({ type: 'NOTE' })
  assert.equal((await view(order.id)).quarantine?.held, 1)
  await order.release({ drop: true })
  await rt.advance('1d')
  const { value, context, quarantine } = await view(order.id)
  assert.deepEqual([value, context, quarantine], ['unquoted', { zip: '', notes: 1 }, undefined])
  assertReplays(rt)
})

test('a bug in the first step of children suspends their parent, and they start after the fix', async t => {
  const { rt, api, parcel, deployFix } = shop(t)
  const [run, terminated] = [rt.actor(parcel, 'p'), rt.actor(parcel, 't')]
  await Promise.all([run.start(), terminated.start()])
  await assert.rejects(run.output(), /parcel\/p is suspended.*no zip/)
  await assert.rejects(run.release(), SUSPENDED)
  await terminated.terminate('no need')
  await deployFix()
  assert.deepEqual(await run.output(), ['1010 1', '1010 1'])
  assert.equal(rt.calls('quote').length, 2)
  assert.deepEqual((await api.problems({})).problems, [])
  assertReplays(rt)
})

test('a wait that skips time fails with the error of an activity that never succeeds', async t => {
  const charge = activity(() => Promise.reject(new Error('no gateway')))
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { charge },
    *run({ charge }) {
      yield* charge()
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [order], skipTime: true, logger: listeningLogger() })
  t.after(() => rt.stop())
  await rt.actor(order, 'o').start()
  await assert.rejects(rt.actor(order, 'o').output(), /'charge' has failed 200 times.*no gateway/)
})

test('an upgrade resumes a suspended run with the result that it holds', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const quote = activity(async () => 7)
  const define = (version: string, digits: number, previous: AnyDefinition[] = []) =>
    defineWorkflow({
      type: 'offer',
      version,
      previous,
      actors: { quote },
      *run({ quote }) {
        return (yield* quote()).toFixed(digits)
      },
    })
  const first = define('1', -1)
  const second = define('2', 2, [first])
  const suspended = gate<unknown>()
  const options = { path, logger: listeningLogger(), onActorError: suspended.open }
  {
    await using runtime = await createRuntime({ ...options, actors: [first] })
    await runtime.actor(first, 'o').start()
    await suspended.opened
  }
  await using runtime = await createRuntime({ ...options, actors: [second] })
  await runtime.actor(second, 'o').upgrade()
  assert.equal(await runtime.actor(second, 'o').output(), '7.00')
})

for (const way of ['deploy', 'retry', 'release', 'drop'] as const)
  test(`held events with an asynchronous schema arrive after a ${way}`, async t => {
    let digits = -1
    const till = defineWorkflow({
      type: 'till',
      version: '1',
      events: { PAID: z.object({ cents: z.number().transform(async cents => 2 * cents) }) },
      *run({ receive }) {
        const paid: string[] = []
        while (paid.at(-1) !== '6') paid.push((yield* receive('PAID')).cents.toFixed(digits))
        return paid
      },
    })
    const rt = new VirtualTimeRuntime({ actors: [till], logger: listeningLogger() })
    t.after(() => rt.stop())
    const run = rt.actor(till, 't')
    await run.start()
    for (const cents of [1, 1, 3]) await run.send({ type: 'PAID', cents })
    if (way === 'deploy') digits = 0
    await rt.crash()
    await rt.advance(0)
    digits = 0
    if (way === 'retry') await run.retry()
    else if (way !== 'deploy') await run.release({ drop: way === 'drop' })
    await rt.advance(0)
    assert.deepEqual(deadLetters(rt), [])
    assert.deepEqual(await run.output(), way === 'drop' ? ['2', '6'] : ['2', '2', '6'])
  })

test('a full mailbox refuses an event, and suspends nothing', async t => {
  const sleeper = defineWorkflow({
    type: 'sleeper',
    types: { events: PAID },
    version: '1',
    *run({ sleep, receive }) {
      yield* sleep('1h')
      for (let count = 0; count < 1_000; count++) yield* receive('PAID')
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [sleeper], logger: listeningLogger() })
  t.after(() => rt.stop())
  const run = rt.actor(sleeper, 's')
  await run.start()
  await Promise.all(Array.from({ length: 1_000 }, () => run.send(PAID)))
  await assert.rejects(run.send(PAID), { code: 'StepFailed', message: /mailbox is full/ })
  await rt.advance('1h')
  await run.output()
})

test('after a kill, no attempt begins before all released commands are stepped', async t => {
  let digits = -1
  const effects: Record<string, string[]> = { canceled: [], late: [], paid: [] }
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: PAID },
    *run({ key, race, sleep }) {
      const effect = (name: string) => step(name, () => effects[key]!.push(name))
      function* fulfill() {
        const cents = yield* effect('charge')
        cents.toFixed(digits)
        yield* effect('ship')
      }
      yield* undo(() => effect('refund'))
      yield* race({ shipped: fulfill(), late: sleep(key === 'late' ? '1h' : '1d') })
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [order], logger: listeningLogger() })
  t.after(() => rt.stop())
  for (const key of Object.keys(effects)) await rt.actor(order, key).start()
  await rt.advance('2h')
  await rt.actor(order, 'canceled').cancel('no need')
  await rt.actor(order, 'paid').send(PAID)
  digits = 0
  t.mock.getter(Object.getPrototypeOf(rt.engine.shard.journal), 'wasKilled', () => true)
  await rt.crash()
  await rt.advance(0)
  assert.deepEqual(effects, { canceled: ['charge', 'refund'], late: ['charge'], paid: ['charge', 'ship'] })
  assertReplays(rt)
})

test('if a bug has run a finally block, why, problems and the log say that the fix does not fit, and a patch resumes the run', async t => {
  let code: 'broken' | 'fixed' | 'patched' = 'broken'
  const effects: string[] = []
  const effect = (name: string) => step(name, () => effects.push(name))
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run({ patched }) {
      yield* effect('lock')
      try {
        if (code === 'broken') throw new TypeError('no zip')
        if (code === 'patched' && !patched('zip')) for (const name of ['unlock', 'lock']) yield* effect(name)
        yield* effect('ship')
      } finally {
        yield* effect('unlock')
      }
    },
  })
  const logger = listeningLogger()
  const rt = new VirtualTimeRuntime({ actors: [order], logger })
  t.after(() => rt.stop())
  async function deploy(next: typeof code): Promise<string> {
    code = next
    await rt.crash()
    await rt.advance(0)
    return (await rt.engine.service.api.why({ address: 'order/o' }))!.sentence
  }
  await rt.actor(order, 'o').start()
  await rt.advance(0)
  assert.match(await deploy('broken'), /by a bug \(TypeError\)/)
  assert.match(await deploy('fixed'), /reset.*history has 'unlock' next.*patched/)
  assert.equal(logger.logged.filter(line => line.includes('stays suspended')).length, 1)
  const listed = async () => (await rt.problems()).map(({ example }) => example.error?.message).join()
  assert.match(await listed(), /history has 'unlock' next/)
  const { position } = rt.engine.shard.journal
  assert.match(await deploy('fixed'), /reset.*history has 'unlock' next/)
  assert.equal(rt.engine.shard.journal.position, position)
  await deploy('broken')
  assert.equal(await listed(), 'TypeError: no zip')
  assert.equal(await deploy('patched'), 'has ended')
  assert.deepEqual(effects, ['lock', 'unlock', 'lock', 'ship', 'unlock'])
  assertReplays(rt)
})

test('an ask of a suspended actor still takes effect after its timeout, and has none by default', async t => {
  let isBroken = true
  const seat = defineWorkflow({
    type: 'seat',
    types: { events: {} as typeof PAID },
    context: { sales: 0 },
    selectors: { sales: ({ context }) => context.sales },
    *run({ receive, context }) {
      while (yield* receive('PAID')) {
        if (isBroken) throw new TypeError('a typo')
        context.sales++
      }
    },
  })
  const buyer = defineWorkflow({
    type: 'buyer',
    actors: { hasty: asks(seat, 'sales', { timeoutMs: '30s' }), patient: asks(seat, 'sales') },
    *run({ key, hasty, patient }) {
      return yield* (key === 'hasty' ? hasty : patient)({ key: 's', event: PAID })
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [seat, buyer], logger: listeningLogger() })
  t.after(() => rt.stop())
  await rt.actor(seat, 's').start()
  await rt.actor(seat, 's').send(PAID)
  for (const key of ['hasty', 'patient']) await rt.actor(buyer, key).start()
  await rt.advance('1d')
  await assert.rejects(rt.actor(buyer, 'hasty').output(), /no answer within 30000 ms/)
  isBroken = false
  await rt.actor(seat, 's').retry()
  assert.equal(await rt.actor(buyer, 'patient').output(), 3)
})
