import assert from 'node:assert/strict'
import crypto, { randomBytes, randomFillSync, randomInt, randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { assign, createMachine } from 'xstate'
import { withDateAt } from '#machines/common/async-date.ts'
import { runDeterministically } from '#machines/index.ts'
import { type AnyDefinition, activity, defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

const context = { at: 1_700_000_000_123, seed: 42 }
const inside = <Result>(task: () => Result) => runDeterministically(context, task)

const draw = () => [
  randomUUID(),
  crypto.randomUUID(),
  randomBytes(16).toString('hex'),
  String(randomInt(2 ** 47)),
  String(randomFillSync(new Uint32Array(4))),
  String(crypto.getRandomValues(new Uint32Array(4))),
]
const clocks = () => [String(Temporal.Now.instant()), String(process.hrtime.bigint())]

test('a workflow has the same values after a crash and in a fork, and its activities have real ones', async () => {
  const drawn = new Set<string>()
  const use = activity(async (_: { input: string[] }) => {
    for (const value of draw()) drawn.add(value)
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { use },
    types: { events: {} as { type: 'GO' } },
    *run({ use, receive }) {
      const values = [...draw(), ...clocks()]
      yield* use(values)
      values.push(...draw())
      yield* use(values)
      yield* receive('GO')
      return values
    },
  })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start(undefined, { until: '#GO' })
  await rt.actor(order, 'o').fork('copy')
  await rt.crash()
  const before = rt.calls<string[]>('use')[1]!.input
  for (const key of ['o', 'copy']) {
    await rt.actor(order, key).send({ type: 'GO' })
    assert.deepEqual(await rt.actor(order, key).output(), before)
  }
  assert.equal(new Set([...before, ...drawn]).size, before.length + 2 * draw().length)
  assertReplays(rt)
})

test('machines, stores and workflows replay, and actors at the same position and time get different ids', async () => {
  const threeIds = () => `${randomUUID()} ${globalThis.crypto.randomUUID()} ${Math.random()}`
  const machine = createMachine({
    id: 'machine',
    context: { id: '' },
    entry: assign({ id: () => threeIds() }),
  })
  const store = { context: () => ({ id: threeIds() }), on: {} }
  const definitions = [
    defineMachine({ machine, version: '1' }),
    defineStore({ type: 'store', version: '1', store }),
    defineWorkflow({
      type: 'workflow',
      version: '1',
      context: { id: '' },
      *run({ context, sleep }) {
        context.id = threeIds()
        yield* sleep(1)
      },
    }),
  ]
  const ids = new Set<string>()
  // Like the shards of a cluster, each of these journals counts its positions from 1.
  for (const key of ['a', 'b']) {
    await using rt = await engineFixture(definitions, { digestEvery: 1 })
    for (const definition of definitions) {
      const { snapshot } = await rt.actor(definition as AnyDefinition, key).start(undefined)
      for (const id of (snapshot as unknown as { context: { id: string } }).context.id.split(' ')) ids.add(id)
    }
    assertReplays(rt)
  }
  assert.equal(ids.size, 18)
})

test('a step of an older format has the values of the global crypto and Math.random that it had', () => {
  const formats = { format: 4, adoptsChange: () => false }
  const id = runDeterministically({ ...context, formats }, () => globalThis.crypto.randomUUID(), 'order/o')
  assert.equal(id, '275d943d-d9b9-4ab4-84a1-304e36411021')
  assert.equal(
    runDeterministically({ ...context, formats }, () => Math.random(), 'order/o'),
    0.15377165265745885,
  )
})

test('node:crypto shifts no value of Math.random or the global crypto', () => {
  const globals = () => [Math.random(), globalThis.crypto.randomUUID()]
  const mixed = inside(() => [randomUUID(), randomBytes(5), randomInt(9), ...globals()])
  assert.deepEqual(mixed.slice(3), inside(globals))
  assert.notEqual(
    mixed[0],
    inside(() => globalThis.crypto.randomUUID()),
  )
})

test('arguments mean what they mean outside of a step', () => {
  inside(() => {
    const dice = new Set(Array.from({ length: 200 }, () => randomInt(-2, 3)))
    assert.deepEqual(dice, new Set([-2, -1, 0, 1, 2]))
    assert.deepEqual([...randomFillSync(new Uint32Array(4), 1, 2)].map(Boolean), [false, true, true, false])
    assert.match(randomUUID(), /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
    assert.throws(() => randomInt(3, 3), { code: 'ERR_OUT_OF_RANGE' })
    assert.throws(() => randomBytes('8' as never), { code: 'ERR_INVALID_ARG_TYPE' })
  })
  const part = () => randomFillSync(new Uint32Array(4), 1)
  assert.deepEqual(inside(part), inside(part))
})

test('values are real outside of a step, also after a throw, and with a callback', async () => {
  assert.throws(() => inside(() => assert.fail(randomUUID())))
  assert.equal(new Set([...draw(), ...draw(), ...inside(draw)]).size, 3 * draw().length)
  const later = () => inside(() => promisify(randomBytes)(16))
  assert.notDeepEqual(await later(), await later())
  assert.notDeepEqual(clocks(), inside(clocks))
})

test('clocks show the time of the command', () => {
  const format = new Intl.DateTimeFormat('en-US', { timeZone: 'UTC' })
  inside(() => {
    assert.deepEqual(process.hrtime([1_699_999_998, 999_000_000]), [1, 124_000_000])
    assert.deepEqual([format.format(), format.format(0)], ['11/14/2023', '1/1/1970'])
    assert.equal(format.formatToParts().at(-1)?.value, '2023')
    assert.equal(String(Temporal.Now.instant()), '2023-11-14T22:13:20.123Z')
    assert.equal(String(Temporal.Now.plainDateTimeISO('Asia/Tokyo')), '2023-11-15T07:13:20.123')
    assert.equal(String(Temporal.Now.plainDateISO('UTC')), '2023-11-14')
  })
  assert.notEqual(format.format(), '11/14/2023')
})

test("in a step, performance.timeOrigin and performance.now() add up to the step's time", () => {
  const sum = runDeterministically({ at: 5_000, seed: 1 }, () => performance.timeOrigin + performance.now())
  assert.equal(sum, 5_000)
  assert.ok(performance.timeOrigin > 0)
})

test('an asynchronous task with a fixed date gets that date from Temporal.Now too', async () => {
  const read = async () => {
    await Promise.resolve()
    return Temporal.Now.instant().epochMilliseconds
  }
  assert.equal(await withDateAt(5_000, {}, read), 5_000)
  assert.ok((await read()) > 5_000)
})
