/** Runs the manual's recipe for a transaction that happens once, on PostgreSQL. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type pg from 'pg'
import { importPage } from '#test/support/import-page.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { startPostgres } from '#test/support/postgres.ts'
import { until } from '#test/support/until.ts'

const PAGE = 'docs/guides/recipes.md'
type Work = (tx: pg.PoolClient) => Promise<number>

test('attempts that fail, overlap or come later leave one row, and get its id', async t => {
  const { pool, stop } = await startPostgres()
  t.after(stop)
  const { once } = await importPage<{ once(pool: pg.Pool, key: string, work: Work): Promise<number> }>(PAGE)
  await pool.query(blocksOf(readPage(PAGE)).find(({ language }) => language === 'sql')!.code)
  await pool.query('CREATE TABLE invoices (id serial)')
  const insert: Work = async tx =>
    (await tx.query('INSERT INTO invoices DEFAULT VALUES RETURNING id')).rows[0].id
  const insertOnceAnotherWaits: Work = async tx => {
    await until(
      async () => (await pool.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount || undefined,
    )
    return insert(tx)
  }

  await assert.rejects(
    once(pool, 'k', tx => insert(tx).then(() => assert.fail('too late'))),
    /too late/,
  )
  const ids = await Promise.all([1, 2].map(() => once(pool, 'k', insertOnceAnotherWaits)))
  assert.deepEqual([...ids, await once(pool, 'k', insert)], [2, 2, 2])
  assert.deepEqual((await pool.query('SELECT id FROM invoices')).rows, [{ id: 2 }])
})
