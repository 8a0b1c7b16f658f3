/** The index of attributes heals after other code has written to the journal, and a late event takes nothing from it. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import { assign, createMachine } from 'xstate'
import { SqliteJournal } from '#journal/sqlite/sqlite-journal.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import {
  type AnyDefinition,
  createRuntime as createThreadedRuntime,
  defineMachine,
  type PerdureError,
  type Runtime,
} from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { Deploys, orderWith } from '#test/support/edited-code.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

type Context = Record<string, string>
const logger = { warn() {}, error() {} }
/** The customers for whom `attributes` was called. */
const indexed: string[] = []

function orderOf({ isIndexed = false, field = 'customer', states = {} } = {}) {
  const machine = createMachine({
    id: 'order',
    types: {} as { context: Context; input: string },
    context: ({ input }) => ({ [field]: input }),
    initial: 'open',
    states: { open: { on: { PAY: 'paid' } }, paid: { type: 'final' }, ...states },
  })
  const attributes = ({ context }: { context: Context }) => {
    indexed.push(context[field]!)
    return { customer: context[field] }
  }
  // The field is a part of the function's text, so that each field has its own fingerprint.
  const named = Object.assign(attributes, { toString: () => field })
  return defineMachine({
    machine,
    version: '1',
    unhandled: 'record',
    ...(isIndexed && { attributes: named }),
  })
}

const [before, order] = [orderOf(), orderOf({ isIndexed: true })]
const edited = orderOf({ isIndexed: true, states: { held: {} } })

async function keysOfAnn(runtime: Pick<Runtime, 'list'>, definition: AnyDefinition, complete = true) {
  const keys: string[] = []
  for await (const { key } of runtime.list(definition, { where: { customer: 'ann' }, complete } as never))
    keys.push(key)
  return keys
}

const whenIndexed = (runtime: Runtime, definition: AnyDefinition) =>
  until(() =>
    keysOfAnn(runtime, definition).catch((error: PerdureError) => void assert.ok(error.retryable, error)),
  )

function shopFor(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return {
    async run<Result>(
      definition: AnyDefinition,
      work: (runtime: Runtime) => Promise<Result>,
    ): Promise<Result> {
      await using runtime = await createRuntime({ actors: [definition], path, control: false, logger })
      return await work(runtime)
    },
    sql: (statements: string) => new Database(join(path, 'journal.db')).exec(statements).close(),
  }
}

/** More than the sample with which a start checks the index. Their keys precede those of Ann's orders. */
const startOthers = (runtime: Runtime, definition: typeof order, prefix = 'a') =>
  Promise.all(
    Array.from({ length: 200 }, (_, n) =>
      runtime.actor(definition, `${prefix}-${n}`).start(`${prefix}-${n}`),
    ),
  )

test('a start indexes the actors of a rollback, and reads no others', async t => {
  const { run } = shopFor(t)
  await run(order, async runtime => {
    await runtime.actor(order, 'x').start('ann')
    await whenIndexed(runtime, order)
    await until(
      async () => (await (runtime as EmbeddedRuntime).api.suggest({ type: 'order' })).isIndexed || undefined,
    )
    await startOthers(runtime, order)
  })
  await run(before, async runtime => {
    await runtime.actor(before, 'x').send({ type: 'PAY' })
    await startOthers(runtime, before, 'b')
    await runtime.actor(before, 'y').start('ann')
  })
  // This start ends before it has caught up, and must leave that to the next one.
  await run(order, runtime => runtime.actor(order, 'z').start('bob'))
  indexed.length = 0
  assert.deepEqual(await run(order, runtime => whenIndexed(runtime, order)), ['x', 'y'])
  assert.ok(indexed.filter(customer => customer.startsWith('a-')).length <= 64)

  // Now nothing is left to catch up, so the first search passes.
  assert.deepEqual(await run(order, runtime => keysOfAnn(runtime, order)), ['x', 'y'])
})

test('a complete search fails until the journal has written what the catch-up has indexed', async t => {
  const { run } = shopFor(t)
  await run(before, runtime => startOthers(runtime, before))
  await run(order, runtime => whenIndexed(runtime, order))
  await run(before, runtime => runtime.actor(before, 'x').start('ann'))
  const writes = t.mock.method(SqliteJournal.prototype, 'indexAttributes', () => {}).mock
  await run(order, async runtime => {
    await until(() => writes.calls[0])
    await assert.rejects(keysOfAnn(runtime, order), { retryable: true })
    writes.restore()
    for (const call of writes.calls) (call.this as SqliteJournal).indexAttributes(call.arguments[0]!)
    assert.deepEqual(await whenIndexed(runtime, order), ['x'])
  })
})

