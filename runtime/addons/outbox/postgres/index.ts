/** `perdure/postgres`: an outbox in the application's database. It uses the application's pool, and imports no database library. */

export type { OutboxStatus } from '../database.ts'
export type { OutboxTransaction, Queryable } from './drivers.ts'
export {
  type OutboxHandle,
  type PostgresOutbox,
  type PostgresOutboxOptions,
  postgresOutbox,
} from './outbox.ts'
export { outboxSchema } from './table.ts'
