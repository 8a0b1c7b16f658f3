/** Errors of defined classes, wherever actors get them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { decode, encode, toErrorValue, toJson } from '#actors/codec/codec.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import { errorOf } from '#actors/errors/wire-error.ts'
import { redacted } from '#runtime/core/util/redacted-value.ts'
import { activity, defineClass, defineMachine, defineWorkflow, each } from '#runtime/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

class Declined extends Error {
  readonly code = 402
  readonly help = new URL('https://pay.test/help')
  readonly card: string
  pin: string | undefined
  constructor(card: string) {
    super(`${card} was declined`)
    this.card = card
  }
}
defineClass('Declined', {
  is: value => value instanceof Declined,
  encode: ({ card }: Declined) => ({ card }),
  decode: ({ card }) => new Declined(card),
})

const thrown = (card: string) => Object.assign(new Declined(card), { pin: '1234', cause: new Error('bank') })
const charge = activity(({ input }: { input: string }) => Promise.reject(thrown(input)), {
  retry: { attempts: 1 },
})
const seen = (error: unknown) =>
  error instanceof Declined && [error.name, error.code, error.card, error.pin, (error.cause as Error).message]
const expected = (card: string) => ['Declined', '402', card, undefined, 'bank']

test('a workflow catches the instance, also in a replay, and passes it on as it is', async () => {
  const report = activity(async ({ input }: { input: unknown }) => seen(input))
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    actors: { charge, chargeAll: each(charge), report },
    *run({ charge, chargeAll, report, receive }) {
      const [item] = yield* chargeAll(['amex'])
      try {
        return yield* charge('visa')
      } catch (error) {
        const reported = yield* report(error)
        yield* receive('GO')
        return [seen(error), reported, item?.status === 'rejected' && seen(item.reason)]
      }
    },
  })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start()
  await rt.advance(0)
  await rt.crash()
  await rt.actor(order, 'o').send({ type: 'GO' })
  assert.deepEqual(await rt.actor(order, 'o').output(), ['visa', 'visa', 'amex'].map(expected))
  assertReplays(rt)
})

test('a machine gets the instance in onError and keeps it in its context; one that fails has data as its error', async () => {
  const machine = setup({
    types: { context: {} as { error?: unknown } },
    actors: { charge },
  }).createMachine({
    context: {},
    initial: 'first',
    states: {
      first: {
        invoke: {
          src: 'charge',
          input: 'visa',
          onError: { actions: assign({ error: ({ event }) => event.error }) },
        },
        on: { AGAIN: 'second' },
      },
      second: { invoke: { src: 'charge', input: 'amex' } },
    },
  })
  const order = defineMachine({ type: 'order', version: '1', machine })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start({})
  await rt.advance(0)
  await rt.crash()
  const handle = rt.actor(order, 'o')
  await handle.send({ type: 'AGAIN' })
  const failure = await handle.output().catch(error => error)
  const { context, error } = (await handle.getSnapshot())!
  assert.deepEqual(
    [seen(context.error), seen(failure.cause)],
    [['Declined', 402, 'visa', undefined, 'bank'], expected('amex')],
  )
  assert.match(toJson(error), /^\{"name":"Declined","message":"amex was declined","code":"402"/)
  assertReplays(rt)
})

test('a process without the class sees name, message and code, and passes the instance on', () => {
  const renamed = (value: unknown, from: string, to: string) =>
    decode(Buffer.from(Buffer.from(encode(value)).toString('latin1').replaceAll(from, to), 'latin1'))
  const elsewhere = errorOf(renamed(toErrorValue(thrown('visa')), 'Declined', 'Unknown_') as ErrorValue)
  assert.deepEqual(
    [elsewhere.name, elsewhere.message, seen(elsewhere)],
    ['Unknown_', 'visa was declined', false],
  )
  assert.deepEqual(seen(renamed(elsewhere, 'Unknown_', 'Declined')), expected('visa'))
  assert.deepEqual(
    seen(errorOf(renamed(toErrorValue(elsewhere), 'Unknown_', 'Declined') as ErrorValue)),
    expected('visa'),
  )
})

test('a subclass without a definition is restored as its base class, with its name and fields', () => {
  class Stolen extends Declined {
    readonly since = 2020
  }
  const error = errorOf(toErrorValue(errorOf(toErrorValue(new Stolen('visa')))))
  assert.deepEqual(
    [error instanceof Declined, error.name, Reflect.get(error, 'since')],
    [true, 'Stolen', 2020],
  )
})

test('what code changes in a caught instance is kept when it is thrown again or passed on', () => {
  class Stolen extends Declined {
    readonly since = 2020
    readonly owner = 'Ann'
  }
  const caught = errorOf(toErrorValue(new Stolen('visa')))
  const changes = { order: 'o1', since: 2021, code: 'Fraud' }
  Object.assign(caught, changes, { cause: new Error('bank') })
  Reflect.deleteProperty(caught, 'owner')
  for (const error of [errorOf(toErrorValue(caught)), decode(encode(caught))]) {
    assert.ok(error instanceof Declined)
    const { order, since, code, owner, cause } = Object(error)
    assert.deepEqual([{ order, since, code }, owner, cause.message], [changes, undefined, 'bank'])
  }
})

test('redaction reaches the instance', () => {
  const stored = toErrorValue(Object.assign(new Declined('visa'), { message: 'no' }))
  assert.match(toJson(stored), /visa/)
  for (const error of [stored, errorOf(stored)])
    assert.doesNotMatch(toJson(redacted(error, new Set(['card']))), /visa/)
})
