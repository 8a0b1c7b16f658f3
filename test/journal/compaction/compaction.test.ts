/** Compaction by copying, concurrent with commits and readers; and the reuse of space without compaction. */

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import type { SetupError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { runToCompletion } from '#journal/common/query.ts'
import { fileBytes } from '#journal/files/database.ts'
import { openJournal, type WriterOptions } from '#journal/index.ts'
import { isSoak, slowTest } from '#test/support/effort.ts'
import { CommitMaker, remove } from '#test/support/journal-commits.ts'
import { assertSameAsModel } from '#test/support/journal-comparison.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { until } from '#test/support/until.ts'

const BY_COPY = {
  ownThread: true,
  limits: { compactInPlaceBytesMax: 1, backlogSegmentsMax: 4, copyBufferCommitsMax: 8 },
}
const ROOTS = Array.from({ length: 200 }, (_, n) => `order/${n}`)

async function filled(t: TestContext, options: Partial<WriterOptions>) {
  const { path, remove } = temporaryDirectory()
  const [journal, model, maker] = [
    openForTest(join(path, 'data'), options),
    new MemoryJournal(),
    new CommitMaker(),
  ]
  t.after(() => {
    journal.close()
    remove()
  })
  const commit = maker.make(
    ROOTS.map(address => ({ address, index: { hasWork: true }, event: { type: 'x'.repeat(5_000) } })),
  )
  for (const one of [journal, model]) await one.append(commit)
  return { journal, model, maker, path, file: join(path, 'data', 'journal.db') }
}

for (const durability of ['full', 'normal'] as const)
  slowTest(`compaction allows commits, removals, lists and a backup (durability ${durability})`, async t => {
    const { journal, model, maker, path } = await filled(t, { ...BY_COPY, durability })
    const [listing, pendingWork] = [journal.listing({ after: 'order/1', limit: 500 }), journal.pendingWork()]
    assert.equal(listing.next().done, false)
    assert.equal(pendingWork.next(2).length, 2)
    let isDone = false
    const done = Promise.all([journal.compact(), journal.backup(join(path, 'backup'))]).finally(() => {
      isDone = true
    })
    for (let sequence = 1; !isDone; sequence++) {
      const removals = { roots: ['order/0'], bases: [], isErasure: false }
      const commit = maker.make(
        [{ address: 'order/0' }, { address: 'order/1' }],
        sequence % 7 === 0 ? { removals } : {},
      )
      for (const one of [journal, model]) await one.append(commit, { incarnation: 1, sequence, hash: '' })
      await new Promise(resolve => setTimeout(resolve, isSoak || sequence < 50 ? 1 : 10))
    }
    await done
    assert.equal(runToCompletion(listing).length, ROOTS.length - 2)
    assert.equal(pendingWork.next(500).length, ROOTS.length - 2)
    assertSameAsModel(journal, model, ROOTS.slice(0, 3))
    journal.close()
    const again = openForTest(join(path, 'data'))
    assertSameAsModel(again, model, ROOTS.slice(0, 3))
    assert.deepEqual([again.verifyChain(), again.logPosition], [model.position, model.logPosition])
    again.close()
  })

slowTest('the file shrinks by itself when most of it is free', async t => {
  const { journal, file } = await filled(t, {
    ...BY_COPY,
    limits: { ...BY_COPY.limits, compactFreeBytesMin: 1 },
  })
  const { bytesAfter } = await journal.compact()
  await remove(journal, { roots: ROOTS.slice(1) })
  journal.materialize()
  await until(async () => fileBytes(file) < bytesAfter / 4 || undefined)
  assert.equal(journal.entries('order/0', 0, 9).length, 1)
})

test('a copy that does not fit the disk asks for its own size and two write-ahead logs', async t => {
  const { journal } = await filled(t, BY_COPY)
  const statfs = t.mock.method(fs, 'statfsSync', () => ({ bavail: 0, bsize: 4_096 }))
  syncBuiltinESMExports()
  t.after(() => {
    statfs.mock.restore()
    syncBuiltinESMExports()
  })
  await assert.rejects(journal.compact(), ({ message, details }: SetupError) => {
    assert.match(message, /Erase and compact need \d+ MB of free space$/)
    assert.equal(details.bytesToCompact, Number(details.needed) + 2 * limits.walBytesMax)
    return true
  })
})

slowTest('compaction is refused while a reader has the file open; commits still work', async t => {
  const { journal, maker, path } = await filled(t, BY_COPY)
  const reader = openJournal({ path: join(path, 'data'), readOnly: true })
  await assert.rejects(journal.compact(), { code: 'DirectoryHeld', message: /another program has it open/ })
  await journal.append(maker.make([{ address: 'order/1' }]))
  assert.equal(reader.position, ROOTS.length + 1)
  reader.close()
  await journal.compact()
})

test('removed commits leave one row; the chain still shows a changed byte or a missing commit', async t => {
  const { journal, maker, file } = await filled(t, {})
  for (let n = 0; n < 30; n++) await journal.append(maker.make([{ address: 'order/1' }]))
  await remove(journal, { roots: ROOTS.slice(1) })
  journal.materialize()
  assert.equal(journal.verifyChain(), maker.position)
  const db = new Database(file)
  assert.deepEqual(db.prepare('SELECT number FROM segment').pluck().all(), [1, 32])
  db.exec("UPDATE segment_entries SET bytes = CAST(bytes || 'x' AS BLOB)")
  assert.throws(() => journal.verifyChain(), /do not match their hash/)
  db.exec('DELETE FROM segment WHERE number = 1')
  assert.throws(() => journal.verifyChain(), /preceding segment \d+ is missing/)
  db.close()
})