test('all actors are indexed again if the commits of a rollback cannot be read', async t => {
  const { run, sql } = shopFor(t)
  await run(before, runtime => startOthers(runtime, before))
  await run(order, runtime => whenIndexed(runtime, order))
  await run(before, async runtime => {
    for (const key of ['x', 'y', 'z']) await runtime.actor(before, key).start('ann')
  })
  sql("UPDATE segment_entries SET bytes = x'00' WHERE number = (SELECT max(number) - 2 FROM segment)")
  assert.deepEqual(await run(order, runtime => whenIndexed(runtime, order)), ['x', 'y', 'z'])
})

test('a backfill that a rollback has interrupted also indexes the actors that it had passed', async t => {
  const { run, sql } = shopFor(t)
  await run(before, runtime => startOthers(runtime, before))
  await run(order, runtime => whenIndexed(runtime, order))
  sql("UPDATE fact SET value = json_set(value, '$.to', 'order/a-5') WHERE name = 'attributes order@1'")
  await run(before, runtime => runtime.actor(before, 'a-0-ann').start('ann'))
  assert.deepEqual(await run(order, runtime => whenIndexed(runtime, order)), ['a-0-ann'])
})

test('a stop succeeds after the directory was deleted, although it cannot note the position', async () => {
  const { path, remove } = temporaryDirectory()
  const runtime = await createThreadedRuntime({ actors: [order], path, logger })
  await until(
    async () => (await (runtime as EmbeddedRuntime).api.suggest({ type: 'order' })).isIndexed || undefined,
  )
  await runtime.actor(order, 'x').start('ann')
  remove()
  await assert.doesNotReject(runtime.stop())
})

test('after a crash, a complete search need not wait', async () => {
  await using runtime = await createTestRuntime({ actors: [order] })
  await runtime.advance('1m')
  await runtime.actor(order, 'x').start('ann')
  await runtime.crash()
  assert.deepEqual(await keysOfAnn(runtime, order), ['x'])
})

for (const moment of ['before', 'after'])
  test(`a late event ${moment} the backfill takes no attribute from an actor that ended before an edit`, async () => {
    await using runtime = await createTestRuntime({ actors: [before], logger })
    await runtime.actor(before, 'x').send({ type: 'PAY' }, { start: 'ann' })
    await runtime.deploy({ actors: [edited] })
    if (moment === 'after') await runtime.advance('1m')
    await runtime.actor(edited, 'x').send({ type: 'PAY' })
    assert.deepEqual(await keysOfAnn(runtime, edited, false), ['x'])
    await runtime.advance('1m')

    // The present function no longer finds the customer in that actor's state.
    const renamed = orderOf({ isIndexed: true, field: 'buyer', states: { held: {}, lost: {} } })
    await runtime.deploy({ actors: [renamed] })
    await runtime.advance('1m')
    await runtime.actor(renamed, 'x').send({ type: 'PAY' })
    await runtime.crash()
    assert.deepEqual(await keysOfAnn(runtime, renamed, false), ['x'])
  })

test('a step that fails takes no attribute from an actor that only the backfill has indexed', async () => {
  const fail = assign(() => assert.fail('a bug'))
  const states = { open: { on: { PAY: { actions: fail } } } }
  const searchable = orderOf({ isIndexed: true, states })
  const plain = orderOf({ states })
  await using runtime = await createTestRuntime({ actors: [plain], logger })
  await runtime.actor(plain, 'x').start('ann')
  await runtime.deploy({ actors: [searchable] })
  await runtime.advance('1m')
  await assert.rejects(runtime.actor(searchable, 'x').send({ type: 'PAY' }), { code: 'StepFailed' })
  assert.deepEqual(await keysOfAnn(runtime, searchable, false), ['x'])
  await runtime.crash()
  assert.deepEqual(await keysOfAnn(runtime, searchable, false), ['x'])
})

test('the entry that begins an added timer indexes the present attributes', async () => {
  await using runtime = await createTestRuntime({ actors: [before], logger })
  await runtime.actor(before, 'x').start('ann')
  const expiring = orderOf({ isIndexed: true, states: { open: { after: { 3600000: 'paid' } } } })
  await runtime.deploy({ actors: [expiring] })
  await runtime.advance(0)
  assert.deepEqual(await keysOfAnn(runtime, expiring, false), ['x'])
})

test('an index that release 1.5 has built is built again, since it lacks the actors that ended before an edit', async t => {
  const { run, sql } = shopFor(t)
  await run(before, runtime => runtime.actor(before, 'x').send({ type: 'PAY' }, { start: 'ann' }))
  await run(edited, runtime => startOthers(runtime, edited).then(() => whenIndexed(runtime, edited)))
  sql(`UPDATE actor SET attributes = NULL WHERE address = 'order/x';
    UPDATE fact SET value = json_object('by', replace(value ->> 'by', ' ended', '')) WHERE name = 'attributes order@1'`)
  assert.deepEqual(await run(edited, runtime => whenIndexed(runtime, edited)), ['x'])
})

