import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, each, starts, step } from '#runtime/index.js'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.js'
import { assertRefolds, listeningLogger } from '#test/support/engine-fixture.js'

let keys: string[] = []
let results = 0
const note = ({ idempotencyKey }: { idempotencyKey: string }): number => {
  keys.push(idempotencyKey)
  return results++
}
const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  reopen: 'ended',
  *run() {
    yield* step('ship', note)
  },
})
const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'PAY'; cents: number } },
  actors: {
    charge: activity(note),
    items: each(activity(note)),
    parcel,
    parcels: each(parcel),
    start: starts(parcel),
  },
  *run({ receive, charge, items, parcel, parcels, start, continueAsNew, key }) {
    const { cents } = yield* receive('PAY')
    for (let index = 0; index < cents; index++) yield* step(`cent ${index}`, note)
    for (let round = 0; round < 2; round++) {
      yield* charge(1)
      yield* items([1, 1])
      yield* parcel()
      yield* parcels([undefined, undefined])
      yield* start({ key })
    }
    yield* continueAsNew()
  },
})

/** All test runtimes have one identity, so a new one is like the restore of an empty backup. */
async function keysOf(orders: string, cents: number, id = 'webhook'): Promise<string[]> {
  const rt = new VirtualTimeRuntime({ actors: [order, parcel] })
  keys = []
  try {
    for (const key of orders)
      for (const round of [1, 2]) {
        await rt
          .actor(order, key)
          .send({ type: 'PAY', cents }, { id: `${id}-${round}`, start: null as never })
        await rt.advance(0)
        await rt.crash()
      }
    assertRefolds(rt)
    return keys
  } finally {
    await rt.stop()
  }
}

test('work that is sent again in another order gets its old keys, and no two calls share one', async () => {
  const first = await keysOf('ab', 1)
  assert.equal(new Set(first).size, 2 * 2 * 15)
  assert.deepEqual((await keysOf('ba', 1)).sort(), first.sort())
})

test('another start id changes every key, and another event those of inline steps', async () => {
  const first = await keysOf('a', 1)
  assert.deepEqual(
    (await keysOf('a', 1, 'other')).filter(key => first.includes(key)),
    [],
  )
  assert.notEqual((await keysOf('a', 2))[0], first[0])
})

test('keys stay distinct with more names than are counted', async () => {
  assert.equal(new Set(await keysOf('a', 70)).size, 2 * 84)
})

for (const id of ['webhook', undefined])
  test(`branches keep their keys in any order, ${id ? 'with' : 'without'} a start id`, async t => {
    async function keysIfFirst(first: string): Promise<string[]> {
      const payout = defineWorkflow({
        type: 'payout',
        version: '1',
        actors: { charge: activity(note), start: starts(parcel) },
        *run({ all, sleep, charge, start }) {
          function* pay(input: string) {
            yield* sleep(input === first ? '1s' : '2s')
            yield* step('pay', note, { input })
            yield* step('pay', note, { input })
            yield* charge(input)
            yield* start({ key: input })
          }
          yield* all(['ann', 'bob'].map(pay))
        },
      })
      const rt = new VirtualTimeRuntime({ actors: [payout, parcel] })
      t.after(() => rt.stop())
      keys = []
      await rt.actor(payout, 'p').start(undefined, { id })
      await rt.advance('2s')
      assertRefolds(rt)
      return keys
    }
    const before = await keysIfFirst('ann')
    assert.equal(new Set(before).size, 8)
    assert.deepEqual(await keysIfFirst('bob'), [...before.slice(4), ...before.slice(0, 4)])
  })

test('equal inputs get distinct keys across blocks, and in lists that overlap', async t => {
  const lists = [...Array.from({ length: 300 }, (_, index) => [index % 7]), [1, 2], [1], [1, 3], [2], [1]]
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { items: each(activity(note)) },
    *run({ items }) {
      for (const list of lists) yield* items(list)
    },
  })
  const rt = new VirtualTimeRuntime({ actors: [payout] })
  t.after(() => rt.stop())
  keys = []
  await rt.actor(payout, 'p').start()
  await rt.actor(payout, 'p').output()
  assert.equal(new Set(keys).size, lists.flat().length)
})

test('a step that is repeated without input and reads its key gets one warning', async t => {
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    *run() {
      yield* step('single', note)
      for (const input of [1, 2, 3]) {
        yield* step('with input', note, { input })
        yield* step('without key', () => input)
        yield* step('pay', note)
      }
    },
  })
  const warnings: object[] = []
  const logger = { ...listeningLogger(), warn: (fields: object) => void warnings.push(fields) }
  const rt = new VirtualTimeRuntime({ actors: [payout], logger })
  t.after(() => rt.stop())
  for (const key of 'ab') {
    await rt.actor(payout, key).start()
    await rt.actor(payout, key).output()
  }
  assert.deepEqual(warnings, [{ actor: 'payout/a', step: 'pay' }])
})

test('each tick of a schedule keeps its keys, also at another position in the journal', async () => {
  async function keysOfTicks(isShifted: boolean): Promise<string[]> {
    await using rt = new VirtualTimeRuntime({ actors: [parcel] })
    if (isShifted) await rt.actor(parcel, 'shifts-the-positions').start()
    await rt.advance(0)
    keys = []
    await rt.schedule('often', { cron: '*/10 * * * * *', start: parcel, input: {}, overlap: 'allow' })
    await rt.advance('25s')
    assertRefolds(rt)
    return [...keys]
  }
  const first = await keysOfTicks(false)
  assert.equal(new Set(first).size, 2)
  assert.deepEqual(await keysOfTicks(true), first)
})
