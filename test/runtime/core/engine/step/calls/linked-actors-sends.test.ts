import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { dueRetries } from '#runtime/core/engine/inbox/due-actors.ts'
import { applyCommand, Bindings } from '#runtime/core/engine/index.ts'
import {
  asks,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  NonRetryableError,
  sends,
  sleep,
  step,
  undo,
} from '#runtime/index.ts'
import { assertNoFailedSteps, assertReplays, suspendedBy } from '#test/support/engine-fixture.ts'
import { creditOf, wallet, withWallets } from '#test/support/wallets.ts'

const actors = { credit: sends(wallet) }

test('an edit that moves or changes a message suspends its runs, and each is sent once after the rollback', async t => {
  let isEdited = false
  const rental = defineWorkflow({
    type: 'rental',
    actors,
    *run({ credit, key }) {
      const isFirst = key === 'changed' || isEdited === (key === 'up')
      const cents = isEdited && key === 'changed' ? 80 : 85
      if (key === 'changed') yield* undo(() => credit(creditOf(key, -cents)))
      if (isFirst) yield* credit(creditOf(key, cents))
      yield* sleep('1h')
      if (!isFirst) yield* credit(creditOf(key, cents))
      if (key === 'changed') throw new Error('returned')
    },
  })
  const { rt, centsOf } = withWallets(t, [rental])
  const keys = ['up', 'down', 'changed']
  for (const key of keys) await rt.actor(rental, key).start()
  await rt.advance('1m')
  for (isEdited of [true, false]) {
    await rt.crash()
    await rt.advance('2h')
    for (const key of keys) assert.equal(suspendedBy(rt, `rental/${key}`) !== undefined, isEdited, key)
  }
  assert.deepEqual(await Promise.all(keys.map(centsOf)), [85, 85, 0])
  assertReplays(rt)
})

test('a retry sends no message again', async t => {
  let isDown = true
  const stock = defineStore({
    type: 'stock',
    selectors: { left: () => 1 },
    store: { context: {}, on: { TAKE: context => context } },
  })
  const order = defineWorkflow({
    type: 'order',
    actors: { ...actors, creditAll: each(sends(wallet)), take: asks(stock, 'left') },
    *run({ credit, creditAll, take, all, key }) {
      const one = creditOf(key, 1)
      const ship = () => step('ship', async () => (isDown ? Promise.reject(new NonRetryableError('no')) : 1))
      function* twice() {
        yield* credit(one)
        yield* key === 'each' ? creditAll([one, one]) : credit(one)
      }
      if (key === 'beside') yield* all([ship(), credit(one)])
      // The refusal of the ask arrives between the second message and its result.
      else if (key === 'same' || key === 'each')
        yield* all([take({ key: 's', event: { type: 'TAKE' } }), twice()])
      else
        try {
          if (key === 'after') yield* credit(one)
          yield* ship()
        } finally {
          if (key === 'while') yield* credit(one)
        }
    },
  })
  const { rt, centsOf } = withWallets(t, [stock, order])
  const expected = { after: 1, beside: 1, same: 2, each: 3, while: 1 }
  for (const key of Object.keys(expected)) await rt.actor(order, key).start()
  await rt.advance('1m')
  assert.equal(await rt.count(order, { status: 'error' }), 5)
  isDown = false
  await rt.actor(stock, 's').start(undefined)
  for (const [key, cents] of Object.entries(expected)) {
    const retried = rt.actor(order, key).retry()
    await (key === 'while' ? assert.rejects(retried, /'credit' had succeeded after the failure/) : retried)
    await rt.advance('1m')
    assert.equal(await centsOf(key), cents, key)
  }
  assert.equal(await rt.count(order, { status: 'done' }), 4)
  assertReplays(rt)
})

for (const executor of [undefined, 'reference'] as const)
  test(`a machine starts and reopens its receiver (${executor ?? 'compiled'})`, async t => {
    const lane = defineWorkflow({
      type: 'lane',
      reopen: 'ended',
      types: { events: {} as { type: 'JOB' } },
      actors,
      *run({ receive, credit }, cents: number) {
        yield* receive('JOB')
        yield* credit(creditOf('ann', cents))
      },
    })
    const machine = setup({ actors: { give: sends(lane) } }).createMachine({
      initial: 'giving',
      states: {
        giving: {
          invoke: { src: 'give', input: { key: 'l', event: { type: 'JOB' }, start: 5 }, onDone: 'given' },
        },
        given: { type: 'final' },
      },
    })
    const desk = defineMachine({ type: 'desk', machine, executor })
    const { rt, centsOf } = withWallets(t, [lane, desk])
    for (const key of ['a', 'b']) {
      await rt.actor(desk, key).start(undefined)
      await rt.advance('1m')
    }
    assert.deepEqual([await centsOf('ann'), await rt.count(desk, { status: 'done' })], [10, 2])
    assertNoFailedSteps(rt)
    assertReplays(rt)
  })

test('a wrong input is a type error, and sends nothing', async t => {
  const wrong = defineWorkflow({
    type: 'wrong',
    actors,
    *run({ credit, allSettled }) {
      const results = yield* allSettled([
        // @ts-expect-error the key is missing
        credit({ event: { type: 'CREDIT', cents: 1 } }),
        // @ts-expect-error no event
        credit({ key: 'ann', event: 'CREDIT' }),
        // @ts-expect-error it is called `start`
        credit({ ...creditOf('ann', 1), input: 1 }),
      ])
      return results.map(result => Object(result).reason.message).join()
    },
  })
  const { rt, centsOf, outputOf } = withWallets(t, [wrong])
  await rt.actor(wrong, 'w').start()
  await rt.advance(0)
  assert.match(String(await outputOf(wrong, 'w')), /a string key.*an event with a type.*use 'start'/)
  assert.equal(await centsOf('ann'), undefined)
})

test('during an upgrade a message waits until every member would keep it', () => {
  const sale = defineWorkflow({
    type: 'sale',
    actors,
    *run({ credit }) {
      yield* credit(creditOf('ann', 1))
    },
  })
  const deps = {
    now: 0,
    position: 1,
    limits,
    bindings: new Bindings([sale]),
    sendsMax: 9,
    sendsBytesMax: 9_999,
  }
  const start = { kind: 'start', commandId: 'c', target: 'sale/s', input: undefined } as const
  const format = PAST_FORMAT_OF.recordedMessages
  const started = applyCommand(undefined, start, { ...deps, format: format - 1 })
  assert.ok(started.kind === 'applied')
  assert.deepEqual(started.sends, [])
  const [due] = dueRetries(started.instance, 60_000)
  const later = applyCommand(started.instance, due!, { ...deps, position: 2, format })
  assert.ok(later.kind === 'applied')
  assert.deepEqual(
    later.sends.map(({ target }) => target),
    ['sale/s', 'wallet/ann'],
  )
})
