/** The application's database, for runs with an outbox. */

import type pg from 'pg'
import { type PostgresOutbox, postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { until } from '#test/support/until.ts'

export interface Database {
  readonly pool: pg.Pool
  readonly outbox: PostgresOutbox
}

export async function emptyDatabase(pool: pg.Pool): Promise<Database> {
  await pool.query('DROP TABLE IF EXISTS perdure_outbox')
  return { pool, outbox: await postgresOutbox(pool, { pollMs: 5 }) }
}

/** Opens the same table for another store, once it has an owner. */
export async function secondOutbox({ pool }: Database): Promise<PostgresOutbox> {
  const owner = `SELECT FROM perdure_outbox_owner WHERE outbox = 'perdure_outbox'::regclass::bigint AND renewed_at IS NOT NULL`
  await until(async () => (await pool.query(owner)).rows[0])
  return postgresOutbox(pool, { pollMs: 5, takeoverMs: '1d' })
}

export async function textOfOutbox({ pool }: Database): Promise<string> {
  return (await pool.query('SELECT command FROM perdure_outbox')).rows.map(({ command }) => command).join()
}
