import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type AnyEventObject, setup } from 'xstate'
import type { AuditView } from '#actors/contract/audit.ts'
import { DROPPED } from '#actors/model/debt.ts'
import {
  activity,
  type Debt,
  defineMachine,
  defineWorkflow,
  each,
  NonRetryableError,
  saga,
  sends,
  sleep,
  starts,
  step,
  undo,
} from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { callsInDoubt } from '#test/support/calls-in-doubt.ts'
import { inShort, keptLines, refusedRefund, requestsTo } from '#test/support/debtors.ts'

const retry = { pauseAfterMs: '1h' } as const
const gatewayTimeout = (): never => {
  throw new Error('504')
}

type Plan = 'paused' | 'shielded' | 'free' | 'failed' | 'failed saga' | 'race' | 'overall'

const payout = defineWorkflow({
  type: 'payout',
  version: '1',
  types: { events: {} as AnyEventObject },
  reopen: 'failed',
  *run({ receive, shield, race }, plan: Plan) {
    const transfer = () => step('transfer', gatewayTimeout, { retry })
    if (plan === 'free') yield* receive('END')
    if (plan === 'shielded') yield* shield(transfer())
    if (plan === 'failed') yield* refusedRefund()
    if (plan === 'race') return void (yield* race({ paid: transfer(), late: sleep('3h') }))
    if (plan === 'overall') yield* step('transfer', gatewayTimeout, { retry, overallMs: '3h' })
    if (plan === 'failed saga')
      try {
        yield* saga(refusedRefund)
      } catch {
        yield* receive('END')
      }
    yield* undo(() => step('put back', () => {}))
    yield* transfer()
  },
})

const payroll = defineWorkflow({
  type: 'payroll',
  version: '1',
  reopen: 'ended',
  actors: { payout },
  *run({ payout, all }, plans: Plan[]) {
    yield* all(plans.map(plan => payout(plan)))
  },
})

async function start(t: TestContext, options: Partial<Parameters<typeof createTestRuntime>[0]> = {}) {
  const logger = keptLines()
  const runtime = await createTestRuntime({ actors: [payout, payroll], logger, ...options })
  t.after(() => runtime.stop())
  const request = requestsTo(runtime)
  return {
    runtime,
    logger,
    debts: async (address: string) =>
      inShort((await request<{ debts: Debt[] }>(`actors/${address}/debts`)).debts),
    audit: async () =>
      (await request<{ records: AuditView[] }>('audit')).records.map(
        ({ operation, detail }) => `${operation}: ${detail}`,
      ),
    async payoutOf(plan: Plan, key = 'p') {
      await runtime.actor(payout, key).start(plan)
      await runtime.advance('2h')
      return runtime.actor(payout, key)
    },
    async payrollOf(plans: Plan[], key = 'p') {
      await runtime.actor(payroll, key).start(plans)
      await runtime.advance('2h')
      return runtime.actor(payroll, key)
    },
  }
}

test('an operation that drops nothing says nothing', async t => {
  const { payoutOf, logger, debts } = await start(t)
  assert.ok(!('dropped' in (await (await payoutOf('free', 'a')).terminate('r'))))
  assert.deepEqual(await (await payoutOf('free', 'b')).erase(), { existed: true })
  assert.ok(!('dropped' in (await (await payoutOf('shielded')).cancel('r'))))
  assert.deepEqual(await debts('payout/p'), ['call transfer'])
  assert.deepEqual(logger.matching(DROPPED), [])
})

test('a paused call is named without a key that none of its attempts has read', async t => {
  const { payoutOf } = await start(t)
  const { dropped } = await (await payoutOf('paused')).terminate('r')
  assert.deepEqual(dropped?.at(-1), { actor: 'payout/p', kind: 'call', call: 'transfer' })
})

test('the debts of children are named as far as their stop drops them', async t => {
  const { payrollOf, debts, logger } = await start(t)
  const plans: Plan[] = ['free', 'shielded', 'paused']
  const all = ['call transfer', 'undo 1', 'call transfer']
  const canceled = await payrollOf(plans)
  const terminated = await payrollOf(plans, 'p-2')
  assert.deepEqual(await debts('payroll/p'), all)
  const { dropped = [] } = await canceled.cancel('r')
  assert.deepEqual(inShort(dropped), ['call transfer'])
  assert.match(dropped[0]!.actor, /^payroll\/p\/payout.*3$/)
  assert.deepEqual(inShort((await terminated.terminate('r')).dropped), all)

  const erased = await payrollOf(plans, 'ann')
  logger.lines.length = 0
  assert.deepEqual(inShort((await erased.erase()).dropped), all)
  assert.doesNotMatch(logger.lines.join(), /ann|transfer/)
})

