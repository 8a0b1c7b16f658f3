/** The application's database, for runs with an outbox. */
import { type PostgresOutbox, postgresOutbox } from 'perdure/postgres'
import type pg from 'pg'

export interface Database {
  readonly pool: pg.Pool
  readonly outbox: PostgresOutbox
}

export async function emptyDatabase(pool: pg.Pool): Promise<Database> {
  await pool.query('DROP TABLE IF EXISTS perdure_outbox')
  return { pool, outbox: await postgresOutbox(pool, { pollMs: 5 }) }
}

export async function textOfOutbox({ pool }: Database): Promise<string> {
  return (await pool.query('SELECT command FROM perdure_outbox')).rows.map(({ command }) => command).join()
}
