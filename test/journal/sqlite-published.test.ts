/** Where the journal reads published events from. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SegmentTable } from '#journal/sqlite/tables/segment-table.ts'
import { SegmentCleaner } from '#journal/sqlite/writer/segment-cleaner.ts'
import { CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

test('the events of commits that are not materialized come from memory, after those of the file', async t => {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  const maker = new CommitMaker()
  for (const position of [1, 2, 3, 4]) {
    const published = [{ address: 'order/1', seq: position, position, at: T0, event: { type: 'PAID' } }]
    await journal.append(maker.make([{ address: 'order/1' }], { published }))
    if (position === 2) journal.materialize()
  }
  const { mock } = t.mock.method(SegmentTable.prototype, 'readEntries')
  const positionsAfter = (after: number) =>
    [...journal.published(after)].flatMap(({ published }) => published.map(({ position }) => position))

  assert.deepEqual([2, 3, 4].map(positionsAfter), [[3, 4], [4], []])
  assert.equal(mock.callCount(), 0)
  assert.deepEqual(positionsAfter(0), [1, 2, 3, 4])
  assert.equal(mock.callCount(), 2)
})

test("a removed actor's events are left out at once, but not those of the next actor at its address", async t => {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  const maker = new CommitMaker()
  function publish(address: string) {
    const published = [{ address, seq: 1, position: journal.position + 1, at: T0, event: { type: 'PAID' } }]
    return journal.append(maker.make([{ address }], { published }))
  }
  const positions = () => [...journal.published(0)].flatMap(one => one.published.map(event => event.position))
  await publish('order/1')
  await publish('order/2')
  journal.materialize()
  await publish('order/1')
  await journal.append(maker.make([], { removals: { roots: ['order/1'], bases: [], isErasure: false } }))
  await publish('order/1')
  assert.deepEqual(positions(), [2, 4])

  t.mock.method(SegmentCleaner.prototype, 'slice', function (this: SegmentCleaner, materialized: number) {
    this.cleanedUpTo = materialized
    return false
  })
  journal.materialize()
  assert.equal(journal.backlog().segments, 0)
  assert.deepEqual(positions(), [2, 4], 'while the segments still have the entries')
})