test('a suspended run counts its compensations, and a quarantined one runs no code for that', async t => {
  const { runtime, payoutOf } = await start(t, { actors: [payout, buggy] })
  const suspended = runtime.actor(buggy, 'b')
  await suspended.start()
  for (const type of ['GO', 'CREDIT']) await suspended.send({ type })
  assert.deepEqual(inShort((await suspended.terminate('r')).dropped), ['undo 1', 'event CREDIT 1 may return'])
  const quarantined = await payoutOf('paused')
  const letters = []
  for await (const { error } of runtime.deadLetters.list()) letters.push(/'(\w+)'$/.exec(error.message)?.[1])
  assert.deepEqual(letters.sort(), ['CREDIT', 'GO'])
  await quarantined.quarantine('r')
  assert.deepEqual(inShort((await quarantined.terminate('r')).dropped), ['undo', 'call transfer'])
})

const buggy = defineWorkflow({
  type: 'buggy',
  version: '1',
  types: { events: {} as AnyEventObject },
  *run({ receive }) {
    yield* undo(() => step('refund', () => {}))
    yield* receive('GO')
    throw new TypeError('a bug')
  },
})

test('a reset drops the events that came after its entry, also delayed ones', async t => {
  const actor = await (await start(t)).payoutOf('free')
  await actor.send({ type: 'CREDIT', cents: 1 })
  await actor.send({ type: 'CREDIT', cents: 1 })
  await actor.send({ type: 'REMIND' }, { delayMs: '1d' })
  assert.deepEqual(inShort((await actor.reset({ toSeq: 2, reason: 'r' })).dropped), [
    'event CREDIT 1',
    'event REMIND 1',
  ])
})

for (const hasFailed of [false, true])
  test(`the credits for a ${hasFailed ? 'failed' : 'busy'} ledger are debts, in its mailbox and in its queue`, async t => {
    const ledger = defineWorkflow({
      type: 'ledger',
      version: '1',
      types: { events: {} as AnyEventObject },
      create: () => undefined,
      *run() {
        yield* sleep('1h')
        throw new NonRetryableError('closed')
      },
    })
    const payer = defineWorkflow({
      type: 'payer',
      version: '1',
      actors: { credit: sends(ledger) },
      *run({ credit }) {
        yield* credit({ key: 'l', event: { type: 'CREDIT', memo: 'x'.repeat(4_000) } })
      },
    })
    const limits = { stateBytesMax: 16_000 }
    const { runtime, debts } = await start(t, { actors: [ledger, payer], limits })
    for (const key of 'abcde') await runtime.actor(payer, key).start()
    await runtime.advance(hasFailed ? '2h' : '1m')
    assert.deepEqual(await debts('ledger/l'), ['event CREDIT 5'])
    assert.deepEqual(inShort((await runtime.actor(ledger, 'l').terminate('r')).dropped), [
      'event CREDIT 3',
      'event CREDIT 2 may return',
    ])
    await runtime.advance('1m')
    const letters = []
    for await (const { address } of runtime.deadLetters.list()) letters.push(address)
    assert.deepEqual(letters, ['ledger/l', 'ledger/l'])
  })

test('an event that a cancellation turns into a dead letter may return, and a delayed one is gone', async t => {
  const wallet = defineWorkflow({
    type: 'wallet',
    version: '1',
    types: { events: {} as { type: 'CREDIT' | 'REMIND' } },
    *run() {
      yield* sleep('1d')
    },
  })
  const { runtime } = await start(t, { actors: [wallet] })
  const actor = runtime.actor(wallet, 'w')
  await actor.start()
  await actor.send({ type: 'CREDIT' })
  await actor.send({ type: 'REMIND' }, { delayMs: '1h' })
  assert.deepEqual(inShort((await actor.cancel('r')).dropped), [
    'event REMIND 1',
    'event CREDIT 1 may return',
  ])
  assert.equal((await Array.fromAsync(runtime.deadLetters.list())).length, 1)
})

