import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import Database from 'better-sqlite3'
import { checkIntegrity } from '#journal/backup/integrity.ts'
import { openJournal } from '#journal/index.ts'
import { OLDEST_WRITTEN_SCHEMA, schemaVersion } from '#journal/sqlite/tables/schema.ts'
import { revertToSchema } from '#test/support/earlier-schemas.ts'
import { CommitMaker, remove, T0 } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { refusal } from '#test/support/journal-refusal.ts'
import { schema1 } from '../schema-1.fixture.ts'

let directory: ReturnType<typeof temporaryDirectory>
beforeEach(() => {
  directory = temporaryDirectory()
})
afterEach(() => directory.remove())

describe('a journal of an older schema', () => {
  const makeOld = () => {
    onDatabase(db => {
      db.exec(schema1.sql)
      db.pragma(`application_id = ${schema1.applicationId}`)
      db.pragma('user_version = 1')
    })
    writeFileSync(join(directory.path, 'high-water'), schema1.highWater)
  }

  it('is migrated when it is opened, and keeps all its data', async () => {
    makeOld()
    const journal = openForTest(directory.path)
    assert.equal(journal.position, 7)
    assert.equal(journal.verifyChain(), 7)
    assert.equal(journal.read('order/1')?.record.seq, 4)
    assert.deepEqual(
      journal.entries('order/1', 0, 10).map(({ command }) => command.kind === 'message' && command.event),
      [...[1, 2, 3].map(i => ({ type: 'STEP', i, on: new Date(T0) })), { type: 'LAST' }],
    )
    assert.equal(journal.recordAt('order/1', 2)?.seq, 2)
    const [letter, ...more] = journal.deadLetters(undefined, 10)
    assert.deepEqual([letter?.id, more], ['000000000000-0001', []])
    assert.deepEqual(journal.deadLetter('000000000000-0001'), letter)
    assert.deepEqual(
      journal.counts().map(({ type, version, status, count }) => `${type}@${version} ${status} ${count}`),
      ['order@v1 active 1', 'stock@v1 active 1'],
    )
    assert.equal(journal.pending().length, 1)
    assert.equal(journal.putMetadataOnce('order', 'v1', 'other'), 'f1')
    await journal.append(new CommitMaker(7).make([{ address: 'order/new' }]))
    journal.close()
    onDatabase(db => {
      assert.equal(db.pragma('user_version', { simple: true }), OLDEST_WRITTEN_SCHEMA)
      assert.equal(db.prepare(`SELECT count(*) FROM history WHERE address = 'order/1'`).pluck().get(), 4)
    })
  })

  it('gives the same query results before and after its rows are indexed', async () => {
    makeOld()
    const journal = openForTest(directory.path)
    const found = () =>
      [
        {},
        { state: 'idle', type: 'stock' },
        { tag: 'open' },
        { status: 'done' as const },
        { retrying: false },
        { idleSince: T0 + 5 },
      ].map(query => {
        const addresses = journal.list({ ...query, limit: 10 }).map(({ address }) => address)
        assert.equal(journal.count(query), addresses.length)
        return addresses
      })
    const counts = journal.counts()
    const before = found()
    assert.deepEqual(before.slice(0, 2), [['order/1', 'stock/a'], ['stock/a']])
    const left = () =>
      onDatabase(db => {
        assert.equal(db.prepare('SELECT count(*) FROM actor WHERE kind IS NULL').pluck().get(), 0)
        assert.equal(db.prepare('SELECT sum(count) FROM actor_count').pluck().get(), 0)
      })
    assert.throws(left)
    journal.materialize()
    left()
    assert.deepEqual(found(), before)
    assert.deepEqual(journal.counts(), counts)
    await remove(journal, { roots: ['order/1'] })
    assert.deepEqual(found()[0], ['stock/a'])
    assert.deepEqual(journal.counts(), counts.slice(1))
    journal.close()
  })

  it('from the first release is readable without migration', async () => {
    const writer = openForTest(directory.path)
    await writer.append(new CommitMaker(0).make([{ address: 'order/1' }, { address: 'stock/a' }]))
    writer.materialize()
    writer.close()
    revertToSchema(directory.path, 11)
    onDatabase(db => {
      db.exec(WITHOUT_LISTS)
      db.pragma('user_version = 9')
    })
    const reader = openJournal({ path: directory.path, readOnly: true })
    const addresses = reader.list({ status: 'active', limit: 10 }).map(({ address }) => address)
    assert.deepEqual(addresses, ['order/1', 'stock/a'])
    assert.equal(reader.count({ type: 'order' }), 1)
    assert.equal(reader.read('order/1')?.record.seq, 1)
    assert.equal(reader.entries('order/1', 0, 10).length, 1)
    reader.close()
    assert.equal(checkIntegrity(directory.path).position, 2)
    onDatabase(db => assert.equal(db.pragma('user_version', { simple: true }), 9))
    assert.equal(openForTest(directory.path).read('stock/a')?.record.seq, 1)
  })

  it('cannot be opened by a reader, which may not migrate it', () => {
    makeOld()
    assert.throws(
      () => openJournal({ path: directory.path, readOnly: true }),
      refusal('JournalTooOld', /schema 1/, { found: 1, known: OLDEST_WRITTEN_SCHEMA }),
    )
  })
})