/** An order whose `attributes` takes longer than a slice of the backfill, until `whenCalled` returns false. */
function slowOrderOf(whenCalled: (customer: string) => boolean) {
  const machine = createMachine({
    id: 'order',
    types: {} as { context: Context; input: string },
    context: ({ input }) => ({ customer: input }),
    initial: 'open',
    states: { open: { on: { PAY: 'paid' } }, paid: { type: 'final' } },
  })
  const attributes = ({ context }: { context: Context }) => {
    if (whenCalled(context.customer!)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 11)
    return { customer: context.customer }
  }
  return defineMachine({ machine, version: '1', unhandled: 'record', attributes })
}

test('commands are answered while one page of a slow backfill is computed', async t => {
  const { run } = shopFor(t)
  await run(before, runtime => startOthers(runtime, before))
  let [calls, isAnswered] = [0, false]
  const slow = slowOrderOf(customer => customer.startsWith('a-') && ++calls > 0 && !isAnswered)
  await run(slow, async runtime => {
    await until(() => calls > 0 || undefined)
    await runtime.actor(slow, 'x').start('ann')
    isAnswered = true
    assert.ok(calls < 64, `the command waited for ${calls} actors`)
    assert.deepEqual(await whenIndexed(runtime, slow), ['x'])
  })
})

test("an actor that is erased and started again during a page does not get the erased one's attributes", async t => {
  const { run } = shopFor(t)
  await run(before, async runtime => {
    await runtime.actor(before, 'a').start('ann')
    await startOthers(runtime, before)
  })
  let [isComputed, isReplaced] = [false, false]
  const slow = slowOrderOf(customer => {
    isComputed ||= customer === 'ann'
    return !isReplaced
  })
  await run(slow, async runtime => {
    await until(() => isComputed || undefined)
    await runtime.actor(slow, 'a').erase()
    await runtime.actor(slow, 'a').start('bob')
    ;(runtime as EmbeddedRuntime).shard.journal.materialize()
    isReplaced = true
    assert.deepEqual(await whenIndexed(runtime, slow), [])
  })
})

test("an actor that is upgraded during a page is not given to the old version's function", async t => {
  const { run } = shopFor(t)
  await run(before, async runtime => {
    await startOthers(runtime, before)
    // This key is among the last of the first page.
    await runtime.actor(before, 'a-150x').start('ann')
  })
  let [isBegun, isUpgraded] = [false, false]
  const slow = slowOrderOf(customer => {
    // This throws on a state of version 2, which has no `customer`.
    if (customer.startsWith('a-')) isBegun = true
    return !isUpgraded
  })
  const next = defineMachine({
    machine: orderOf({ field: 'buyer' }).machine,
    version: '2',
    previous: [slow],
    migrate: ({ context }) => ({ value: 'open' as const, context: { buyer: context.customer! } }),
    attributes: ({ context }) => ({ customer: context.buyer }),
  })
  await run(next, async runtime => {
    await until(() => isBegun || undefined)
    await runtime.actor(next, 'a-150x').upgrade()
    isUpgraded = true
    const indexState = async () => (await (runtime as EmbeddedRuntime).api.suggest({ type: 'order' })).index
    await until(async () => (await indexState()) !== 'building' || undefined)
    assert.deepEqual(await keysOfAnn(runtime, next), ['a-150x'])
  })
})

test('an actor that does not fit an edit keeps the attributes of its last step', async () => {
  await using runtime = await createTestRuntime({ actors: [order], logger })
  await runtime.actor(order, 'x').start('ann')
  // The present function finds no customer in the stored state.
  const renamed = orderOf({ isIndexed: true, field: 'buyer', states: { open: { type: 'final' } } })
  await runtime.deploy({ actors: [renamed], acceptBrokenRuns: true })
  await runtime.advance('1m')
  assert.match(JSON.stringify(await runtime.problems()), /does not fit the edited/)
  assert.deepEqual(await keysOfAnn(runtime, renamed), ['x'])
})

test('the backfill writes no list until the format is raised, and repeats a raise that has failed', async t => {
  const site = new Deploys(t)
  await site.deploy(orderWith())
  await site.send('x')
  const reviewed = orderWith({ options: { attributes: () => ({ reviewers: ['bob', 'eve'] }) } })
  await site.deploy(reviewed)
  const count = () => site.runtime.count(reviewed, { where: { reviewers: 'eve' }, complete: true } as never)
  const firstRaise = Promise.withResolvers<void>()
  t.mock.method(site.runtime.engine.shard.journal, 'raiseFormat', () => firstRaise.promise, { times: 1 })
  await site.runtime.advance('1s')
  await site.send('y')
  await assert.rejects(count(), { code: 'Unavailable' })
  firstRaise.reject(new Error('the disk is full'))
  await site.runtime.advance('1s')
  await assert.rejects(count(), { code: 'Unavailable' })
  assert.match(site.logged.join(), /could not be prepared for attributes that are lists/)
  await site.runtime.advance('2m')
  assert.equal(await count(), 2)
})
