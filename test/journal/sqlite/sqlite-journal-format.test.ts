/** A journal keeps the schema of 2.0 until it may contain format 14, and its copies have the same schema. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { CheckpointFiles, commitForm, openJournal } from '#journal/index.ts'
import { SCHEMA_OF_2_0, SCHEMA_OF_FORMAT_14, schemaAt } from '#test/support/earlier-schemas.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

function setUp(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const maker = new CommitMaker()
  return {
    at: (name: string) => join(path, name),
    commitOf: (format: number | undefined) => ({ ...maker.make([{ address: 'order/1' }]), format }),
  }
}

test('the first commit of format 14 raises the schema, and no later commit lowers it', async t => {
  const { at, commitOf } = setUp(t)
  const journal = openForTest(at('data'))
  const reader = openJournal({ path: at('data'), readOnly: true })
  const seen = []
  for (const [index, format] of [undefined, 13, 14, 13, undefined].entries()) {
    await journal.append(commitOf(format))
    copyJournal(at('data'), at(`killed-${index}`))
    seen.push([journal.format, reader.format, schemaAt(at(`killed-${index}`))])
  }
  reader.close()
  journal.close()
  const [before, after] = [
    [13, 13, SCHEMA_OF_2_0],
    [14, 14, SCHEMA_OF_FORMAT_14],
  ]
  assert.deepEqual(seen, [before, before, after, after, after])
})

test("a standby's journal and its checkpoints get the format of the commits in the log", async t => {
  const { at, commitOf } = setUp(t)
  const files = new CheckpointFiles()
  t.after(() => files.close())
  const standby = openForTest(at('standby'), { durability: 'normal', ownThread: true })
  const seen = []
  for (const format of [13, 14]) {
    const logged = commitForm.unpack(commitForm.writer().pack(commitOf(format)))
    const commit = logged.whole(() => undefined, { stream: 'JOURNAL', shard: 0 })
    await standby.append(commit, { incarnation: 1, sequence: format, hash: 'h' })
    standby.flush()
    const metadata = await files.pack(at('standby'), at('checkpoint'))
    mkdirSync(at(`from-${format}`))
    await files.unpack(at('checkpoint'), metadata, at(`from-${format}`))
    seen.push([schemaAt(at('standby')), metadata.schema, schemaAt(at(`from-${format}`))])
  }
  standby.close()
  assert.deepEqual(seen, [Array(3).fill(SCHEMA_OF_2_0), Array(3).fill(SCHEMA_OF_FORMAT_14)])
})

test('a compaction keeps the format, also one that is raised after the file was copied', async t => {
  const { at, commitOf } = setUp(t)
  const journal = openForTest(at('data'), { ownThread: true, limits: { compactInPlaceBytesMax: 1 } })
  await journal.append(commitOf(13))
  await journal.compact()
  assert.equal(schemaAt(at('data')), SCHEMA_OF_2_0)
  journal.aroundCompaction = async rewrite => {
    await journal.append(commitOf(14))
    await rewrite()
  }
  await journal.compact()
  journal.close()
  assert.equal(schemaAt(at('data')), SCHEMA_OF_FORMAT_14)
})
