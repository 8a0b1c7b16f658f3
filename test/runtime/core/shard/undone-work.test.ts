/** A reset, a fork or a migration that would pay twice, or drop a refund, needs `rerun`. */
import assert from 'node:assert/strict'
import { suite, type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import {
  type AnyDefinition,
  activity,
  defineMachine,
  defineWorkflow,
  NonRetryableError,
  sleep,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'

interface Order {
  readonly isPaid?: boolean
  readonly refunds?: boolean
}

function* run(_: unknown, { isPaid, refunds }: Order) {
  yield* sleep('1m')
  if (!isPaid) {
    if (refunds) yield* undo(() => step('refund', () => {}))
    yield* step('charge', () => {})
  }
  yield* sleep('14d')
}
const v1 = defineWorkflow({ type: 'order', version: '1', run })

function* afterDay() {
  yield* sleep('1m')
  yield* sleep('1d')
  yield* step('charge', () => {})
  yield* sleep('14d')
}

function migrating(migrate: (input: Order) => Order) {
  return defineWorkflow({
    type: 'order',
    version: '2',
    run,
    previous: [v1],
    migrate: old => migrate(old.input as Order),
  })
}

async function after1h(t: TestContext, definition: AnyDefinition = v1, input: unknown = {}) {
  const rt = new VirtualTimeRuntime({ actors: [definition], logger: listeningLogger() })
  t.after(() => rt.stop())
  const actor = rt.actor(definition, 'o')
  await actor.start(input)
  await rt.advance('1h')
  const charges = async () => {
    await rt.advance('1h')
    return rt.calls('charge').length
  }
  return { rt, actor, charges }
}

test('a reset to before a charge is refused, names it, and is allowed by rerun', async t => {
  const { actor, charges } = await after1h(t)
  await assert.rejects(actor.reset({ toSeq: 1, reason: 'why not' }), /'charge'.*rerun/)
  await actor.reset({ toSeq: 3, reason: 'after the charge' })
  assert.equal(await charges(), 1)
  await actor.reset({ toSeq: 1, reason: 'refunded by hand', rerun: true })
  assert.equal(await charges(), 2)
})

test('a repeat of a reset under its id is a duplicate, although the order has charged since', async t => {
  const { actor, rt } = await after1h(t, defineWorkflow({ type: 'order', version: '1', run: afterDay }))
  const reset = () => actor.reset({ toSeq: 1, reason: 'start over', id: 'ticket-1' })
  await reset()
  await rt.advance('2d')
  assert.equal((await reset()).duplicate, true)
})

test('a fork from before a charge needs rerun too', async t => {
  const { actor, charges } = await after1h(t)
  await assert.rejects(actor.fork('copy', { atSeq: 1 }), /'charge'.*rerun/)
  await actor.fork('paid copy')
  assert.equal(await charges(), 1)
  await actor.fork('copy', { atSeq: 1, rerun: true })
  assert.equal(await charges(), 2)
})

const neverPaused = { retry: { pauseAfterMs: Infinity } }
const declined = () => Promise.reject(new NonRetryableError('declined'))
for (const [name, charge, isRefused] of [
  ['is harmless', activity(async () => {}, { ...neverPaused, inDoubt: 'ignore' }), false],
  ['was declined', activity(declined), false],
  ['is only never paused', activity(async () => {}, neverPaused), true],
  ['is only never listed', activity(async () => {}, { inDoubt: 'ignore' }), true],
] as const)
  test(`a reset to before a call that ${name} needs ${isRefused ? '' : 'no '}rerun`, async t => {
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { charge },
      *run({ charge }) {
        yield* sleep('1m')
        yield* charge(undefined)
        yield* sleep('14d')
      },
    })
    const { actor, charges } = await after1h(t, order)
    const reset = actor.reset({ toSeq: 1, reason: 'once more' })
    await (isRefused ? assert.rejects(reset, /'charge'.*rerun/) : reset)
    assert.equal(await charges(), isRefused ? 1 : 2)
  })

test('a reset to before a call that has timed out needs rerun, since it may have charged', async t => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { charge: activity(() => new Promise<void>(() => {}), { attemptMs: '1m', once: true }) },
    *run({ charge }) {
      yield* sleep('1m')
      yield* charge(undefined)
    },
  })
  const { actor, charges } = await after1h(t, order)
  assert.equal(Object(await actor.getSnapshot()).error.code, 'Timeout')
  await assert.rejects(actor.reset({ toSeq: 1, reason: 'once more' }), /'charge'.*rerun/)
  assert.equal(await charges(), 1)
})

test('a reset that would only drop a compensation is refused, and a fork is not', async t => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run() {
      yield* sleep('1m')
      yield* undo(() => step('refund', () => {}))
      yield* sleep('14d')
    },
  })
  const { actor } = await after1h(t, order)
  await assert.rejects(actor.reset({ toSeq: 1, reason: 'why not' }), /drop 1 compensation.*rerun/)
  await actor.fork('copy', { atSeq: 1 })
})

