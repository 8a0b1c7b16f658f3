/** A journal whose own process queries it with another copy of SQLite. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import {
  cpSync,
  existsSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  statSync,
  symlinkSync,
  utimesSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { suite, test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { openJournal } from '#journal/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { elsewhere, opened, QUERY } from '#test/support/journal-visitors.ts'

const require = createRequire(import.meta.url)
const skip =
  (process.platform === 'win32' && 'locks belong to the process only on POSIX') ||
  (process.getBuiltinModule?.('node:sqlite') === undefined && 'this Node.js has no SQLite')
const onLinux = { skip: process.platform !== 'linux' }

const COUNT = 'SELECT count(*) AS count FROM history'

function query(path: string, sql = COUNT): number {
  const db = new (require('node:sqlite').DatabaseSync)(join(path, 'journal.db'))
  try {
    return db.prepare(sql).get().count
  } finally {
    db.close()
  }
}

async function queryInThread(path: string): Promise<number> {
  const program = `
    const { parentPort, workerData: [file, sql] } = require('node:worker_threads')
    const db = new (require('node:sqlite').DatabaseSync)(file)
    const { count } = db.prepare(sql).get()
    db.close()
    parentPort.postMessage(count)`
  const worker = new Worker(program, { eval: true, workerData: [join(path, 'journal.db'), COUNT] })
  return (await once(worker, 'message'))[0]
}

/** The files that `work` changes or deletes. They are not opened, which would drop the locks. */
async function changedBy(path: string, work: () => unknown): Promise<string[]> {
  const names = ['journal.db', 'journal.db-wal', 'journal.db-shm']
  for (const name of names) utimesSync(join(path, name), 1, 1)
  await work()
  return names.filter(name => statSync(join(path, name), { throwIfNoEntry: false })?.mtimeMs !== 1_000)
}

/** Another process deletes the log if it can take itself for the last connection. */
function assertLocked(path: string): void {
  elsewhere(path, QUERY)
  assert.ok(existsSync(join(path, 'journal.db-wal')), 'this process has its locks')
}

function openFiles(path: string): string[] {
  const directory = realpathSync(path)
  return readdirSync('/proc/self/fd').flatMap(descriptor => {
    try {
      const file = readlinkSync(`/proc/self/fd/${descriptor}`)
      return file.startsWith(directory) ? [file] : []
    } catch {
      return []
    }
  })
}

// Without a writer thread, so that nothing else changes the files meanwhile.
suite('node:sqlite in the process of a journal', { skip }, () => {
  for (const [where, count] of [
    ['the same thread', query],
    ['a worker thread', queryInThread],
  ] as const)
    test(`in ${where} reads the views, changes no file and drops no lock`, async t => {
      const { path, journal, damages, append, afterKill } = await opened(t, {})
      for (const entries of [1, 2]) {
        journal.materialize()
        assert.deepEqual(await changedBy(path, async () => assert.equal(await count(path), entries)), [])
        await append()
      }
      assertLocked(path)
      assert.deepEqual([damages, afterKill()], [[], 3])
    })

  test('can neither write nor checkpoint', async t => {
    const { path } = await opened(t, {})
    const changed = await changedBy(path, () => {
      for (const sql of ['CREATE TABLE notes (text)', 'PRAGMA wal_checkpoint(TRUNCATE)'])
        assert.throws(() => query(path, sql), /readonly database/)
    })
    assert.deepEqual(changed, [])
  })

  test('changes no file after a compaction has replaced them', async t => {
    const { path, journal, damages, append, afterKill } = await opened(t, { ownThread: true })
    await journal.compact()
    await append()
    assert.throws(() => query(path, 'CREATE TABLE notes (text)'), /readonly database/)
    await append()
    assertLocked(path)
    assert.deepEqual([damages, afterKill()], [[], 3])
  })

  test('keeps no file open once the journal is closed', onLinux, async t => {
    const { path, journal } = await opened(t, {})
    query(path)
    journal.close()
    assert.deepEqual(openFiles(path), [])
    assert.deepEqual(readdirSync(path).sort(), ['high-water', 'hold.db', 'journal.db'])
  })

  test('leaves its locks to a reader that outlasts the journal', onLinux, async t => {
    const { path, journal } = await opened(t, {})
    const reader = openJournal({ path, readOnly: true })
    t.mock.timers.enable({ apis: ['setTimeout'] })
    journal.close()
    t.mock.timers.tick(1_000)
    assertLocked(path)
    reader.close()
    t.mock.timers.tick(1_000)
    assert.deepEqual(openFiles(path), [])
  })
})

test(
  'another installation of better-sqlite3 resets no index, copies no log and drops no lock',
  onLinux,
  async t => {
    const { path: root, remove } = temporaryDirectory()
    const original = dirname(require.resolve('better-sqlite3/package.json'))
    const installation = join(root, 'better-sqlite3')
    const isNeeded = (file: string) => !/\/(deps|obj\.target)$|(darwin|win32)-\w+\.node$/.test(file)
    cpSync(original, installation, { recursive: true, filter: isNeeded })
    // Version 12 has dependencies.
    symlinkSync(dirname(original), join(root, 'node_modules'))
    t.after(() => {
      for (const file of Object.keys(require.cache))
        if (file.includes(basename(root))) delete require.cache[file]
      remove()
    })
    const Other = require(installation)
    const { path, journal, damages, append, afterKill } = await opened(t, {})
    journal.materialize()
    // A truncation would remove what follows the index.
    const index = join(path, 'journal.db-shm')
    const indexBytes = 2 * statSync(index).size
    assert.equal(
      elsewhere(path, `(await import('node:fs')).truncateSync(path + '/journal.db-shm', ${indexBytes})`),
      '',
    )
    const changed = await changedBy(path, () => {
      const db = new Other(join(path, 'journal.db'))
      assert.equal(db.prepare(COUNT).get().count, 1)
      db.close()
    })
    // It notes in the index what it reads.
    assert.deepEqual(
      [changed.filter(name => name !== 'journal.db-shm'), statSync(index).size],
      [[], indexBytes],
    )
    assertLocked(path)
    await append()
    assert.deepEqual([damages, afterKill()], [[], 2])
    journal.close()
    assert.deepEqual(openFiles(path), [])
  },
)
