/** A journal whose own process drops its locks by accident, and what other programs then do to its files. */
import assert from 'node:assert/strict'
import fs, { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { HighWaterFile } from '#journal/files/high-water.ts'
import { lockedError, queryJournal } from '#journal/index.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory, writers } from '#test/support/journal-files.ts'
import { elsewhere, opened, QUERY } from '#test/support/journal-visitors.ts'

const onPosix = { skip: process.platform === 'win32' && 'locks belong to the process only on POSIX' }

/** As a file watcher or a backup library would. */
function readFiles(path: string): void {
  for (const name of readdirSync(path)) readFileSync(join(path, name))
}

for (const { name, ownThread } of writers)
  suite(`a journal ${name}`, onPosix, () => {
    test('restores a deleted log before the next commit is reported', async t => {
      const { path, damages, append, afterKill } = await opened(t, { ownThread })
      readFiles(path)
      for (const name of ['journal.db-shm', 'journal.db-wal']) rmSync(join(path, name))
      await append()
      await append()
      assert.deepEqual([...new Set(damages)], ['write-ahead-log'])
      if (ownThread) {
        elsewhere(path, QUERY)
        assert.ok(existsSync(join(path, 'journal.db-wal')), 'it has its locks again')
      }
      assert.equal(afterKill(), 3)
    })

    test('reports no commit if its log is deleted and cannot be restored', async t => {
      const { path, append } = await opened(t, { ownThread })
      for (const name of readdirSync(path)) if (name.endsWith('-wal')) rmSync(join(path, name))
      await assert.rejects(append(), { code: 'JournalFailed', message: /write-ahead log was deleted/ })
    })

    test('reports its first commit while the process has no file descriptors left', async t => {
      const { path, remove } = temporaryDirectory()
      const journal = openForTest(path, { ownThread })
      t.after(() => {
        t.mock.restoreAll()
        syncBuiltinESMExports()
        journal.close()
        remove()
      })
      for (const method of ['openSync', 'readFileSync'] as const)
        t.mock.method(fs, method, () => {
          throw Object.assign(new Error('too many open files'), { code: 'EMFILE' })
        })
      syncBuiltinESMExports()
      // As the holder does each second.
      fs.utimesSync(join(path, 'holder.json'), 1, 1)
      await journal.append(new CommitMaker().make([{ address: 'order/1' }]))
      assert.equal(journal.position, 1)
    })

    test('reports no commit once its log is truncated', async t => {
      const { path, append } = await opened(t, { ownThread })
      fs.truncateSync(join(path, 'journal.db-wal'))
      await assert.rejects(append(), { code: 'JournalFailed', message: /truncated its write-ahead log/ })
    })

    test('reports no commit once its database is deleted', async t => {
      const { path, append } = await opened(t, { ownThread })
      rmSync(join(path, 'journal.db'))
      await assert.rejects(append(), { code: 'JournalFailed', message: /journal\.db was deleted/ })
    })

    test('reports no commit once a copy has replaced its database, and keeps the earlier ones', async t => {
      const { path, journal, append } = await opened(t, { ownThread })
      fs.copyFileSync(join(path, 'journal.db'), join(path, 'copy'))
      fs.renameSync(join(path, 'copy'), join(path, 'journal.db'))
      await assert.rejects(append(), {
        code: 'JournalFailed',
        message: /journal\.db was deleted or replaced/,
      })
      journal.close()
      const next = openForTest(path)
      assert.equal(next.verifyChain(), 1)
      next.close()
    })

    test('reports no commit once a second writer has started, and leaves its files alone', async t => {
      // As if the holder were in another container, where its open files cannot be seen.
      const holder = { pid: 0, host: 'there', since: 0, program: 'a test' }
      const { path, journal, append } = await opened(t, { ownThread, holder })
      readFileSync(join(path, 'hold.db'))
      const second = `await openForTest(path, { holder }).append(new CommitMaker(1).make([{ address: 'order/2' }]))`
      elsewhere(path, `${second}; process.kill(process.pid, 'SIGKILL')`)
      await assert.rejects(append(), { code: 'JournalFailed', message: /another runtime has opened it/ })
      journal.close()
      const next = openForTest(path)
      assert.deepEqual([next.wasKilled, next.verifyChain(), next.read('order/2')?.record.seq], [true, 2, 1])
      next.close()
    })
  })

// Without a writer thread, which could touch the index just while SQLite truncates it.
suite('a connection that does not see the locks', onPosix, () => {
  test('of another process loses nothing', async t => {
    const { path, append, afterKill } = await opened(t, {})
    readFiles(path)
    elsewhere(path, QUERY)
    assert.ok(!existsSync(join(path, 'journal.db-wal')))
    await append()
    assert.equal(afterKill(), 2)
  })

  test('loses nothing if it builds an index without the last commit', async t => {
    const { path, append, afterKill } = await opened(t, {})
    const index = join(path, 'journal.db-shm')
    const before = readFileSync(index)
    await append()
    writeFileSync(index, before, { flag: 'r+' })
    await append()
    assert.equal(afterKill(), 3)
  })
})

for (const [what, damage] of [
  ['database is deleted', (path: string) => rmSync(join(path, 'journal.db'))],
  ['holder file is deleted', (path: string) => rmSync(join(path, 'holder.json'))],
] as const)
  test(`a commit is not reported if its ${what} while it is written`, onPosix, async t => {
    const { path, append } = await opened(t, {})
    t.mock.method(HighWaterFile.prototype, 'write', () => damage(path), { times: 1 })
    await assert.rejects(append(), { code: 'JournalFailed' })
  })

for (const bytes of [1, 4_000])
  test(`a commit is not reported if its log is cut by ${bytes} B while it is written`, onPosix, async t => {
    const { path, journal, append, afterKill } = await opened(t, {})
    const log = join(path, 'journal.db-wal')
    const cut = () => fs.truncateSync(log, statSync(log).size - bytes)
    t.mock.method(HighWaterFile.prototype, 'write', cut, { times: 1 })
    await assert.rejects(append(), { code: 'JournalFailed', message: /removed its last write/ })
    assert.equal(afterKill(), 1)
    assert.throws(() => journal.close(), { code: 'JournalFailed' })
  })

test('a deletion is noticed at once where a directory keeps the time of its creation', onPosix, async t => {
  const stat = fs.statSync
  t.mock.method(fs, 'statSync', (file: string, options: undefined) => {
    const found = stat(file, options)
    const isByGuard = options !== undefined && found?.isDirectory()
    return isByGuard ? Object.assign(found, { ctimeMs: found.birthtimeMs }) : found
  })
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
  const { path, append } = await opened(t, {})
  rmSync(join(path, 'journal.db'))
  await assert.rejects(append(), { code: 'JournalFailed', message: /journal\.db was deleted/ })
})

test('a holder that has lost its lock still keeps others out', {
  skip: process.platform !== 'linux',
}, async t => {
  const { path, journal, append } = await opened(t, {})
  readFiles(path)
  assert.equal(elsewhere(path, 'openForTest(path, { holder })'), 'DirectoryHeld')
  await append()
  journal.close()
  assert.equal(lockedError(path), undefined)
  assert.deepEqual(readdirSync(path).sort(), ['high-water', 'hold.db', 'journal.db'])
})

test('a killed holder whose id now belongs to a thread of this process keeps nobody out', {
  skip: process.platform !== 'linux',
}, t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const pid = readdirSync('/proc/self/task')
    .map(Number)
    .find(id => id !== process.pid)
  writeFileSync(join(path, 'holder.json'), JSON.stringify({ pid, host: 'here', since: 1, program: 'killed' }))
  const journal = openForTest(path)
  assert.equal(journal.wasKilled, true)
  journal.close()
})

