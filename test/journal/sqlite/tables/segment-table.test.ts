/** What a commit writes: one row, compressed, or as a patch. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import { COMPRESSED_MARKER } from '#journal/segment/compression.ts'
import { createRuntime } from '#runtime/index.ts'
import { counter } from '#test/support/control-child.ts'
import { CommitMaker, noise } from '#test/support/journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { filesWith } from '#test/support/stored-text.ts'

function directory(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

function onDatabase<Result>(path: string, work: (db: Database.Database) => Result): Result {
  const db = new Database(join(path, 'journal.db'))
  try {
    return work(db)
  } finally {
    db.close()
  }
}

/** Too small for the patches of states, and changed only at its end. */
const stateOf = (n: number) => new Uint8Array(Buffer.from(`${noise(1_500)} ${n}`))

test('a lone command writes at most 16 KB, though its record repeats the ids of recent ones', async t => {
  if (!existsSync('/proc/self/io')) return t.skip('needs Linux')
  const written = () => Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))![1])
  // On a busy machine a pause between two commands would count as idle time.
  const limits = { settleAfterMs: 600_000 }
  const runtime = await createRuntime({ actors: [counter], path: directory(t), control: false, limits })
  const [before, commands] = [written(), 800]
  for (let n = 0; n < commands; n++) await runtime.actor(counter, `c-${n % 3}`).send({ type: 'ADD', n })
  const bytes = (written() - before) / commands
  await runtime.stop()
  assert.ok(bytes <= 16_384, `${bytes} bytes`)
})

test('records that are stored as patches are read after a crash at any commit', async t => {
  const path = directory(t)
  const journal = openForTest(join(path, 'data'), { limits: { backlogSegmentsMax: 6 } })
  const maker = new CommitMaker()
  let patches = 0
  for (let n = 1; n <= 20; n++) {
    const address = `order/${n % 2}`
    await journal.append(maker.make([{ address, record: { state: stateOf(n) } }]))
    const copy = join(path, `crash-${n}`)
    copyJournal(join(path, 'data'), copy)
    patches += onDatabase(
      copy,
      db => db.prepare('SELECT count(base) FROM new_segment').pluck().get() as number,
    )
    const crashed = openForTest(copy)
    assert.deepEqual([crashed.verifyChain(), crashed.read(address)?.record.state], [n, stateOf(n)])
    for (let after = 0; after <= n; after++) assert.equal([...crashed.commits(after)].length, n - after)
    crashed.close()
  }
  journal.close()
  assert.ok(patches > 10, `${patches} patches`)
})

test('a damaged patch, or one without its base, is refused with its positions', async t => {
  const path = directory(t)
  const journal = openForTest(join(path, 'data'))
  const maker = new CommitMaker()
  for (const n of [1, 2])
    await journal.append(maker.make([{ address: 'order/1', record: { state: stateOf(n) } }]))
  const changes = ['records = substr(records, 1, 20)', 'records = zeroblob(length(records))', 'base = 7']
  for (const [index, change] of changes.entries()) {
    const copy = join(path, `damaged-${index}`)
    copyJournal(join(path, 'data'), copy)
    onDatabase(copy, db => db.exec(`UPDATE new_segment SET ${change} WHERE base = 1`))
    assert.throws(() => openForTest(copy), { code: 'JournalCorrupt', message: /positions 2 to 2/ })
  }
  journal.close()
})

test('entries and ended records are compressed and read back', async t => {
  const path = directory(t)
  const text = 'again and '.repeat(500)
  const [event, state] = [{ type: 'GO', text }, new Uint8Array(Buffer.from(text))]
  const first = openForTest(path)
  await first.append(
    new CommitMaker().make([{ address: 'order/1', event, record: { status: 'done', state } }]),
  )
  first.close()
  const stored = 'SELECT bytes FROM segment_entries UNION ALL SELECT record FROM actor'
  const values = onDatabase(path, db => db.prepare(stored).pluck().all() as Buffer[])
  assert.deepEqual(
    values.map(bytes => bytes.length > text.length),
    [false, false],
  )
  assert.ok(readFileSync(join(path, 'journal.db')).includes(COMPRESSED_MARKER))
  const second = openForTest(path)
  assert.deepEqual(second.read('order/1')?.record.state, state)
  assert.deepEqual((second.entries('order/1', 0, 1)[0]!.command as { event: unknown }).event, event)
  second.close()
})

test('the search of the tests of erasure finds compressed text, also in a deleted row', async t => {
  const path = directory(t)
  const journal = openForTest(path)
  const text = `at the start ${noise(60_000)} at the end`
  const record = { status: 'done', state: new Uint8Array(Buffer.from(text)) } as const
  await journal.append(new CommitMaker().make([{ address: 'order/1', record }]))
  journal.close()
  const file = join(path, 'journal.db')
  assert.ok(!readFileSync(file).includes('at the'))
  assert.deepEqual(filesWith(path, 'at the end'), [file])
  onDatabase(path, db => db.exec('DELETE FROM actor'))
  assert.deepEqual(filesWith(path, 'at the start'), [file])
  onDatabase(path, db => db.exec('VACUUM'))
  assert.deepEqual(filesWith(path, 'at the'), [])
})
