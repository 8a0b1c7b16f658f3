/** Slices of materialization: long while no commit waits, short when one does. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { limits } from '../../../../actors/limits/limits.js'
import { connect } from '../../../../journal/files/database.js'
import { journalFiles } from '../../../../journal/files/directory.js'
import { packSegment } from '../../../../journal/segment/segment.js'
import { migrate } from '../../../../journal/sqlite/tables/schema.js'
import { Writer } from '../../../../journal/sqlite/writer/writer.js'
import { CommitMaker, noise } from '../../../support/journal-commits.js'
import { temporaryDirectory, walSize } from '../../../support/journal-files.js'

const ACTORS = 2_000

/** Materializes actors with random keys. Returns the most actors that one slice wrote, and the bytes of all slices. */
function materialized(t: TestContext, isAwaited: boolean) {
  const { path, remove } = temporaryDirectory()
  const files = journalFiles(path)
  const db = connect(files.journal, { readOnly: false, durability: 'normal', bytesMax: undefined })
  migrate(db, files.journal, false)
  const deps = { ...files, db, limits, notify: () => {}, isAwaited: () => isAwaited }
  const writer = new Writer({ ...deps, durability: 'normal' })
  t.after(() => {
    writer.close()
    db.close()
    remove()
  })
  const keyOf = (n: number) => Buffer.from(noise(16, `${n}`)).toString('hex')
  const applied = Array.from({ length: ACTORS }, (_, n) => ({ address: `order/${keyOf(n)}` }))
  writer.commit([packSegment(1, new CommitMaker().make(applied))], undefined)
  writer.materialize()
  const count = db.prepare('SELECT count(*) FROM actor').pluck()
  const before = walSize(path)
  let most = 0
  for (let written = 0; written < ACTORS; written = count.get() as number) {
    assert.ok(writer.work())
    most = Math.max(most, (count.get() as number) - written)
  }
  return { most, bytes: walSize(path) - before }
}

test('a waiting commit ends a slice early, and longer slices write less than half the bytes', t => {
  const [short, long] = [materialized(t, true), materialized(t, false)]
  assert.ok(short.most <= limits.settleSliceEntriesMax, `${short.most} actors`)
  assert.ok(long.bytes < short.bytes / 2, `${long.bytes} and ${short.bytes} bytes`)
})
