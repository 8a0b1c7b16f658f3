/** `perdure/postgres`: an outbox in the application's database. It uses the application's pool, and does not import `pg`. */

export type { OutboxStatus } from '../store.js'
export {
  type OutboxHandle,
  type PostgresOutbox,
  type PostgresOutboxOptions,
  postgresOutbox,
} from './outbox.js'
export { outboxSchema, type Queryable } from './table.js'