test('a journal is written where two names of one file have different inodes', onPosix, async t => {
  t.mock.method(fs, 'linkSync', fs.copyFileSync)
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
  const { damages, append, afterKill } = await opened(t, {})
  await append()
  assert.deepEqual([damages, afterKill()], [[], 2])
})

suite('after a kill', onPosix, () => {
  /** Commits until the log is younger than the database, also by a coarse clock. */
  const KILLED = `
    const [journal, maker] = [openForTest(path, { holder }), new CommitMaker()]
    const { statSync } = await import('node:fs')
    do await journal.append(maker.make([{ address: 'order/1' }]))
    while (statSync(path + '/journal.db-wal').mtimeMs <= statSync(path + '/journal.db').ctimeMs)
    console.log(journal.position)
    process.kill(process.pid, 'SIGKILL')`

  test('a log that was deleted after the last commit is restored', t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const position = Number(elsewhere(path, KILLED))
    rmSync(join(path, 'journal.db-wal'))
    const journal = openForTest(path)
    assert.equal(journal.verifyChain(), position)
    journal.close()
  })

  test('a log that another program has copied into the database is not applied over later changes', async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const position = Number(elsewhere(path, KILLED))
    elsewhere(path, `new Database(path + '/journal.db').exec('CREATE TABLE notes (text); VACUUM').close()`)
    assert.equal(statSync(join(path, 'journal.db-wal'), { throwIfNoEntry: false }), undefined)
    const journal = openForTest(path)
    assert.equal(journal.verifyChain(), position)
    journal.close()
    assert.deepEqual(await queryJournal(path, 'SELECT * FROM notes'), [])
  })
})
