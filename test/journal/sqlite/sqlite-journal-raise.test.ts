/** A raise of the format rebuilds indexes, which takes seconds in a large journal. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import Database from 'better-sqlite3'
import { CURRENT_FORMAT, OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

test('the calling thread goes on while the writer raises the format', async t => {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path, { ownThread: true })
  const other = new Database(join(path, 'journal.db'))
  t.after(() => {
    other.close()
    journal.close()
    remove()
  })
  // The raise needs the write lock, which this thread can release only if it is not blocked.
  other.exec('BEGIN IMMEDIATE')
  const raised = journal.raiseFormat(CURRENT_FORMAT)
  await nextTurn()
  assert.equal(journal.format, OLDEST_WRITTEN_FORMAT)
  other.exec('ROLLBACK')
  await raised
  assert.equal(journal.format, CURRENT_FORMAT)
})
