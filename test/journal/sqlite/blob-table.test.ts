/** A blob counts as referenced from the commit that names it on, before that commit has become rows. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { asStored } from '#actors/codec/blob.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

const [NAMED, OTHER] = ['a'.repeat(64), 'b'.repeat(64)]
const event = { type: 'PUT', item: asStored(new Blob(['content']), NAMED) }

function setUp(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  return journal
}

test('a blob that only a recent entry names is referenced', async t => {
  const journal = setUp(t)
  await journal.append(new CommitMaker().make([{ address: 'shelf/a', event }]))
  assert.deepEqual(journal.blobs.unreferenced([NAMED, OTHER]), [OTHER])
})

test('a blob that only a pending command names is referenced', async t => {
  const journal = setUp(t)
  const command = { kind: 'message', commandId: 'c', target: 'shelf/a', event } as const
  await journal.append(new CommitMaker().make([], { pending: [command] }))
  assert.deepEqual(journal.blobs.unreferenced([NAMED, OTHER]), [OTHER])
})
