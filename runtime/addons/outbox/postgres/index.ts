/** `perdure/postgres`: an outbox in the application's database. It uses the application's pool, and imports no database library. */

export type { OutboxStatus } from '../database.js'
export type { OutboxTransaction, Queryable } from './drivers.js'
export {
  type OutboxHandle,
  type PostgresOutbox,
  type PostgresOutboxOptions,
  postgresOutbox,
} from './outbox.js'
export { outboxSchema } from './table.js'
