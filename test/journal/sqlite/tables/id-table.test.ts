/** The index of ids, compared with the journal in memory, and its place in the schema. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import * as fc from 'fast-check'
import type { Commit } from '#actors/model/commit.ts'
import { CheckpointFiles, openJournal } from '#journal/index.ts'
import { OLDEST_WRITTEN_SCHEMA } from '#journal/sqlite/tables/schema.ts'
import { revertToSchema } from '#test/support/earlier-schemas.ts'
import { fewRuns } from '#test/support/effort.ts'
import { CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const HOUR = 3600_000
const ADDRESSES = ['order/1', 'order/1/pay', 'order/10']
const IDS = ['a', 'b', 'c'.repeat(200), `${'c'.repeat(199)}d`]

function directory(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

/** A commit of one step that moves these ids. */
function moving(maker: CommitMaker, address: string, ids: readonly string[], at = T0, forMs = HOUR): Commit {
  const commit = maker.make([{ address }])
  const { seq, position } = commit.entries[0]!
  const command = (commandId: string) => ({ commandId, payload: 'p', seq, position, at, handled: true })
  return { ...commit, at, ids: ids.map(id => ({ address, command: command(id), expiresAt: at + forMs })) }
}

function single(path: string, sql: string): unknown {
  const db = new Database(join(path, 'journal.db'))
  try {
    return db.prepare(sql).pluck().get()
  } finally {
    db.close()
  }
}

test('ids are found alike before and after removals, materializations and crashes', async t => {
  const root = directory(t)
  const action = fc.oneof(
    { weight: 3, arbitrary: fc.record({ address: fc.constantFrom(...ADDRESSES), ids: fc.subarray(IDS) }) },
    { weight: 2, arbitrary: fc.constantFrom(...(['remove', 'materialize', 'crash'] as const)) },
  )
  let copies = 0
  const property = fc.property(fc.array(action, { minLength: 8, maxLength: 20 }), async actions => {
    const [maker, model] = [new CommitMaker(), new MemoryJournal()]
    const options = {
      durability: 'normal',
      limits: { backlogSegmentsMax: 4, materializeSliceEntriesMax: 1 },
    } as const
    let path = join(root, `${copies++}`)
    let journal = openForTest(path, options)
    for (const one of actions) {
      if (one === 'materialize') journal.materialize()
      else if (one === 'crash') {
        const copy = join(root, `${copies++}`)
        copyJournal(path, copy)
        journal.close()
        path = copy
        journal = openForTest(path, options)
      } else {
        const removals = { roots: ['order/1'], bases: [], isErasure: false }
        const commit = one === 'remove' ? maker.make([], { removals }) : moving(maker, one.address, one.ids)
        for (const to of [journal, model]) await to.append(commit)
      }
      for (const address of ADDRESSES)
        for (const id of IDS) assert.deepEqual(journal.indexedId(address, id), model.indexedId(address, id))
    }
    journal.close()
  })
  await fc.assert(property, { seed: 35, numRuns: fewRuns(200) })
})

test('expired ids are deleted, but not by the first commits after an outage', async t => {
  const path = directory(t)
  const [journal, maker] = [openForTest(path), new CommitMaker()]
  t.after(() => journal.close())
  const rowsAfter = async (commit: Commit) => {
    await journal.append(commit)
    journal.materialize()
    return single(path, 'SELECT count(*) FROM command_id')
  }
  const many = Array.from({ length: 1_000 }, (_, index) => `${index}`)
  assert.equal(await rowsAfter(moving(maker, 'order/1', many)), 1_000)
  assert.equal(await rowsAfter(moving(maker, 'order/1', ['lasting'], T0 + 5 * HOUR)), 1_001)
  assert.equal(await rowsAfter(moving(maker, 'order/2', [], T0 + 5.1 * HOUR)), 1_001)
  assert.equal(await rowsAfter(moving(maker, 'order/2', [], T0 + 5.2 * HOUR)), 1)
})

test('a checkpoint has the ids of its tables and of its commits', async t => {
  const at = (name: string) => join(root, name)
  const root = directory(t)
  const [files, maker] = [new CheckpointFiles(), new CommitMaker()]
  const journal = openForTest(at('data'), { durability: 'normal' })
  await journal.append(moving(maker, 'order/1', ['a']), { incarnation: 1, sequence: 1, hash: 'h' })
  journal.materialize()
  await journal.append(moving(maker, 'order/1', ['b']), { incarnation: 1, sequence: 2, hash: 'h' })
  const metadata = await files.pack(at('data'), at('checkpoint'))
  journal.close()
  mkdirSync(at('copy'))
  await files.unpack(at('checkpoint'), metadata, at('copy'))
  const copy = openForTest(at('copy'))
  assert.deepEqual(
    ['a', 'b'].map(id => copy.indexedId('order/1', id)?.command.seq),
    [1, 2],
  )
  copy.close()
})

const schemaOf = (path: string) => [
  single(path, 'PRAGMA user_version'),
  single(path, "SELECT count(*) FROM sqlite_schema WHERE name = 'command_id'"),
]

test('a journal of schema 12 is read as it is, and is migrated when it is opened', async t => {
  const path = directory(t)
  const maker = new CommitMaker()
  const old = openForTest(path)
  await old.append(maker.make([{ address: 'order/1' }]))
  old.close()
  revertToSchema(path, 12)
  const reader = openJournal({ path, readOnly: true })
  assert.deepEqual([reader.read('order/1')?.record.seq, reader.indexedId('order/1', 'a')], [1, undefined])
  reader.close()
  assert.deepEqual(schemaOf(path), [12, 0])
  const journal = openForTest(path)
  assert.deepEqual([schemaOf(path), journal.read('order/1')?.record.seq], [[OLDEST_WRITTEN_SCHEMA, 1], 1])
  journal.close()
})
