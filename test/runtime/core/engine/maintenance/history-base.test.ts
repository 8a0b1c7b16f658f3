/** `keep` prunes a history whatever has been deployed, and stores no state that the actor never had. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineStore } from '#machines/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, engineFixture, entriesAt, listeningLogger } from '#test/support/engine-fixture.ts'

const DAY = 86_400_000
const address = 'points/ann'
const limits = { retentionSweepMs: DAY / 2 }

type Total = { total: number }
const addOne = ({ total }: Total) => ({ total: total + 1 })
const addTen = ({ total }: Total) => ({ total: total + 10 })

function pointsWith(keep: object, BOUGHT: (context: Total) => Total = addOne, more: object = {}) {
  const store = { context: { total: 0 }, on: { BOUGHT } }
  return defineStore({ type: 'points', version: '1', create: () => undefined, keep, store, ...more })
}

async function buy(rt: VirtualTimeRuntime, points: ReturnType<typeof pointsWith>, times = 1): Promise<void> {
  for (let n = 0; n < times; n++) await rt.actor(points, 'ann').send({ type: 'BOUGHT' })
}

const firstSeq = (rt: VirtualTimeRuntime) => entriesAt(rt, address)[0]!.seq

/** The entries after which the journal holds a snapshot or a base. */
function storedSeqs(rt: VirtualTimeRuntime): number[] {
  const { journal } = rt.engine.shard
  const seqs: number[] = []
  for (let seq = journal.read(address)!.record.seq; ; seqs.unshift(seq)) {
    const found = journal.recordAt(address, seq - 1)
    if (found === undefined) return seqs
    seq = found.seq
  }
}

test('after an edited handler, the history is cut at a snapshot, and exactly again once the edit is old', async () => {
  const [before, after] = [pointsWith({ entries: 80 }), pointsWith({ entries: 80 }, addTen)]
  await using rt = await engineFixture([before], limits)
  await buy(rt, before, 194)
  await rt.deploy({ actors: [after] })
  await rt.advance(DAY)
  assert.equal(firstSeq(rt), 111)
  assert.equal((await rt.actor(after, 'ann').getSnapshot({ atSeq: 110 }))?.context.total, 109)
  await buy(rt, after, 98)
  await rt.advance(DAY)
  assert.equal(entriesAt(rt, address).length, 80)
  assertReplays(rt)
})

test('an edit that no fingerprint sees is noticed by the next digest', async () => {
  let worth = 1
  const points = pointsWith({ entries: 80 }, ({ total }) => ({ total: total + worth }))
  await using rt = await engineFixture([points], { ...limits, digestEvery: 1_000 })
  await buy(rt, points, 194)
  worth = 10
  await rt.crash()
  await rt.advance(DAY)
  assert.equal(firstSeq(rt), 111)
  assert.equal((await rt.actor(points, 'ann').getSnapshot({ atSeq: 110 }))?.context.total, 109)
})

test('a replay that a reset cuts off from the next digest proves nothing', async () => {
  let worth = 1
  const points = pointsWith({ entries: 1 }, ({ total }) => ({ total: total + worth }))
  await using rt = await engineFixture([points], { ...limits, digestEvery: 1_000 })
  await buy(rt, points, 93)
  await rt.actor(points, 'ann').reset({ toSeq: 88, reason: 'a mistake' })
  worth = 10
  await rt.crash()
  await rt.advance(DAY)
  const base = await rt.actor(points, 'ann').getSnapshot({ atSeq: firstSeq(rt) - 1 })
  assert.equal(base?.context.total, firstSeq(rt) - 2)
})

test('a history without snapshots is cut at the last entry whose digest proves its state', async () => {
  const options = { type: 'points', version: '1', create: () => undefined } as const
  const before = defineStore({ ...options, store: { context: { total: 0 }, on: { BOUGHT: addOne } } })
  const store = { context: { total: 0 }, on: { BOUGHT: addOne, GIFTED: addTen } }
  const after = defineStore({ ...options, keep: { entries: 1 }, store })
  await using rt = await engineFixture([before], { ...limits, digestEvery: 1_000 })
  for (let n = 0; n < 80; n++) await rt.actor(before, 'ann').send({ type: 'BOUGHT' })
  await rt.deploy({ actors: [after] })
  await rt.advance(DAY)
  // Each of the first 64 entries has a digest.
  assert.equal(firstSeq(rt), 65)
})

