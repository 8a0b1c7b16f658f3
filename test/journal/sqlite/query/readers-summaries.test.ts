/** What the console's views read of a journal, and their answers on journals of earlier releases. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import { readMemberPosition } from '#actors/model/problem.ts'
import type { Journal, ListQuery } from '#actors/ports/journal.ts'
import { openJournal, runToCompletion } from '#journal/index.ts'
import { revertToSchema } from '#test/support/earlier-schemas.ts'
import { type Applied, CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { assertSameSummaries } from '#test/support/journal-comparison.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

function directory(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

/** Every fifth has failed, and each customer has four. Ten wait for a review. */
function orderAt(n: number): Applied {
  const key = createHash('sha1').update(String(n)).digest('hex')
  const value = n < 10 ? 'review' : ['a', 'b', 'c'][n % 3]
  const attributes = { customer: `c${Math.floor(n / 4)}`, region: n % 2 === 0 ? 'eu' : 'us' }
  const applied = { address: `order/${key}`, at: T0 + n, index: { value, attributes } }
  const error = { name: 'Error', message: n % 2 === 0 ? `card ${n} declined` : `no route to ${key}` }
  return n % 5 === 0 ? { ...applied, record: { status: 'error' }, entry: { error } } : applied
}

async function fill(journals: readonly Journal[], from: number, to: number): Promise<void> {
  const maker = new CommitMaker(journals[0]!.position)
  for (let first = from; first < to; first += 500) {
    const orders = Array.from({ length: Math.min(500, to - first) }, (_, n) => orderAt(first + n))
    const command = { kind: 'timer' as const, commandId: 't', target: orders[0]!.address, timer: 1 }
    const letters = [{ position: 1, at: T0, command, error: { name: 'TypeError', message: 'lost' } }]
    const commit = maker.make(orders, { letters })
    for (const journal of journals) await journal.append(commit)
  }
}

const newest = (query: Partial<ListQuery>) => (journal: Journal) =>
  journal.list({ roots: true, type: 'order', order: 'newest', limit: 10, ...query })
const count = (query: Partial<ListQuery>) => (journal: Journal) =>
  runToCompletion(journal.counting({ roots: true, type: 'order', ...query }, 20))
const suggest = (attribute: string | undefined, prefix: string) => (journal: Journal) =>
  journal.suggestions({ type: 'order', attribute, prefix, limit: 10 })
const problems = (journal: Journal) => runToCompletion(journal.problems(undefined)).problems

const VIEWS: Record<string, (journal: Journal) => unknown> = {
  problems,
  members: journal =>
    runToCompletion(
      journal.problemMembers({ problem: problems(journal)[0]!.id, after: readMemberPosition(), limit: 10 }),
    ),
  states: journal => runToCompletion(journal.states({ type: 'order' })),
  'newest of all types': newest({ type: undefined }),
  'newest in a common state': newest({ state: 'a' }),
  'newest in a rare state': newest({ state: 'review' }),
  'newest by status and version': newest({ status: 'error', version: 'v1' }),
  'newest that retry': newest({ retrying: true }),
  'newest of an age': newest({ startedUntil: T0 + 500 }),
  'newest with a rare attribute': newest({ where: { customer: 'c7' } }),
  'newest with a common attribute': newest({ where: { region: 'eu' } }),
  'newest with a rare prefix': newest({ prefix: orderAt(7).address.slice(6, 14) }),
  'newest with a common prefix': newest({ prefix: 'a' }),
  'count in a state': count({ state: 'a' }),
  'count of an age': count({ startedFrom: T0 + 500 }),
  'count with a prefix': count({ prefix: 'a' }),
  'count with an attribute': count({ where: { customer: 'c7' } }),
  'keys and names': suggest(undefined, ''),
  'few values': suggest('region', ''),
  'many values': suggest('customer', 'c1'),
}

test('each view reads about as many pages of 10,000 actors as of 1,000', async t => {
  if (!existsSync('/proc/self/io')) return t.skip('needs Linux')
  const reads = () => Number(/syscr: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))![1])
  const path = directory(t)
  const pagesAfter = async (from: number, to: number) => {
    const writer = openForTest(path)
    await fill([writer], from, to)
    writer.close()
    return Object.values(VIEWS).map(view => {
      // A new connection has no page in its cache.
      const journal = openJournal({ path, readOnly: true })
      const before = reads()
      view(journal)
      const pages = reads() - before
      journal.close()
      return pages
    })
  }
  const [few, many] = [await pagesAfter(0, 1_000), await pagesAfter(1_000, 10_000)]
  const names = Object.keys(VIEWS).map((name, at) => `${name}: ${few[at]} and ${many[at]} pages`)
  // Trees get deeper, and rows that shared a page no longer do. A scan would read ten times as many.
  assert.deepEqual(
    names.filter((_, at) => many[at]! > 3 * few[at]! + 20),
    [],
  )
  t.diagnostic(names.join('\n'))
})

test('a count by key prefix does not look at other actors', async t => {
  const journal = openForTest(directory(t))
  const slicesAfterAdding = async (prefix: string, length: number) => {
    const orders = Array.from({ length }, (_, n) => ({ address: `order/${prefix}${n}` }))
    await journal.append(new CommitMaker(journal.position).make(orders))
    journal.materialize()
    const counting = () => journal.counting({ roots: true, type: 'order', prefix: 'eu-' })
    assert.equal(runToCompletion(counting()), 100)
    return [...counting()].length
  }
  const [few, many] = [await slicesAfterAdding('eu-', 100), await slicesAfterAdding('us-', 2_000)]
  journal.close()
  assert.equal(many, few)
})

test('a journal of schema 11 gives the same answers at rest, and before and after it is indexed', async t => {
  const path = directory(t)
  const model = new MemoryJournal()
  const old = openForTest(path)
  await fill([old, model], 0, 200)
  old.close()
  revertToSchema(path, 11)
  const reader = openJournal({ path, readOnly: true })
  assertSameSummaries(reader, model)
  reader.close()
  const journal = openForTest(path)
  await fill([journal, model], 200, 210)
  assertSameSummaries(journal, model)
  journal.materialize()
  assertSameSummaries(journal, model)
  journal.close()
  const db = new Database(join(path, 'journal.db'))
  const rows = (table: string) => db.prepare(`SELECT count(*) FROM ${table}`).pluck().get()
  assert.deepEqual(['actor_time', 'summary_backfill'].map(rows), [210, 0])
  db.close()
})

test('a journal that a killed member has left half migrated is indexed again', async t => {
  const path = directory(t)
  const model = new MemoryJournal()
  const killed = openForTest(path)
  await fill([killed, model], 0, 20)
  killed.close()
  revertToSchema(path, 12, 11)
  // The release of schema 11 may then have added actors without these rows.
  const db = new Database(join(path, 'journal.db'))
  db.exec('DELETE FROM actor_time; DELETE FROM problem_member')
  db.close()
  const reader = openJournal({ path, readOnly: true })
  assertSameSummaries(reader, model)
  reader.close()
  const journal = openForTest(path)
  journal.materialize()
  assertSameSummaries(journal, model)
  journal.close()
})
