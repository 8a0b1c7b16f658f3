import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { openJournal } from '#journal/index.ts'
import { Bindings, checkDefinitions, verifyJournal } from '#runtime/core/engine/index.ts'
import { VerifyingReplay } from '#runtime/core/engine/verify/verify.ts'
import { defineMachine, type RuntimeOptions } from '#runtime/index.ts'
import { fickleDice } from '#test/support/faulty-machines.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

let outside = 0
const dice = defineMachine({
  machine: fickleDice(() => ++outside),
  version: '1',
  create: () => undefined,
  snapshotEvery: 10,
})

async function running(
  t: TestContext,
  verify: RuntimeOptions['verify'],
  path = mkdtempSync(join(tmpdir(), 'perdure-sampler-')),
) {
  const logged: { actor?: string; seq?: number }[] = []
  const runtime = await createRuntime({
    actors: [dice],
    path,
    control: false,
    metrics: true,
    limits: { digestEvery: 1, verifyEveryMs: 5, verifyPercentMax: 100, verifyRestMsMax: 5_000 },
    logger: { warn() {}, error: facts => void logged.push(facts) },
    ...(verify === undefined ? {} : { verify }),
  })
  t.after(async () => {
    await runtime.stop()
    rmSync(path, { recursive: true, force: true })
  })
  const counted = async (name: string) =>
    Number(new RegExp(`^${name}(?:{.*})? (\\d+)$`, 'm').exec(await runtime.metrics())?.[1] ?? 0)
  return { runtime, path, logged, counted }
}

test('an actor whose replay differs is logged once with its entry and counted; others are not', async t => {
  const { runtime, logged, counted } = await running(t, undefined)
  const [honest, fickle] = [runtime.actor(dice, 'honest'), runtime.actor(dice, 'fickle')]
  for (let n = 0; n < 30; n++) await honest.send({ type: 'PASS' })
  await until(async () => (await counted('perdure_verified_entries_total')) > 0 || undefined)
  assert.deepEqual(logged, [])
  // Which of the committing actors is sampled is random, so keep sending until this one is.
  let rolls = 0
  await until(async () => {
    await fickle.send({ type: 'ROLL' })
    rolls++
    return (await counted('perdure_verify_differences_total')) > 0 || undefined
  })
  const before = await counted('perdure_verified_entries_total')
  await fickle.send({ type: 'ROLL' })
  await until(async () => (await counted('perdure_verified_entries_total')) > before || undefined)
  assert.deepEqual(
    logged.map(({ actor }) => actor),
    ['dice/fickle'],
  )
  // The first entry is the actor's start, and the last was sent after the difference was found.
  const { seq = 0 } = logged[0]!
  assert.ok(seq >= 2 && seq <= rolls + 1, `entry ${seq} of ${rolls + 2}`)
})

test('entries of an earlier process, which may have had other constants, differ only for `perdure verify`', async t => {
  const first = await running(t, false)
  await first.runtime.actor(dice, 'old').send({ type: 'ROLL' })
  await first.runtime.stop()
  const { runtime, path, logged, counted } = await running(t, undefined, first.path)
  await runtime.actor(dice, 'old').send({ type: 'PASS' })
  await until(async () => (await counted('perdure_verified_entries_total')) > 0 || undefined)
  await runtime.stop()
  assert.deepEqual(logged, [])
  const journal = openJournal({ path, readOnly: true })
  const bindings = new Bindings([dice])
  checkDefinitions(bindings, journal)
  const { differences } = verifyJournal(journal, bindings, limits)
  journal.close()
  assert.equal(differences.length, 1)
})

test('with `quarantine: true`, only the actor that differs is quarantined', async t => {
  const { runtime, logged } = await running(t, { quarantine: true })
  const [honest, fickle] = [runtime.actor(dice, 'honest'), runtime.actor(dice, 'fickle')]
  await honest.send({ type: 'PASS' })
  await until(async () =>
    fickle.ask({ type: 'ROLL' }).then(
      () => undefined,
      (error: { details?: { quarantined?: string } }) =>
        /^a sample of dice\/fickle differs at entry \d+$/.test(error.details?.quarantined ?? '') || undefined,
    ),
  )
  await honest.send({ type: 'PASS' })
  assert.equal(logged.length, 1)
})

test('a long replay pauses between its entries, and lets other work run', async t => {
  const { runtime, counted } = await running(t, undefined)
  const { take } = VerifyingReplay.prototype
  const turns: number[] = []
  t.mock.method(VerifyingReplay.prototype, 'take', function (this: VerifyingReplay, entry: JournalEntry) {
    turns.push(performance.nodeTiming.uvMetricsInfo.loopCount)
    // Each entry takes longer than a slice.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2)
    return take.call(this, entry)
  })
  await Promise.all([1, 2, 3, 4].map(() => runtime.actor(dice, 'slow').send({ type: 'PASS' })))
  await until(async () => (await counted('perdure_verified_entries_total')) >= 5 || undefined)
  assert.equal(new Set(turns).size, turns.length)
})

test('with `verify: false`, nothing is replayed', async t => {
  const { runtime, logged, counted } = await running(t, false)
  const fickle = runtime.actor(dice, 'fickle')
  for (let n = 0; n < 20; n++) await fickle.send({ type: 'ROLL' })
  await new Promise(resolve => setTimeout(resolve, 50))
  assert.deepEqual([logged, await counted('perdure_verified_entries_total')], [[], 0])
})
