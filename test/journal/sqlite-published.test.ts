/** Where the journal reads published events from. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SegmentTable } from '#journal/sqlite/tables/segment-table.js'
import { CommitMaker, T0 } from '#test/support/journal-commits.js'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.js'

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