test('a slow actor gets a snapshot in each eighth of `keep.ms`', async () => {
  const [before, after] = [pointsWith({ ms: '8d' }), pointsWith({ ms: '8d' }, addTen)]
  await using rt = await engineFixture([before], limits)
  for (let day = 0; day < 6; day++) {
    await buy(rt, before)
    await rt.advance(DAY)
  }
  await rt.deploy({ actors: [after] })
  await rt.advance(9 * DAY)
  assert.equal(entriesAt(rt, address).length, 1)
})

for (const keep of [{ entries: 160 }, { ms: '8d' }, { entries: 5, ms: '8d' }, { entries: 400, ms: '1h' }])
  test(`a busy actor holds few snapshots with ${JSON.stringify(keep)}`, async () => {
    const points = pointsWith(keep)
    await using rt = await engineFixture([points], limits)
    for (let quarter = 0; quarter < 40; quarter++) {
      await buy(rt, points, 12)
      await rt.advance(DAY / 4)
    }
    await rt.compact()
    const { length } = storedSeqs(rt)
    assert.ok(length >= 8 && length <= 13, `${storedSeqs(rt)}`)
  })

test('the snapshots in the tables stay readable while a busy actor has newer ones in memory', async () => {
  const points = pointsWith({ entries: 80 })
  await using rt = await engineFixture([points], limits)
  await buy(rt, points, 54)
  await rt.compact()
  await buy(rt, points, 20)
  assert.deepEqual(storedSeqs(rt), [10, 20, 30, 40, 50, 60, 70])
})

test('an upgraded actor is pruned without its earlier version, and one on a removed version is not', async () => {
  const v1 = pointsWith({ ms: '8d' })
  const v2 = pointsWith({ ms: '8d' }, addTen, { version: '2', previous: [v1], migrate: (old: object) => old })
  await using rt = await engineFixture([v1], limits)
  await buy(rt, v1, 20)
  for (let n = 0; n < 20; n++) await rt.actor(v1, 'bob').send({ type: 'BOUGHT' })
  await rt.deploy({ actors: [v2] })
  await rt.advance(4 * DAY)
  await rt.actor(v2, 'ann').upgrade()
  await rt.deploy({ actors: [pointsWith({ ms: '8d' }, addTen, { version: '2' })], acceptBrokenRuns: true })
  await rt.advance(5 * DAY)
  assert.equal(firstSeq(rt), 17)
  // Bob has his start, his 20 events, and the entry with which the deploy pass has suspended him.
  assert.equal(entriesAt(rt, 'points/bob').length, 22)
  assert.ok(rt.engine.shard.journal.read('points/bob')?.record.quarantine)
})

test('a history that stays beyond the slack is logged once for its type, and heals by further events', async t => {
  const logger = listeningLogger()
  const [before, after] = [pointsWith({ ms: '8d' }), pointsWith({ ms: '8d' }, addTen)]
  await using rt = await engineFixture([before], limits, logger)
  // A snapshot has the record at the end of its commit, so these bursts leave none that could be a base.
  const burst = (key: string, length: number) =>
    Promise.all(Array.from({ length }, () => rt.actor(before, key).send({ type: 'BOUGHT' })))
  await burst('within', 16)
  await rt.advance(3 * DAY)
  await Promise.all([burst('ann', 40), burst('bob', 40)])
  await rt.deploy({ actors: [after] })
  await rt.advance(9.5 * DAY)
  assert.deepEqual(logger.logged, [])
  const searches = t.mock.method(rt.engine.shard.journal, 'recordAt')
  await rt.advance(5 * DAY)
  assert.equal(searches.mock.callCount(), 0)
  assert.equal(logger.logged.length, 1)
  assert.match(logger.logged[0]!, /type 'points' stays longer than its 'keep' allows.*erase the actor/)
  await buy(rt, after)
  await rt.advance(DAY)
  assert.equal(entriesAt(rt, address).length, 1)
})