suite('a migrate that takes a paid machine', () => {
  const [charge, mail] = [activity(async () => {}), activity(async () => {})]
  const childOf = (src: 'charge' | 'mail') =>
    setup({ actors: { charge, mail } }).createMachine({
      initial: 'calling',
      states: { calling: { invoke: { src, onDone: 'done' } }, done: { type: 'final' } },
    })
  const actors = { charge, mail, payment: childOf('charge'), notice: childOf('mail') }
  type Name = keyof typeof actors

  async function upgrading(t: TestContext, first: Name, next: Name, own: object = {}, limits: object = {}) {
    const machine = setup({ actors }).createMachine({
      id: 'order',
      initial: 'first',
      states: {
        first: { invoke: { src: first, onDone: 'paid' } },
        next: { invoke: { src: next, onDone: 'paid' } },
        paid: { after: { 43200000: { target: 'paid', reenter: true } } },
      },
    })
    const v1 = defineMachine({ machine, version: '1', ...own })
    const migrate = () => ({ value: 'next' as const, context: {} })
    const v2 = defineMachine({ machine, version: '2', previous: [v1], migrate, ...own })
    const rt = new VirtualTimeRuntime({ actors: [v1], limits, logger: listeningLogger() })
    t.after(() => rt.stop())
    await rt.actor(v1, 'o').start()
    await rt.advance('4d')
    await rt.deploy({ actors: [v2] })
    return rt.actor(v2, 'o')
  }

  for (const [name, first, next, own, limits] of [
    ['to its charge', 'charge', 'charge'],
    ['to the child that has charged', 'payment', 'payment'],
    ['to the charge that its child has made', 'payment', 'charge'],
    ['to a charge that keep has deleted', 'charge', 'charge', { keep: { ms: '1d' } }],
    ['to a charge that no entry lists', 'charge', 'charge', {}, { keptInputBytesMax: 0 }],
  ] as const)
    test(`back ${name} is refused, and is allowed by rerun`, async t => {
      const actor = await upgrading(t, first, next, own, limits)
      await assert.rejects(actor.upgrade(), new RegExp(`'${next}'.*rerun`))
      await actor.upgrade({ rerun: true })
    })

  test('to a call or a child that it has never had needs no rerun', async t => {
    for (const next of ['mail', 'notice'] as const) await (await upgrading(t, 'payment', next)).upgrade()
  })
})

test('a migrate without the old code cannot count its compensations, unless the new run has some', async t => {
  for (const refunds of [false, true]) {
    const { rt } = await after1h(t, v1, { refunds: true })
    const v2 = defineWorkflow({
      type: 'order',
      version: '2',
      migrate: () => undefined,
      *run() {
        if (refunds) yield* undo(() => step('refund', () => {}))
        yield* sleep('14d')
      },
    })
    await rt.deploy({ actors: [v2], acceptBrokenRuns: true })
    const upgrade = rt.actor(v2, 'o').upgrade({ timeoutMs: 0 })
    await (refunds ? upgrade : assert.rejects(upgrade, /could drop compensations.*'previous'.*'rerun'/))
  }
})

for (const [name, input, migrate, named] of [
  ['charge again', {}, (input: Order) => input, /'charge'.*rerun/],
  ['drop a refund', { refunds: true }, () => ({ isPaid: true }), /compensation.*rerun/],
] as const)
  test(`a migrate that would ${name} is refused, also in a batch, and is allowed by rerun`, async t => {
    const { rt, charges } = await after1h(t, v1, input)
    const v2 = migrating(migrate)
    await rt.deploy({ actors: [v2] })
    await assert.rejects(rt.actor(v2, 'o').upgrade({ timeoutMs: 0 }), named)
    const versionAfter = async (id: string, upgrade: true | { rerun: true }) => {
      await rt.batch(id, v2, {}, { upgrade })
      await rt.advance('1h')
      return (await rt.engine.api.get({ address: 'order/o' }))?.version
    }
    assert.deepEqual([await versionAfter('careful', true), await charges()], ['1', 1])
    assert.equal(await versionAfter('confirmed', { rerun: true }), '2')
  })

test('a migrate of a loop needs no rerun for the call of its next round', async t => {
  function* renew() {
    for (;;) {
      yield* sleep('50m')
      yield* step('charge', () => {})
    }
  }
  const monthly = defineWorkflow({ type: 'order', version: '1', run: renew })
  const v2 = defineWorkflow({ type: 'order', version: '2', run: renew, previous: [monthly], migrate() {} })
  const { rt } = await after1h(t, monthly)
  await rt.deploy({ actors: [v2] })
  await rt.actor(v2, 'o').upgrade({ timeoutMs: 0 })
})

test('a migrate that skips what is done needs no rerun', async t => {
  const { rt, charges } = await after1h(t)
  const v2 = migrating(() => ({ isPaid: true }))
  await rt.deploy({ actors: [v2] })
  await rt.actor(v2, 'o').upgrade({ timeoutMs: 0 })
  assert.equal(await charges(), 1)
})

test('a retry whose failure has been pruned is refused', async t => {
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    keep: { ms: '1d' },
    *run() {
      try {
        yield* step('charge', () => assert.fail(new NonRetryableError('the bank is down')))
      } catch (error) {
        yield* sleep('1h')
        yield* sleep('3d')
        throw error
      }
    },
  })
  const { rt, actor } = await after1h(t, payout)
  await rt.advance('4d')
  await assert.rejects(actor.retry(), { code: 'NotHandled', message: /no longer kept/ })
})