test('a failed compensation is named once, by whatever dismisses it', async t => {
  const { runtime, payoutOf, payrollOf, audit, debts } = await start(t)
  const failed = await payoutOf('failed')
  await failed.send({ type: 'CREDIT' })
  assert.deepEqual(await debts('payout/p'), ['failedUndo', 'event CREDIT 1'])
  assert.deepEqual(inShort((await failed.terminate('written off')).dropped), [
    'failedUndo',
    'event CREDIT 1 may return',
  ])
  assert.deepEqual(await debts('payout/p'), [])
  assert.equal((await failed.start('free')).dropped, undefined)

  const held = await payoutOf('failed', 'a')
  await held.send({ type: 'CREDIT' })
  const running = await payoutOf('failed saga', 'b')
  assert.equal((await running.cancel('r')).dropped, undefined)
  const replies = [
    await held.start('free'),
    await (await payoutOf('failed', 'c')).ask({ type: 'CREDIT' }, { start: 'free' }),
    await (await payoutOf('failed saga', 'd')).terminate('r'),
    await running.erase(),
  ]
  for (const { dropped } of replies) assert.deepEqual(inShort(dropped), ['failedUndo'])
  assert.deepEqual(
    (await audit()).slice(0, 4),
    ['erase', 'terminate', 'start', 'start'].map(
      operation => `${operation}: dropped a compensation that has failed`,
    ),
  )

  // The new run's child takes the address of the failed one.
  const parent = await payrollOf(['failed'])
  await parent.terminate('r')
  assert.deepEqual(await debts('payroll/p'), ['failedUndo'])
  await parent.start(['free'])
  await runtime.advance('1m')
  assert.equal((await audit())[0], 'start: dropped a compensation that has failed')
})

const starter = defineWorkflow({
  type: 'starter',
  version: '1',
  actors: { pay: starts(payout) },
  *run({ pay, race }, plan: Plan) {
    yield* race({ paid: pay({ key: 'p', input: plan }), late: sleep('3h') })
  },
})

for (const verb of ['cancel', 'terminate', 'erase'] as const)
  test(`${verb} names a started actor, which names its own debts`, async t => {
    const { runtime, debts, audit, logger } = await start(t, { actors: [starter, payout] })
    const actor = runtime.actor(starter, 'ann')
    await actor.start('paused')
    await runtime.advance('2h')
    assert.deepEqual(await debts('starter/ann'), ['call pay'])
    const { dropped } = verb === 'erase' ? await actor.erase() : await actor[verb]('r')
    assert.deepEqual(dropped, [{ actor: 'starter/ann', kind: 'call', call: 'pay', started: 'payout/p' }])
    await runtime.advance('1m')
    assert.match((await audit()).join(), /cancel: by its starter; dropped a call of 'transfer'/)
    assert.match(logger.matching(DROPPED).join(), /"call":"transfer"/)
    if (verb === 'erase') assert.doesNotMatch([...logger.lines, ...(await audit())].join(), /\bann\b/)
  })

for (const isRace of [true, false])
  test(`a started actor without a paused call ${isRace ? 'loses a race silently' : 'names what a termination drops'}`, async t => {
    const { runtime, audit, logger } = await start(t, { actors: [starter, payout] })
    await runtime.actor(starter, 's').start('free')
    await runtime.advance('1m')
    await runtime.actor(payout, 'p').send({ type: 'CREDIT' })
    if (!isRace) await runtime.actor(starter, 's').terminate('r')
    await runtime.advance('4h')
    assert.deepEqual([(await audit()).length, logger.matching(DROPPED).length], isRace ? [0, 0] : [2, 2])
  })

test('the delayed events of a failed workflow are debts', async t => {
  const failing = defineWorkflow({
    type: 'failing',
    version: '1',
    types: { events: {} as AnyEventObject },
    *run() {
      yield* sleep('1h')
      throw new NonRetryableError('closed')
    },
  })
  const { runtime, debts } = await start(t, { actors: [failing] })
  const actor = runtime.actor(failing, 'f')
  await actor.start()
  await actor.send({ type: 'EARLY' })
  await actor.send({ type: 'DELAYED' }, { delayMs: '1d' })
  await runtime.advance('2h')
  await actor.send({ type: 'HELD' })
  const all = ['event EARLY 1', 'event HELD 1', 'event DELAYED 1']
  assert.deepEqual(await debts('failing/f'), all)
  assert.deepEqual(inShort((await actor.terminate('r')).dropped), all)
  assert.equal((await actor.terminate('again')).dropped, undefined)
})

