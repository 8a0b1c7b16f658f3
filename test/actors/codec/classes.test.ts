import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Decimal } from 'decimal.js'
import { assign, setup } from 'xstate'
import { z } from 'zod'
import { decode, encode, normalize, toJson, toReplyJson } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { activity, defineClass, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

defineClass('Decimal', { is: Decimal.isDecimal, encode: String, decode: (text: string) => new Decimal(text) })

function defineMoney(name: string) {
  class Money {
    #amount: Decimal
    constructor(amount: Decimal) {
      this.#amount = amount
    }
    get amount() {
      return this.#amount
    }
    double() {
      this.#amount = this.#amount.times(2)
    }
  }
  defineClass(name, {
    is: value => value instanceof Money,
    encode: (money: Money) => ({ amount: money.amount }),
    decode: ({ amount }) => new Money(amount),
  })
  return Money
}

const Money = defineMoney('Money')

test('instances are restored and copied, also within each other and within built-in types', () => {
  const value = new Map([['a', [new Money(new Decimal('0.1'))]]])
  for (const copy of [decode(encode(value)) as typeof value, normalize(value)]) {
    const [money] = copy.get('a')!
    assert.ok(money instanceof Money && money !== value.get('a')![0])
    assert.equal(money.amount.plus('0.2').toString(), '0.3')
  }
  assert.notEqual(digest(new Money(new Decimal(1))), digest(new Money(new Decimal(2))))
})

test('where the class is not defined, the value keeps its bytes, digest and JSON', () => {
  const bytes = Buffer.from(encode({ total: new Money(new Decimal('9.5')) }))
  const unknown = Buffer.from(bytes.toString('latin1').replace('Money', 'Later'), 'latin1')
  const opaque = normalize(decode(unknown))
  assert.deepEqual(Buffer.from(encode(opaque)), unknown)
  const json = '{"total":{"$class":"Later","value":{"amount":{"$class":"Decimal","value":"9.5"}}}}'
  assert.deepEqual([toJson(opaque), toReplyJson(opaque)], [json, json])
  const Later = defineMoney('Later')
  const restored = decode(unknown) as { total: unknown }
  assert.ok(restored.total instanceof Later)
  assert.deepEqual([digest(restored), toJson(restored)], [digest(opaque), json])
})

test('subclasses of Error and Array keep their class', () => {
  class Declined extends Error {}
  class Path extends Array<string> {}
  defineClass('Declined', {
    is: one => one instanceof Declined,
    encode: (error: Declined) => error.message,
    decode: text => new Declined(text),
  })
  defineClass('Path', {
    is: one => one instanceof Path,
    encode: (path: Path) => [...path],
    decode: parts => Path.from(parts) as Path,
  })
  const [error, path] = normalize([new Declined('no'), Path.from(['a'])])
  assert.ok(error instanceof Declined && path instanceof Path)
  assert.notEqual(digest(path), digest(['a']))
})

test('a class may be defined again: older instances are stored, and restored as the new class', () => {
  const Before = defineMoney('Reloaded')
  const After = defineMoney('Reloaded')
  assert.ok(normalize(new Before(new Decimal(1))) instanceof After)
})

test('data that resembles a stored instance stays data', () => {
  const forged = Object.assign(Object.create(null), { class: 'Decimal', value: '1', '\0': '' })
  assert.deepEqual(decode(encode(forged)), forged)
})

/** Returns a function that gives the process's warnings since this call. */
function warningsOf(t: TestContext): () => Promise<string> {
  const { mock } = t.mock.method(process, 'emitWarning', () => {})
  return async () => {
    // The warning of a subclass comes in a microtask.
    await new Promise(setImmediate)
    return mock.calls.map(call => call.arguments[0]).join('\n')
  }
}

test('mistakes are reported', async t => {
  class Unnamed {}
  assert.throws(() => encode({ a: new Unnamed() }), /a is an instance of Unnamed.*defineClass/)
  assert.throws(() => defineClass('X', { is: () => false, encode: String } as never), /function as 'decode'/)
  const is = (value: unknown) => value instanceof Unnamed
  defineClass('Unnamed', { is, encode: one => one, decode: one => one })
  assert.throws(() => encode(new Unnamed()), /encode returned a Unnamed again/)
  defineClass('Unnamed', { is, encode: () => 1, decode: () => assert.fail('outdated') })
  const warnings = warningsOf(t)
  const bytes = encode(new Unnamed())
  assert.deepEqual(encode(decode(bytes)), bytes)
  assert.match(await warnings(), /decode of the class 'Unnamed' threw .*outdated/)
})

test('instances pass through schemas, activities, states and a crash', async () => {
  const tax = activity(async ({ input }: { input: Decimal }) => input.times('1.1'))
  const invoice = defineWorkflow({
    type: 'invoice',
    actors: { tax },
    input: z.string().transform(text => new Decimal(text)),
    events: { ADD: z.object({ price: z.instanceof(Decimal) }) },
    context: { total: new Decimal(0) },
    *run({ tax, receive, context }, first) {
      context.total = context.total.plus(yield* tax(first))
      return context.total.plus((yield* receive('ADD')).price)
    },
  })
  await using runtime = await createTestRuntime({ actors: [invoice] })
  const handle = runtime.actor(invoice, 'a')
  await handle.start('0.1', { until: 'receive' })
  await runtime.crash()
  await handle.send({ type: 'ADD', price: new Decimal('0.2') })
  assert.equal((await handle.output()).toFixed(2), '0.31')
})

test("a machine that changes an instance in its context in place fails in a test, and a client's copy is its own", async () => {
  const machine = setup({ types: { events: {} as { type: 'IN_PLACE' } | { type: 'COPY' } } }).createMachine({
    context: { money: new Money(new Decimal(1)) },
    on: {
      IN_PLACE: { guard: ({ context }) => void context.money.double() === undefined, actions: assign({}) },
      COPY: { actions: assign({ money: ({ context }) => new Money(context.money.amount.plus(1)) }) },
    },
  })
  const wallet = defineMachine({ type: 'wallet', machine, create: () => undefined })
  await using runtime = await createTestRuntime({ actors: [wallet], logger: { warn() {}, error() {} } })
  const handle = runtime.actor(wallet, 'a')
  ;(await handle.ask({ type: 'COPY' })).snapshot.context.money.double()
  await assert.rejects(handle.send({ type: 'IN_PLACE' }), /in place/)
  assert.equal((await handle.ask({ type: 'COPY' })).snapshot.context.money.amount.toNumber(), 3)
})

test('an instance is stored as the nearest of the classes that match, in whatever order they were defined', () => {
  class Shape {}
  class Polygon extends Shape {}
  class Square extends Polygon {}
  class Tile extends Square {}
  for (const [name, Class] of Object.entries({ Polygon, Shape, Square, Renamed: Square }))
    defineClass(name, { is: value => value instanceof Class, encode: () => 0, decode: () => new Class() })
  assert.deepEqual(
    [Shape, Polygon, Square, Tile].map(Class => JSON.parse(toJson(new Class())).$class),
    ['Shape', 'Polygon', 'Square', 'Square'],
  )
})

test('a subclass without a definition is stored as its base class, with a warning', async t => {
  class Euros extends defineMoney('Base') {}
  const warnings = warningsOf(t)
  assert.equal((normalize(new Euros(new Decimal(1))) as Euros).amount.toNumber(), 1)
  assert.match(await warnings(), /Euros is stored as its base class 'Base'/)
})

test('the warning of a subclass needs no constructor', async t => {
  const base: object = Object.create(null)
  defineClass('Bare', {
    is: value => Object.prototype.isPrototypeOf.call(base, value as object),
    encode: () => 0,
    decode: () => Object.create(base),
  })
  const warnings = warningsOf(t)
  assert.equal(Object.getPrototypeOf(normalize(Object.create(Object.create(base)))), base)
  assert.match(await warnings(), /a subclass is stored as its base class 'Bare'/)
})
