import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, not, setup } from 'xstate'
import {
  type AnyDefinition,
  asks,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  ref,
} from '#runtime/index.ts'
import { assertReplays, crashFor } from '#test/support/engine-fixture.ts'
import { creditOf, wallet, withWallets } from '#test/support/wallets.ts'

const TAKE = { type: 'TAKE' }

/** Its input names the ask to make. It returns the answer, or the error's code with the time that it has waited. */
const booking = defineWorkflow({
  type: 'booking',
  actors: {
    patient: asks('stock', 'taken'),
    week: asks('stock', 'taken', { timeoutMs: '7d' }),
    hasty: asks('stock', 'taken', { timeoutMs: '5s' }),
  },
  *run(tools, name: 'patient' | 'week' | 'hasty' | 'sendTo') {
    const began = Date.now()
    if (name === 'sendTo') return tools.sendTo(ref('stock', 's'), TAKE)
    try {
      return yield* tools[name]({ key: 's', event: TAKE })
    } catch (error) {
      return `${Object(error).code} at ${Date.now() - began}`
    }
  },
})

const common = {
  type: 'stock',
  create: () => undefined,
  selectors: { taken: ({ context }: { context: { taken: number } }) => context.taken },
}

const guarded = (executor?: 'reference') => (isEmpty: () => boolean) =>
  defineMachine({
    ...common,
    executor,
    machine: setup({ types: { context: { taken: 0 } }, guards: { isEmpty } }).createMachine({
      context: { taken: 0 },
      on: { '*': { guard: not('isEmpty'), actions: assign({ taken: ({ context }) => context.taken + 1 }) } },
    }),
  })

const STOCKS: Record<string, (isEmpty: () => boolean) => AnyDefinition> = {
  'a store': isEmpty =>
    defineStore({
      ...common,
      store: {
        context: { taken: 0 },
        on: { TAKE: ({ taken }) => ({ taken: isEmpty() ? taken : taken + 1 }) },
      },
    }),
  'a selector': isEmpty =>
    defineStore({
      ...common,
      selectors: { taken: ({ context }) => (isEmpty() ? 0 : context.taken) },
      store: { context: { taken: 0 }, on: { TAKE: ({ taken }) => ({ taken: taken + 1 }) } },
    }),
  'a compiled guard': guarded(),
  'an interpreted guard': guarded('reference'),
}

for (const [name, stockOf] of Object.entries(STOCKS))
  for (const [what, Thrown, expected] of [
    ['is fixed', TypeError, { hasty: 'StepFailed at 0', patient: 1, 'hasty 2': 'Unavailable at 0', week: 2 }],
    ['meets a message first', ReferenceError, { sendTo: undefined, patient: 2 }],
    ['is terminated', TypeError, { week: 'NotHandled at 86400000' }],
    ['is no bug', Error, { patient: 'StepFailed at 0' }],
  ] as const)
    test(`asks of ${name}, whose ${Thrown.name} ${what}`, async t => {
      let isBroken = true
      const stock = stockOf(() => {
        if (isBroken) throw new Thrown('no shelf')
        return false
      })
      const { rt, outputOf } = withWallets(t, [stock, booking])
      for (const key of Object.keys(expected)) await rt.actor(booking, key).start(key.split(' ')[0] as 'week')
      await rt.advance('1d')
      if (what === 'is terminated') await rt.actor(stock, 's').terminate('given up')
      isBroken = false
      await rt.crash()
      await rt.advance('1m')
      for (const [key, output] of Object.entries(expected))
        assert.equal(await outputOf(booking, key), output, key)
      if (what === 'meets a message first') assertReplays(rt)
    })

test('an ask waits for an actor that a timer has suspended', async t => {
  let shelf: { isOpen: boolean } | undefined
  const stock = defineMachine({
    ...common,
    machine: setup({ types: { context: { taken: 0 } } }).createMachine({
      context: { taken: 0 },
      after: { 1: { guard: () => shelf!.isOpen } },
      on: { TAKE: {} },
    }),
  })
  const { rt, outputOf } = withWallets(t, [stock, booking])
  await rt.actor(stock, 's').start(undefined)
  for (const key of ['a', 'b']) {
    await rt.advance('1m')
    await rt.actor(booking, key).start('patient')
  }
  shelf = { isOpen: true }
  await crashFor(rt, 60_000)
  await rt.advance('1m')
  assert.deepEqual([await outputOf(booking, 'a'), await outputOf(booking, 'b')], [0, 0])
  assertReplays(rt)
})

test('asks that were under way at a crash get their answers after the downtime', async t => {
  const payroll = defineWorkflow({
    type: 'payroll',
    actors: { pay: each(asks(wallet, 'cents')) },
    *run({ pay }) {
      const results = yield* pay(Array.from({ length: 100 }, () => creditOf('ann', 1)))
      return results.filter(({ status }) => status === 'fulfilled').length
    },
  })
  const { rt, outputOf, centsOf } = withWallets(t, [payroll], { commitCommandsMax: 4 })
  await rt.actor(payroll, 'p').start()
  assert.ok(rt.engine.shard.journal.pending().length > 0)
  await crashFor(rt, 3_600_000)
  await rt.advance('1m')
  assert.deepEqual([await outputOf(payroll, 'p'), await centsOf('ann')], [100, 100])
  assertReplays(rt)
})
