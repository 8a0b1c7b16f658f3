/** How attributes get from a definition into the journal: at each step, and by backfill for idle actors. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { assign } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import { offlineView } from '#runtime/core/views/offline-view.ts'
import {
  type AnyDefinition,
  createRuntime as createRuntimeWithThread,
  defineMachine,
  type Runtime,
} from '#runtime/index.ts'
import { orderWith } from '#test/support/edited-code.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

const ACTORS = 150
const plain = defineMachine({ machine: counterMachine, version: '1' })
const searched = defineMachine({
  machine: counterMachine,
  version: '1',
  attributes: ({ context: { n, notes } }) => {
    if (notes.includes('odd')) throw new RangeError('nothing to be said of it')
    return { n, isBig: n > 100 }
  },
})

let path: string
beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), 'perdure-attributes-'))
})
afterEach(() => rmSync(path, { recursive: true, force: true }))

const start = (actors: AnyDefinition): Promise<Runtime> =>
  createRuntime({ actors: [actors], path, control: false })

test('idle actors are backfilled when attributes are added, and again when they change', async () => {
  const before = await start(plain)
  for (let n = 0; n < ACTORS; n++) await before.actor(plain, `c-${n}`).start({ from: n })
  await before.actor(plain, 'odd').start({ from: 101 })
  await before.actor(plain, 'odd').send({ type: 'NOTE', text: 'odd' })
  await before.stop()

  const first = await start(searched)
  await until(async () => (await first.count(searched, { where: { n: { gte: 0 } } })) === ACTORS || undefined)
  assert.equal(await first.count(searched, { where: { isBig: true } }), ACTORS - 101)
  const [one, ...more] = await listed(first.list(searched, { where: { n: { gt: 6, lt: 8 } } }))
  assert.deepEqual([one?.key, one?.attributes, one?.seq, more.length], ['c-7', { n: 7, isBig: false }, 1, 0])
  await first.stop()

  const renamed = defineMachine({
    machine: counterMachine,
    version: '1',
    attributes: ({ context: { n } }) => ({ sum: n }),
  })
  const second = await start(renamed)
  await until(
    async () => (await second.count(renamed, { where: { sum: { gte: 0 } } })) === ACTORS + 1 || undefined,
  )
  await second.stop()
})

test('attributes follow the state, and an attributes function that throws fails that step', async () => {
  const runtime = await start(searched)
  const found = async (n: number) =>
    (await listed(runtime.list(searched, { where: { n } }))).map(({ key }) => key)
  const a = runtime.actor(searched, 'a')
  await a.start({ from: 1 })
  await runtime.actor(searched, 'b').start({ from: 1 })
  assert.deepEqual(await found(1), ['a', 'b'])
  await a.send({ type: 'ADD', n: 4 })
  assert.deepEqual([await found(1), await found(5)], [['b'], ['a']])
  await assert.rejects(a.send({ type: 'NOTE', text: 'odd' }), {
    code: 'StepFailed',
    message: /nothing to be said/,
  })
  assert.deepEqual((await a.getSnapshot())?.context, { n: 5, notes: [] })
  await a.send({ type: 'ADD', n: 1 })
  assert.deepEqual(await found(6), ['a'])
  await runtime.stop()
})

test('a search warns while idle actors are not indexed', async () => {
  const before = await start(plain)
  await before.actor(plain, 'a').start({ from: 1 })
  await before.stop()
  const stoppedAt = Date.now()
  await until(() => Date.now() > stoppedAt + 2 || undefined)
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => void warnings.push(message), error() {} }
  const limits = { settleAfterMs: 3_600_000 }
  await using runtime = await createRuntime({ actors: [searched], path, control: false, logger, limits })
  assert.equal(await runtime.count(searched, { where: { n: 1 } }), 0)
  assert.match(warnings.join(), /still being indexed/)
})

test('idle actors are backfilled when only a helper of the function has changed', async () => {
  for (const factor of [1, 2, 3]) {
    const scaled = defineMachine({
      machine: counterMachine,
      version: '1',
      attributes: ({ context: { n } }) => ({ n: n * factor }),
    })
    await using runtime = await start(scaled)
    if (factor === 1) await runtime.actor(scaled, 'a').start({ from: 1 })
    await until(async () => (await runtime.count(scaled, { where: { n: factor } })) === 1 || undefined)
    await runtime.actor(scaled, 'a').send({ type: 'UNHANDLED' } as never)
    assert.equal(
      await runtime.count(scaled, { where: { n: factor } }),
      1,
      'a step without a change keeps the index',
    )
  }
})

async function listed<Row>(rows: AsyncIterable<Row>): Promise<Row[]> {
  const found: Row[] = []
  for await (const row of rows) found.push(row)
  return found
}

test('after an edit and its rollback, lists and batches agree with the snapshots of idle actors', async t => {
  const before = orderWith({ on: { TOUCH: { actions: assign({ total: 6 }) } } })
  const after = orderWith({
    on: { TOUCH: { actions: assign({ total: 6 }) } },
    open: { tags: ['unpaid'], initial: 'valid', states: { valid: {} } },
  })
  const first = await start(before)
  await Promise.all(Array.from({ length: ACTORS }, (_, n) => first.actor(before, `o-${n}`).start(undefined)))
  await first.stop()
  {
    await using runtime = await start(after)
    const batch = await runtime.batch(
      'begin',
      after,
      { state: 'open.valid', prefix: 'o-9' },
      { send: { type: 'TOUCH' } },
    )
    assert.deepEqual(await batch.output(), { matched: 11, applied: 11, skipped: 0, failed: 0 })
    for (const query of [{ state: 'open.valid' }, { tag: 'unpaid' }])
      assert.equal(await runtime.count(after, query), ACTORS)
    for await (const { key, value } of runtime.list(after, { order: 'newest', state: 'open.valid' }))
      assert.deepEqual(value, (await runtime.actor(after, key).getSnapshot())!.value)
    const journal = openJournal({ path, readOnly: true })
    t.after(() => journal.close())
    const view = offlineView('order/o-1', undefined, { journal, limits, bindings: undefined })!
    assert.equal(Object(view.context).total, 5, 'the record is still read as that of a machine')
  }
  await using runtime = await start(before)
  const batch = await runtime.batch('none', before, { tag: 'unpaid', prefix: 'o-1' }, { terminate: 'a test' })
  assert.equal((await batch.output()).matched, 0)
})

test("a backfill hands Temporal values to the writer's thread", async () => {
  const before = await start(plain)
  await before.actor(plain, 'a').start({ from: 7 })
  await before.stop()

  const dated = defineMachine({
    machine: counterMachine,
    version: '1',
    attributes: ({ context: { n } }) => ({ due: new Temporal.PlainDate(2027, 3, n) }),
  })
  await using runtime = await createRuntimeWithThread({ actors: [dated], path, control: false })
  const where = { due: Temporal.PlainDate.from('2027-03-07') }
  const found = await until(async () => (await listed(runtime.list(dated, { where })))[0])
  assert.ok(found.attributes.due.equals(where.due))
})
