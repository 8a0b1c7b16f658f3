/** A small commit stores only the new ids of a record, also if the record before is only in the actor's row. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import type { Commit } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import { openJournal } from '#journal/index.ts'
import { decompressed } from '#journal/segment/compression.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

/** Returns a function that makes the next commit, in which each of these actors has one new id among its 64. */
function commitsFor(addresses: readonly string[]): () => Commit {
  const maker = new CommitMaker()
  const records = new Map<string, ActorRecord>()
  const idOf = (seq: number) => ({
    commandId: `id-${seq}`,
    payload: 'hash'.repeat(8),
    seq,
    position: seq,
    at: seq,
    handled: true,
  })
  let recent = Array.from({ length: 64 }, (_, seq) => idOf(seq))
  return () => {
    recent = [...recent.slice(1), idOf(recent.at(-1)!.seq + 1)]
    const commit = maker.make(addresses.map(address => ({ address, persistSnapshot: false })))
    const changes = commit.records.map(change => {
      const record = { ...change.record, recent }
      const idsBefore = records.get(record.address)
      records.set(record.address, record)
      return { ...change, record, ...(idsBefore && { idsBefore }) }
    })
    return { ...commit, records: changes }
  }
}

/** Commits twice with a reopening in between, and returns the bytes of a record in the second commit. */
async function bytesAfterReopening(t: TestContext, actors: number): Promise<number> {
  const directory = temporaryDirectory()
  t.after(directory.remove)
  const [path, copy] = [join(directory.path, 'data'), join(directory.path, 'crashed')]
  const next = commitsFor(Array.from({ length: actors }, (_, index) => `device/${index}`))
  const first = openForTest(path)
  await first.append(next())
  first.materialize()
  first.close()
  const journal = openForTest(path)
  const commit = next()
  await journal.append(commit)
  copyJournal(path, copy)
  journal.close()

  const crashed = openJournal({ path: copy, readOnly: true })
  for (const { record } of commit.records)
    assert.deepEqual(crashed.read(record.address)?.record.recent, record.recent)
  crashed.close()
  const db = new Database(join(copy, 'journal.db'))
  const stored = db.prepare('SELECT records FROM new_segment ORDER BY number DESC').pluck().get() as Buffer
  db.close()
  return decompressed(stored)!.length / actors
}

test('a small commit has only the new id, and a journal that is opened after a crash has all ids', async t => {
  const bytes = await bytesAfterReopening(t, 8)
  assert.ok(bytes > 0 && bytes < 500, `${bytes} bytes`)
})

test('a large commit reads no rows, and has all ids', async t => {
  const bytes = await bytesAfterReopening(t, 9)
  assert.ok(bytes > 1_000, `${bytes} bytes`)
})
