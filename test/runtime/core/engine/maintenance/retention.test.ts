/** Finished actors are removed after the `retainMs` of their definition, and kept if it has none. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setup } from 'xstate'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { until } from '#test/support/until.ts'

const machine = setup({ types: { events: {} as { type: 'END' } } }).createMachine({
  id: 'task',
  initial: 'open',
  states: { open: { on: { END: 'closed' } }, closed: { type: 'final' } },
})

test('a finished actor is removed after retainMs, an active actor never', async () => {
  const task = defineMachine({ machine, version: '1', retainMs: 3_600_000 })
  const kept = defineMachine({ machine, type: 'kept', version: '1' })
  await using runtime = await createTestRuntime({ actors: [task, kept] })
  const [ended, open] = [runtime.actor(task, 'ended'), runtime.actor(task, 'open')]
  const forGood = runtime.actor(kept, 'ended')
  for (const actor of [ended, open, forGood]) await actor.start(undefined)
  for (const actor of [ended, forGood]) await actor.send({ type: 'END' })

  await runtime.advance(3_500_000)
  assert.equal((await ended.getSnapshot())?.status, 'done')
  await runtime.advance(200_000)
  assert.equal(await ended.getSnapshot(), undefined)
  for await (const entry of ended.history()) assert.fail(`still there: ${entry.seq}`)
  assert.equal((await open.getSnapshot())?.status, 'active')
  assert.equal((await forGood.getSnapshot())?.status, 'done')

  await runtime.crash()
  assert.equal(await ended.getSnapshot(), undefined, 'it is not found again after a crash')
  const { created, snapshot } = await ended.start(undefined)
  assert.deepEqual([created, snapshot.seq], [true, 1], 'the key may be used again')
})

test('the bytes of an expired actor leave the files without a call to erase', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-retention-'))
  t.after(() => rmSync(path, { recursive: true }))
  const task = defineMachine({ machine, version: '1', retainMs: 1 })
  const limits = { retentionSweepMs: 20, retentionEraseMs: 100 }
  await using runtime = await createRuntime({ actors: [task], path, limits })
  const [expiring, staying] = [runtime.actor(task, 'of-a-person'), runtime.actor(task, 'staying')]
  await Promise.all([expiring.start(undefined), staying.start(undefined)])
  assert.notDeepEqual(filesWith(path, 'of-a-person'), [])
  await expiring.send({ type: 'END' })
  await until(() => filesWith(path, 'of-a-person').length === 0 || undefined)
  assert.equal((await staying.getSnapshot())?.status, 'active')
})

test('the bytes of an actor that expired before a restart leave the files too', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-retention-'))
  t.after(() => rmSync(path, { recursive: true }))
  const task = defineMachine({ machine, version: '1', retainMs: 1 })
  const start = (retentionEraseMs: number) =>
    createRuntime({ actors: [task], path, limits: { retentionSweepMs: 20, retentionEraseMs } })
  {
    await using runtime = await start(Number.MAX_SAFE_INTEGER)
    const expiring = runtime.actor(task, 'of-a-person')
    await expiring.start(undefined)
    await expiring.send({ type: 'END' })
    await until(async () => (await expiring.getSnapshot()) === undefined || undefined)
  }
  assert.notDeepEqual(filesWith(path, 'of-a-person'), [])
  {
    await using _ = await start(1)
    await until(() => filesWith(path, 'of-a-person').length === 0 || undefined)
  }
  await using runtime = (await start(1)) as EmbeddedRuntime
  assert.equal(runtime.shard.journal.removedSince, Number.POSITIVE_INFINITY, 'it is not erased again')
})

test('while the journal lags behind the removals, expired actors are removed slowly', async t => {
  const task = defineMachine({ machine, version: '1', retainMs: 1_000 })
  await using runtime = await engineFixture([task], { retentionSweepMs: 100 })
  const tasks = Array.from({ length: 500 }, (_, n) => runtime.actor(task, `t-${n}`))
  await Promise.all(tasks.map(one => one.start(undefined).then(() => one.send({ type: 'END' }))))
  const { journal } = runtime.engine.shard
  const lagging = t.mock.method(journal, 'backlog', () => ({
    segments: 1,
    bytes: 1,
    since: 0,
    removed: 10_000,
  }))

  await runtime.advance(1_200)
  const left = await runtime.count(task)
  assert.ok(left > 400 && left < 500, `${left} are left`)
  lagging.mock.restore()
  await runtime.advance(200)
  assert.equal(await runtime.count(task), 0)
})

test('while the journal lags, as many actors are removed as have just ended, up to a limit', async t => {
  const ending = setup({}).createMachine({
    id: 'task',
    initial: 'closed',
    states: { closed: { type: 'final' } },
  })
  const task = defineMachine({ machine: ending, version: '1', retainMs: 1 })
  await using runtime = await engineFixture([task], { retentionSweepMs: 1_000 })
  await runtime.advance(1)
  const backlog = { segments: 1, bytes: 1, since: 0, removed: 10_000 }
  t.mock.method(runtime.engine.shard.journal, 'backlog', () => backlog)
  await Promise.all(Array.from({ length: 2_400 }, (_, n) => runtime.actor(task, `t-${n}`).start(undefined)))

  await runtime.advance(1_200)
  // The limit is 2,048. After that, one actor is removed every few milliseconds.
  const removed = 2_400 - (await runtime.count(task))
  assert.ok(removed >= 2_048 && removed < 2_150, `${removed} were removed`)
})
