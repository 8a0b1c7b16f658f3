/** A write-ahead log that is reused: its size, and what is left when its end is lost. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, rmSync, statSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type Connection, connect } from '#journal/files/database.ts'
import { WalCopier } from '#journal/sqlite/writer/wal-copier.ts'
import { WriteAheadLog } from '#journal/sqlite/writer/write-ahead-log.ts'
import { startThread } from '#journal/threads/start-thread.ts'
import { until } from '#test/support/until.ts'

const MB = 2 ** 20

function opened(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'perdure-wal-'))
  const connections: Connection[] = []
  t.after(() => {
    for (const connection of connections) connection.close()
    rmSync(directory, { recursive: true })
  })
  const open = (file: string) => {
    connections.push(connect(file, { readOnly: false, durability: 'normal', bytesMax: undefined }))
    return connections.at(-1)!
  }
  const db = open(join(directory, 'journal.db'))
  db.exec('CREATE TABLE item (bytes)')
  const wal = new WriteAheadLog(db, db.name, { walBytesMax: MB, walPauseBytesMax: 0 })
  const write = (bytes: number) => db.exec(`INSERT INTO item VALUES (zeroblob(${bytes}))`)
  return { db, wal, open, write, walBytes: () => statSync(`${db.name}-wal`).size }
}

test('a log that grew during a long read shrinks in steps afterwards', t => {
  const { db, wal, open, write, walBytes } = opened(t)
  const reader = open(db.name).exec('BEGIN; SELECT * FROM item')
  write(16 * MB)
  assert.deepEqual([wal.isLong, wal.restart(), wal.isLong], [true, false, false])
  reader.exec('COMMIT')
  const sizes = Array.from({ length: 5 }, () => wal.restart() && Math.floor(walBytes() / MB))
  assert.deepEqual(sizes, [12, 8, 4, 2, 2])
  assert.equal(wal.isLong, false, 'the size of the file does not count')
  write(MB)
  assert.equal(wal.isLong, true)
})

test('a restarted log that loses its end does not restore old pages', t => {
  const { db, wal, open, write, walBytes } = opened(t)
  for (let row = 0; row < 20; row++) write(10)
  assert.ok(wal.restart())
  const copy = `${db.name}.copy`
  for (const suffix of ['', '-wal']) copyFileSync(db.name + suffix, copy + suffix)
  truncateSync(`${copy}-wal`, Math.floor(walBytes() / 2))
  assert.equal(open(copy).prepare('SELECT count(*) FROM item').pluck().get(), 20)
})

test('a long log that another connection has checkpointed is not freed by the next commit', t => {
  const { db, wal, open, write, walBytes } = opened(t)
  assert.ok(wal.restart())
  write(16 * MB)
  open(db.name).pragma('wal_checkpoint(PASSIVE)')
  write(10)
  assert.ok(walBytes() >= 16 * MB)
})

test('a log whose copier never starts is left to it only up to four times its limit', t => {
  const { db, write } = opened(t)
  const copier = new WalCopier(db.name, () => {})
  const wal = new WriteAheadLog(db, db.name, { walBytesMax: MB, walPauseBytesMax: 0 }, copier)
  write(3 * MB)
  assert.ok(wal.isLong && wal.isLeftToCopier())
  write(MB)
  assert.deepEqual([wal.isLeftToCopier(), wal.restart(), wal.isLong], [false, true, false])
})

test('another thread copies each long log, even the first, and ends with the writer', async t => {
  const { db, write } = opened(t)
  const exits: Promise<unknown>[] = []
  const copier = new WalCopier(db.name, job => exits.push(once(startThread({ role: 'wal', job }), 'exit')))
  const wal = new WriteAheadLog(db, db.name, { walBytesMax: MB, walPauseBytesMax: 0 }, copier)
  const uncopied = () => {
    const [, frames, copied] = db.prepare('PRAGMA wal_checkpoint(NOOP)').raw().get() as number[]
    return frames! - copied!
  }
  for (const round of [1, 2]) {
    write(MB)
    assert.ok(wal.isLong && uncopied() > 100)
    assert.ok(wal.isLeftToCopier())
    await until(() => !wal.isLeftToCopier() || undefined)
    assert.equal(uncopied(), 0, `round ${round}`)
    // SQLite begins the log again by itself.
    write(10)
    assert.equal(wal.isLong, false)
  }
  copier.stop()
  assert.deepEqual(await Promise.all(exits), [[0]])
  assert.equal(db.prepare('SELECT count(*) FROM item').pluck().get(), 4)
})