test('a list that is cut off says so', async t => {
  const wide = defineWorkflow({
    type: 'wide',
    version: '1',
    actors: {
      pay: each(activity(gatewayTimeout, { retry: { initialMs: '1d', maxMs: '1d' } }), { concurrency: 150 }),
    },
    *run({ pay }) {
      yield* pay(Array.from({ length: 300 }))
    },
  })
  const { runtime, payrollOf, debts, audit } = await start(t, { actors: [wide, payroll] })
  await runtime.actor(wide, 'w').start()
  const parent = await payrollOf(Array(250).fill('free'))
  assert.deepEqual(await debts('payroll/p'), ['more'])
  assert.deepEqual(inShort((await parent.terminate('r')).dropped), ['more'])
  const { dropped = [] } = await runtime.actor(wide, 'w').terminate('r')
  assert.deepEqual([dropped.length, dropped[99]?.item, dropped[100]?.kind], [101, 99, 'more'])
  assert.match((await audit())[0]!, /^terminate: dropped a call of 'pay\[0]'.{1900,2000}…$/)
})

test('a paused call that its own actor stops is listed as in doubt', async t => {
  const machine = setup({ actors: { transfer: activity(gatewayTimeout, { retry }) } }).createMachine({
    initial: 'paying',
    states: { paying: { invoke: { id: 'transfer', src: 'transfer' }, on: { LEAVE: 'left' } }, left: {} },
  })
  const order = defineMachine({ machine, type: 'order', version: '1' })
  const { runtime, payoutOf } = await start(t, { actors: [payout, order] })
  await runtime.actor(order, 'o').start()
  for (const plan of ['race', 'overall'] as const) await payoutOf(plan, plan)
  await (await payoutOf('paused')).settle('transfer', { as: 'failed', reason: 'r' })
  await runtime.actor(order, 'o').ask({ type: 'LEAVE' })
  await runtime.advance('1m')
  const listed = (await callsInDoubt(runtime)).map(({ address }) => address)
  assert.deepEqual(listed.sort(), ['order/o', 'payout/overall', 'payout/race'])
})

test('`done` warns only without a result', async t => {
  const { payoutOf, logger } = await start(t)
  const actor = await payoutOf('paused')
  await actor.settle('transfer', { as: 'done', result: false, reason: 'r' })
  assert.deepEqual(logger.matching('without a result'), [])
  await (await payoutOf('paused', 'q')).settle('transfer', { as: 'done', reason: 'r' })
  assert.match(logger.matching('without a result').join(), /^warn.*payout\/q.*transfer/)
})

for (const name of ['charge', 'refund'])
  test(`limits.pauseAfterMs covers the Retry of a ${name} that had \`attempts\``, async t => {
    let isDown = true
    const repeated: string[] = []
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      *run({ key }) {
        const call = () =>
          step(name, () => (isDown ? gatewayTimeout() : repeated.push(key)), { retry: { attempts: 3 } })
        if (name === 'charge') return yield* call()
        yield* undo(call)
        throw new NonRetryableError('sold out')
      },
    })
    const { runtime } = await start(t, { actors: [order], limits: { pauseAfterMs: '23h' } })
    for (const key of ['soon', 'late']) await runtime.actor(order, key).start()
    await runtime.advance('1h')
    isDown = false
    for (const key of ['soon', 'late']) {
      await runtime.actor(order, key).retry()
      await runtime.advance('2d')
    }
    assert.deepEqual(repeated, ['soon'])
    await runtime.actor(order, 'late').settle(name, { as: 'newKey', reason: 'the gateway has none' })
    await runtime.advance('1m')
    assert.deepEqual(repeated, ['soon', 'late'])
  })

test('a cancellation is not tried beforehand on a child that only waits', async t => {
  const cleanups = { waits: 0, owes: 0 }
  const child = defineWorkflow({
    type: 'child',
    *run(_, plan: keyof typeof cleanups) {
      try {
        yield* plan === 'waits' ? sleep('1d') : step('transfer', gatewayTimeout, { retry })
      } finally {
        cleanups[plan]++
      }
    },
  })
  const parent = defineWorkflow({
    type: 'parent',
    actors: { child },
    *run({ child, all }) {
      yield* all([child('waits'), child('owes')])
    },
  })
  const { runtime } = await start(t, { actors: [parent] })
  await runtime.actor(parent, 'p').start()
  await runtime.advance('2h')
  await runtime.actor(parent, 'p').cancel('r')
  await runtime.advance(1)
  // A replay runs the `finally` of both children, but a trial runs only that of the child with a call in doubt.
  assert.ok(cleanups.waits > 0 && cleanups.waits < cleanups.owes, JSON.stringify(cleanups))
})
