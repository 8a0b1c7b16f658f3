import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { queryJournal } from '#journal/index.ts'
import { readingThreads } from '#journal/threads/reading-threads.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { ended } from '#test/support/until.ts'

test('the views of a journal that is open can be queried in its process, and not changed', async t => {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path, { onDamage: damage => assert.fail(damage.reason) })
  t.after(() => {
    journal.close()
    remove()
  })
  const maker = new CommitMaker()
  await journal.append(maker.make([{ address: 'order/1' }, { address: 'order/2' }, { address: 'order/1' }]))
  journal.materialize()
  const rows = await queryJournal(path, 'SELECT seq, position FROM history WHERE address = ?', ['order/1'])
  assert.deepEqual(rows, [
    { seq: 1, position: 1 },
    { seq: 2, position: 3 },
  ])
  await assert.rejects(queryJournal(path, 'DELETE FROM actor RETURNING address'), /only reads/)
  await assert.rejects(queryJournal(path, 'SELECT * FROM histroy'), { name: 'TypeError', message: /histroy/ })
  await assert.rejects(queryJournal(path, 'SELECT 1 LIMIT ?', ['all']), { name: 'TypeError' })
  await assert.rejects(queryJournal(path, 'SELECT ?', 'a' as never), /an array of parameters/)
  await assert.rejects(queryJournal(join(path, 'none'), 'SELECT 1'), { code: 'JournalMissing' })
  await journal.append(maker.make([{ address: 'order/1' }]))
  assert.equal(journal.verifyChain(), 4)
})

for (const [how, compactInPlaceBytesMax] of [
  ['in place', 2 ** 30],
  ['by copy', 0],
] as const)
  test(`queries that overlap do not hold up a compaction ${how}`, async t => {
    const { path, remove } = temporaryDirectory()
    const journal = openForTest(path, { ownThread: true, limits: { compactInPlaceBytesMax } })
    t.after(() => {
      journal.close()
      remove()
    })
    await journal.append(new CommitMaker().make([{ address: 'order/1' }]))
    let isOver = false
    const query = async () => {
      while (!isOver) assert.deepEqual(await queryJournal(path, 'SELECT 1 AS one'), [{ one: 1 }])
    }
    const queries = Promise.all([query(), query()])
    await ended(journal.compact()).finally(() => {
      isOver = true
    })
    await queries
  })

test('a compaction waits for a query that names the directory by a link', async t => {
  const { path, remove } = temporaryDirectory()
  const [data, link] = [join(path, 'data'), join(path, 'link')]
  const journal = openForTest(data)
  t.after(() => {
    journal.close()
    remove()
  })
  symlinkSync(data, link)
  const order: string[] = []
  await Promise.all([
    queryJournal(link, 'SELECT 1').then(() => order.push('query')),
    journal.compact().then(() => order.push('compaction')),
  ])
  assert.deepEqual(order, ['query', 'compaction'])
})

test('a burst of queries runs four at a time, each with the parameters of its call', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  openForTest(path).close()
  const numbers = [1, 2, 3, 4, 5, 6]
  const reused = [0]
  const queries = numbers.map(n => queryJournal(path, 'SELECT ? AS n', reused.fill(n)))
  const threads = readingThreads(path).length
  assert.deepEqual(
    await Promise.all(queries),
    numbers.map(n => [{ n }]),
  )
  assert.equal(threads, 4)
  assert.deepEqual(await queryJournal(path, 'SELECT 1 AS small, 9007199254740993 AS large'), [
    { small: 1, large: 9007199254740993n },
  ])
})

test('a whole number means the same as in the text of a query, and no column hides another', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  openForTest(path).close()
  const sql = "SELECT 'order/' || ? AS address, ? AS part, hex(?) AS bytes, 7 / @size AS bucket"
  assert.deepEqual(await queryJournal(path, sql, [42, 0.5, Buffer.of(1), { size: 2 } as never]), [
    { address: 'order/42', part: 0.5, bytes: '01', bucket: 3 },
  ])
  await assert.rejects(queryJournal(path, 'SELECT * FROM history JOIN actors USING (address)'), {
    name: 'TypeError',
    message: /two columns are named/,
  })
})

test('a parameter that would become NULL is refused, and so is a column that a row would drop', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  openForTest(path).close()
  for (const parameters of [[undefined], [Number.NaN], new Array(1)])
    await assert.rejects(queryJournal(path, 'SELECT ?', parameters as never), {
      name: 'TypeError',
      message: /found (undefined|NaN)/,
    })
  assert.deepEqual(await queryJournal(path, 'SELECT ? AS value', [null]), [{ value: null }])
  await assert.rejects(queryJournal(path, 'SELECT 1 AS __proto__'), /rename it with AS/)
})

const ENDLESS = 'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n FROM c) SELECT count(*) FROM c, actors'

test('an endless query ends by its signal, and does not hold up process.exit', async t => {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  await journal.append(new CommitMaker().make([{ address: 'order/1' }]))
  journal.materialize()
  const program = `
    import { queryJournal } from '${new URL('../../../../journal/index.ts', import.meta.url)}'
    const [, path, sql] = process.argv
    const stop = new AbortController()
    queryJournal(path, sql)
    queryJournal(path, sql, [], stop.signal).catch(code => process.exit(code))
    for (const n of [1, 2]) await queryJournal(path, 'SELECT ?', [n])
    stop.abort(7)`
  const host = spawn(process.execPath, ['--input-type=module', '-e', program, path, ENDLESS])
  t.after(() => host.kill('SIGKILL'))
  assert.deepEqual(await ended(once(host, 'exit')), [7, null])
})

test("a query leaves the log's index alone after this process has lost its locks", async t => {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  await journal.append(new CommitMaker().make([{ address: 'order/1' }]))
  journal.materialize()
  // A reader that rebuilds the index resets its count of transactions.
  const transactions = () => readFileSync(join(path, 'journal.db-shm')).readUInt32LE(8)
  assert.notEqual(transactions(), 0)
  assert.deepEqual(await queryJournal(path, 'SELECT address FROM actors'), [{ address: 'order/1' }])
  assert.notEqual(transactions(), 0)
})

test("a query survives a signal to its host's group, and runs where no process can be started", async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  openForTest(path).close()
  const program = `
    import { queryJournal } from '${new URL('../../../../journal/index.ts', import.meta.url)}'
    const query = async n => (await queryJournal(process.argv[1], 'SELECT ? AS n', [n]))[0].n
    process.on('SIGHUP', () => {})
    setImmediate(() => process.kill(-process.pid, 'SIGHUP'))
    const first = await query(3)
    process.env.TOO_LARGE_FOR_A_CHILD = 'x'.repeat(2 ** 21)
    process.exitCode = first + await query(40)`
  const host = spawn(process.execPath, ['--input-type=module', '-e', program, path], { detached: true })
  t.after(() => host.kill('SIGKILL'))
  assert.deepEqual(await ended(once(host, 'exit')), [43, null])
})
