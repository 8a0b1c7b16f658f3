import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { CheckpointFiles } from '#journal/index.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

function journalFor(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  return journal
}

test('a scan yields a command that was sent to another shard, under its sender', async t => {
  const journal = journalFor(t)
  const event = { type: 'MAIL', to: 'ann@example.com' }
  const sent = [{ kind: 'message', commandId: 'c', sender: 'order/1', target: 'mailer/1', event }] as const
  await journal.append({ ...new CommitMaker().make([{ address: 'order/1' }]), sent })
  const found = [...journal.storedData(undefined)].flatMap(item =>
    'place' in item && item.place === 'sent'
      ? [[item.address, (item.value as { event: unknown }).event]]
      : [],
  )
  assert.deepEqual(found, [['order/1', event]])
})

test('a scan reads all of a journal that has no commit after a checkpoint without history', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const [original, file, copy] = [join(path, 'original'), join(path, 'checkpoint'), join(path, 'copy')]
  const maker = new CommitMaker()
  const journal = openForTest(original)
  for (const sequence of [1, 2, 3])
    await journal.append(maker.make([{ address: 'order/1' }]), { incarnation: 1, sequence, hash: 'h' })
  // Closing materializes the commits, so the checkpoint keeps none of them.
  journal.close()
  const files = new CheckpointFiles()
  mkdirSync(copy)
  await files.unpack(file, await files.pack(original, file, { withHistory: false }), copy)
  using restored = openForTest(copy)
  const scanned = [...restored.storedData(undefined)]
  assert.deepEqual(
    scanned.filter(item => 'unread' in item),
    [],
  )
  assert.deepEqual(
    new Set(scanned.flatMap(item => ('place' in item ? item.place : []))),
    new Set(['state', 'snapshot']),
  )
})

test('a scan ends with the commits since its start, but does not follow new commits forever', async t => {
  const journal = journalFor(t)
  const maker = new CommitMaker()
  const append = () => journal.append(maker.make([{ address: 'order/1' }]))
  await append()
  const seqs: number[] = []
  const readPage = (cursor: string | undefined) => {
    for (const item of journal.storedData(cursor)) {
      if ('cursor' in item) return item.cursor
      if ('place' in item && item.place === 'history') seqs.push((item.value as { seq: number }).seq)
    }
    return undefined
  }
  for (let cursor = readPage(undefined); cursor !== undefined; cursor = readPage(cursor)) {
    await append()
    assert.ok(journal.position < 100, 'the scan does not end')
  }
  assert.deepEqual(seqs.slice(0, 3), [1, 2, 3])
})
