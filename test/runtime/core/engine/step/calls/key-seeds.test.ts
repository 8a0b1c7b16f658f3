import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setup } from 'xstate'
import { markedId } from '#actors/model/command-id.ts'
import { openJournal } from '#journal/index.ts'
import { ensureStoreId } from '#runtime/core/shard/store-id.ts'
import {
  activity,
  type Client,
  createRuntime,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  starts,
  step,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory, testHolder } from '#test/support/journal-files.ts'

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
    assertReplays(rt)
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
      assertReplays(rt)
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

test('a step that is repeated without input and has once or reads its key gets one warning', async t => {
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    *run() {
      yield* step('single', note)
      for (const input of [1, 2, 3]) {
        yield* step('with input', note, { input })
        yield* step('without key', () => input)
        yield* step('pay', note)
        yield* step('wire', () => input, { once: true })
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
  assert.deepEqual(warnings, [
    { actor: 'payout/a', step: 'pay' },
    { actor: 'payout/a', step: 'wire' },
  ])
})

test('each tick of a schedule keeps its keys, also at another position in the journal', async () => {
  async function keysOfTicks(isShifted: boolean): Promise<string[]> {
    await using rt = new VirtualTimeRuntime({ actors: [parcel] })
    if (isShifted) await rt.actor(parcel, 'shifts-the-positions').start()
    await rt.advance(0)
    keys = []
    await rt.schedule('often', {
      cron: '*/10 * * * * *',
      start: parcel,
      missed: 'last',
      input: {},
      overlap: 'allow',
    })
    await rt.advance('25s')
    assertReplays(rt)
    return [...keys]
  }
  const first = await keysOfTicks(false)
  assert.equal(new Set(first).size, 2)
  assert.deepEqual(await keysOfTicks(true), first)
})

const claim = defineWorkflow({
  type: 'claim',
  version: '1',
  types: { events: {} as { type: 'PAY'; to: string } },
  *run({ receive }, _policy: string) {
    yield* receive('PAY')
    yield* step('first', note, { input: 900 })
    yield* step('first', note, { input: 900 })
    yield* step('without input', note)
  },
})

async function keysOfClaim(client: Pick<Client, 'actor'>, policy: string, to: string): Promise<string[]> {
  keys = []
  await client.actor(claim, 'c').start(policy)
  await client.actor(claim, 'c').send({ type: 'PAY', to })
  await client.actor(claim, 'c').output()
  return keys
}

test('only the first step with a name and input keeps its key after another event, and none after another start', async () => {
  async function inNewRuntime(policy: string, to: string): Promise<string[]> {
    await using rt = new VirtualTimeRuntime({ actors: [claim] })
    const found = await keysOfClaim(rt, policy, to)
    assertReplays(rt)
    return found
  }
  const lost = await inNewRuntime('p-1', 'ann')
  const areLost = (found: string[]) => found.map(key => lost.includes(key))
  assert.deepEqual(areLost(await inNewRuntime('p-1', 'ann')), [true, true, true])
  assert.deepEqual(areLost(await inNewRuntime('p-1', 'bob')), [true, false, false])
  assert.deepEqual(areLost(await inNewRuntime('p-2', 'ann')), [false, false, false])
})

const machine = setup({ actors: { charge: activity(note) } }).createMachine({
  id: 'checkout',
  initial: 'charging',
  states: { charging: { invoke: { src: 'charge', onDone: 'paid' } }, paid: { type: 'final' } },
})
const checkout = defineMachine({ machine, version: '1', reopen: 'ended' })

async function buy(client: Pick<Client, 'actor'>, key: string, sku: string): Promise<string> {
  await client.actor(checkout, key).start({ sku })
  await client.actor(checkout, key).output()
  return keys.at(-1)!
}

test('a machine without a start id has its keys at any position, unless its input differs', async () => {
  async function lastKeyOf(...purchases: [key: string, sku: string][]): Promise<string> {
    await using rt = new VirtualTimeRuntime({ actors: [checkout] })
    for (const [key, sku] of purchases) await buy(rt, key, sku)
    assertReplays(rt)
    return keys.at(-1)!
  }
  const lost = await lastKeyOf(['ann', 'pen'], ['cy', 'cup'], ['ann', 'book'])
  assert.equal(await lastKeyOf(['ann', 'pen'], ['ann', 'book']), lost)
  assert.notEqual(await lastKeyOf(['ann', 'pen'], ['ann', 'lamp']), lost)
})

test('an id that a browser has generated does not count as a start id', async () => {
  async function keyUnder(id: string): Promise<string> {
    await using rt = new VirtualTimeRuntime({ actors: [checkout] })
    await rt.actor(checkout, 'ann').start(undefined, { id })
    await rt.actor(checkout, 'ann').output()
    assertReplays(rt)
    return keys.at(-1)!
  }
  assert.equal(await keyUnder(`random-${'a'.repeat(32)}`), await keyUnder(`random-${'b'.repeat(32)}`))
  assert.notEqual(await keyUnder('order-1'), await keyUnder('order-2'))
})

test('a store without a start id gets no seed, unlike a machine with one', async () => {
  const counter = defineStore({ type: 'counter', store: { context: {}, on: {} } })
  const idle = defineMachine({ type: 'idle', machine: setup({}).createMachine({}), version: '1' })
  await using rt = new VirtualTimeRuntime({ actors: [counter, idle] })
  await rt
    .actor(counter, 'k')
    .start(undefined, { id: markedId('00000000-0000-4000-8000-000000000000', 'local') })
  await rt.actor(idle, 'k').start(undefined, { id: 'order-1' })
  const hasSeed = (address: string) => rt.engine.shard.journal.read(address)!.record.keys !== undefined
  assert.deepEqual(['counter/k', 'idle/k'].filter(hasSeed), ['idle/k'])
})

test('the next actor at an address has other keys: after a reopening, an erasure or retention', async () => {
  const expiring = defineMachine({
    machine,
    version: '1',
    reopen: 'ended',
    retainMs: '1h',
    rememberIdsMs: '1h',
  })
  await using rt = new VirtualTimeRuntime({ actors: [expiring] })
  const handle = rt.actor(expiring, 'ann')
  const frees = [() => undefined, () => handle.erase(), () => rt.advance('1d')]
  keys = []
  for (const free of [...frees, ...frees, ...frees]) {
    await handle.start()
    await handle.output()
    await free()
    if (keys.length % 2 === 0) await rt.crash()
  }
  assert.equal(await handle.getSnapshot(), undefined)
  assert.equal(new Set(keys).size, 9)
})

test('a store of 0.7 has the keys that 0.7 gives it', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const journal = openJournal({ path, holder: testHolder })
  ensureStoreId(journal, () => 'older')
  journal.close()
  await using runtime = await createRuntime({ actors: [claim, checkout], path })
  await keysOfClaim(runtime, 'p-1', 'ann')
  await buy(runtime, 'ann', 'pen')
  assert.deepEqual(keys, [
    'claim/c:1.362732389559941.173066075460348',
    'claim/c:2.362732389559941.173066075460348',
    'claim/c:1.275689447112648.366175847590475',
    'checkout/ann:6.1.177984592571485',
  ])
})