for (const [schema, userVersion] of [
  [11, 11],
  [12, 11],
  [12, 12],
  [13, 13],
  [14, 14],
] as const)
  it(`a journal with the tables of schema ${schema} and the number ${userVersion} is checked as it is, and then migrated`, async () => {
    const old = openForTest(directory.path)
    await old.append(new CommitMaker(0).make([{ address: 'order/1' }]))
    old.close()
    revertToSchema(directory.path, schema, userVersion)
    assert.equal(checkIntegrity(directory.path).position, 1)
    onDatabase(db => assert.equal(db.pragma('user_version', { simple: true }), userVersion))
    const journal = openForTest(directory.path)
    assert.equal(journal.read('order/1')?.record.seq, 1)
    await journal.append(new CommitMaker(1).make([{ address: 'order/2' }]))
    journal.close()
    onDatabase(db => assert.equal(db.pragma('user_version', { simple: true }), OLDEST_WRITTEN_SCHEMA))
  })

describe('a journal of a newer schema', () => {
  it('is refused, naming both versions, and is not modified', () => {
    openForTest(directory.path).close()
    onDatabase(db => db.pragma('user_version = 99'))
    const tooNew = refusal('JournalTooNew', new RegExp(`schema 99.* up to ${schemaVersion}`), {
      found: 99,
      known: schemaVersion,
    })
    assert.throws(() => openForTest(directory.path), tooNew)
    assert.throws(() => openJournal({ path: directory.path, readOnly: true }), tooNew)
    onDatabase(db => assert.equal(db.pragma('user_version', { simple: true }), 99))
    onDatabase(db => db.pragma(`user_version = ${schemaVersion}`))
    openForTest(directory.path).close()
  })
})

it("another program's database is refused and left alone", () => {
  onDatabase(db => db.exec('CREATE TABLE theirs (a)'))
  assert.throws(() => openForTest(directory.path), refusal('JournalCorrupt', /not a Perdure journal/))
  onDatabase(db => assert.equal(db.prepare('SELECT count(*) FROM sqlite_schema').pluck().get(), 1))
})

/** Removes what schemas 10 and 11 added. */
const WITHOUT_LISTS = `
  DROP TRIGGER dead_letter_removed; DROP TABLE removed_entry; DROP TABLE segment_to_check; DROP TABLE history_base;
  ALTER TABLE segment DROP COLUMN kept_hash;
  DROP VIEW actors;
  DROP TRIGGER actor_added; DROP TRIGGER actor_added_attributes; DROP TRIGGER actor_moved; DROP TRIGGER actor_changed;
  DROP TRIGGER actor_found; DROP TRIGGER actor_moved_attributes; DROP TRIGGER actor_removed;
  DROP TRIGGER actor_removed_attributes; DROP TRIGGER actor_removed_early;
  DROP TABLE actor_kind; DROP TABLE actor_by_kind; DROP TABLE actor_by_attribute;
  ALTER TABLE actor DROP COLUMN kind; ALTER TABLE actor DROP COLUMN retrying; ALTER TABLE actor DROP COLUMN attributes;
  DELETE FROM fact WHERE name = 'kinds';
  CREATE VIEW actors AS SELECT address FROM actor;
  CREATE TRIGGER actor_counted AFTER INSERT ON actor BEGIN SELECT 1; END;
  CREATE TRIGGER actor_recounted AFTER INSERT ON actor BEGIN SELECT 1; END;
  CREATE TRIGGER actor_uncounted AFTER INSERT ON actor BEGIN SELECT 1; END;
`

function onDatabase(work: (db: Database.Database) => void): void {
  const db = new Database(join(directory.path, 'journal.db'))
  try {
    work(db)
  } finally {
    db.close()
  }
}
