/** `perdure doctor` on a data directory, with its runtime running and at rest. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { openDatabase } from '#journal/files/database.ts'
import { type AnyDefinition, activity, createRuntime, defineMachine } from '#runtime/index.ts'
import { spaceFinding } from '#runtime/tools/cli/doctor/directory-findings.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'
import { cart, order } from './shop.ts'
import { shop } from './terminal.ts'

function directory(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return {
    path,
    start: (...actors: AnyDefinition[]) => createRuntime({ actors, path, logger: listeningLogger() }),
    /** The exit code, and severity and text by subject. */
    async doctor(...args: string[]) {
      const { code, stdout, stderr } = await perdure(undefined, 'doctor', '--path', path, '--json', ...args)
      assert.equal(stderr, '')
      const findings = stdout
        .trim()
        .split('\n')
        .map(line => JSON.parse(line))
      return {
        code,
        ...Object.fromEntries(findings.map(one => [one.about, `${one.severity}: ${one.found}`])),
      }
    },
  }
}

test('dead letters, quarantined actors and retrying activities are reported, running and at rest', async t => {
  const { path, start, doctor } = directory(t)
  const call = activity(() => Promise.reject(new Error('down')), {
    retry: { attempts: 5, initialMs: 600_000, maxMs: 600_000 },
  })
  const machine = createMachine({ invoke: { src: 'call' } }, { actors: { call } })
  const caller = defineMachine({ type: 'caller', version: '1', machine, create: () => undefined })
  await using runtime = await start(order, cart, caller)
  await runtime.actor(cart, 'c-1').send({ type: 'add', item: 'tea' })
  const well = await perdure(undefined, 'doctor', '--path', path)
  assert.equal(well.code, 0)
  assert.match(well.stdout, /^good +runtime +running, pid \d+/m)
  assert.doesNotMatch(well.stdout, /^(poor|bad|note)/m)

  await runtime.actor(order, 'o-1').start({ customer: 'ann', amount: 1 })
  await makeDeadLetter(runtime, 'order/o-1', { type: 'BREAK' })
  await perdure(path, 'quarantine', 'cart/c-1', 'a test')
  await runtime.actor(caller, 'a').start(undefined)
  await until(async () => (await runtime.count(caller, { retrying: true })) || undefined)
  const running = await doctor()
  await runtime.stop()
  const atRest = await doctor()
  for (const found of [running, atRest]) {
    assert.equal(found.code, 0)
    assert.match(found.journal, /^ok: intact up to position \d+/)
    assert.match(found.disk, /^ok: [\d,]+ bytes free; commits need/)
    assert.match(found['dead letters'], /^warning: 1, the oldest from/)
    assert.equal(found['quarantined actors'], 'warning: 1 (cart/c-1)')
    assert.equal(found['retrying activities'], 'warning: 1 (caller/a)')
  }
  assert.equal(atRest.runtime, 'info: not running')
  assert.match(atRest.versions, /^info: not compared/)
})

test('a missing version is bad, by the running runtime or by --actors', async t => {
  const { start, doctor } = directory(t)
  const first = defineMachine({
    type: 'cart',
    version: '0',
    machine: createMachine({}),
    create: () => undefined,
  })
  const before = await start(first)
  await before.actor(first, 'c-1').start(undefined)
  await before.stop()
  await using runtime = await start(cart)
  const running = await doctor()
  await runtime.stop()
  for (const found of [running, await doctor('--actors', shop)])
    assert.deepEqual([found.code, found.versions], [1, 'error: no definition of cart@0 (1 active)'])
})

test('the actors of an edited definition without a version do not count as those of a removed version', async t => {
  const { path, start, doctor } = directory(t)
  const ended = { initial: 'over', states: { over: { type: 'final' as const } } }
  const first = defineMachine({ type: 'ticket', machine: createMachine(ended), retainMs: '1d' })
  const runtime = await start(first)
  await runtime.actor(first, 't').start(undefined)
  await runtime.stop()
  const edited = join(path, 'edited.mjs')
  writeFileSync(
    edited,
    `import { createMachine } from '${import.meta.resolve('xstate')}'
     import { defineMachine } from '${import.meta.resolve('#runtime/index.ts')}'
     const machine = createMachine({ initial: 'open', states: { open: {} } })
     export const ticket = defineMachine({ type: 'ticket', machine, retainMs: '1d' })`,
  )
  const found = await doctor('--actors', edited)
  assert.match(found.journal, /^ok/)
  assert.doesNotMatch(JSON.stringify(found), /not under 'previous'/)
})

test('a damaged record is poor; a damaged commit and a lost end are bad; no journal is wrong input', async t => {
  const { path, start, doctor } = directory(t)
  assert.equal((await perdure(undefined, 'doctor', '--path', path)).code, 2)
  const file = join(path, 'journal.db')
  const addItems = async () => {
    await using runtime = await start(cart)
    for (const item of ['tea', 'milk']) await runtime.actor(cart, 'c-1').send({ type: 'add', item })
  }
  const change = (sql: string) => {
    const db = openDatabase(file, {})
    assert.equal(db.prepare(sql).run().changes, 1)
    db.close()
  }
  await addItems()
  const older = readFileSync(file)
  await addItems()
  change('UPDATE actor SET checksum = checksum + 1')
  const repairable = await doctor()
  assert.deepEqual(
    [repairable.code, repairable['records in the journal']],
    [0, 'warning: damaged: 1 (cart/c-1)'],
  )
  change('UPDATE segment_entries SET bytes = zeroblob(length(bytes)) WHERE number = 1')
  const damaged = await doctor()
  assert.equal(damaged.code, 1)
  assert.match(damaged.journal, /^error: .*journal\.db/)
  writeFileSync(file, older)
  const truncated = await doctor()
  assert.equal(truncated.code, 1)
  assert.match(truncated.journal, /^error: .*ends at position 3, but position 5 was committed/)
})

test('too little space to commit is bad, too little to compact is poor', () => {
  const needs = { toCommit: 100, toCompact: 1_000 }
  assert.deepEqual(
    [99, 100, 1_000].map(free => spaceFinding(free, needs).verdict),
    ['bad', 'poor', 'good'],
  )
  assert.match(spaceFinding(400, needs).advice ?? '', /free at least 600 bytes/)
})

test("a suspended actor is no quarantined one, and an action's problem has the thrown error", async t => {
  const { path, start, doctor } = directory(t)
  const fail = (): never => {
    throw new RangeError('no mail server')
  }
  const machine = createMachine({ entry: fail, after: { 1: { guard: fail } } })
  const mailer = defineMachine({ type: 'mailer', version: '1', machine })
  await using runtime = await start(mailer)
  await runtime.actor(mailer, 'a').start(undefined)
  await until(async () => (await runtime.problems()).length === 2 || undefined)
  await runtime.stop()
  const found = await doctor()
  assert.deepEqual(
    [found['suspended actors'], found['quarantined actors']],
    ['warning: 1 (mailer/a)', 'ok: none'],
  )
  assert.match(
    (await perdure(path, 'problems')).stdout,
    /ActionFailed: .*\(last: RangeError: no mail server\)/,
  )
})
