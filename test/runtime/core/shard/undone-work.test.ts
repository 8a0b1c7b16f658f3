/** A reset, a fork or a migration that would pay twice, or drop a refund, needs `rerun`. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  type AnyDefinition,
  activity,
  defineWorkflow,
  NonRetryableError,
  sleep,
  step,
  undo,
} from '#runtime/index.js'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.js'
import { listeningLogger } from '#test/support/engine-fixture.js'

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

test('so is a fork', async t => {
  const { actor, charges } = await after1h(t)
  await assert.rejects(actor.fork('copy', { atSeq: 1 }), /'charge'.*rerun/)
  await actor.fork('paid copy')
  assert.equal(await charges(), 1)
  await actor.fork('copy', { atSeq: 1, rerun: true })
  assert.equal(await charges(), 2)
})

test('a call that is safe to repeat needs no rerun', async t => {
  const reader = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { charge: activity(async () => {}, { retry: { pauseAfterMs: Infinity } }) },
    *run({ charge }) {
      yield* sleep('1m')
      yield* charge(undefined)
      yield* sleep('14d')
    },
  })
  const { actor, charges } = await after1h(t, reader)
  await actor.reset({ toSeq: 1, reason: 'read it again' })
  assert.equal(await charges(), 2)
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
