/** Runs statements through the application's database library. Each library is recognized by its methods, so none is imported. */

/** A pool or client of `pg`, or anything else that runs a statement with parameters as they do. */
export interface Queryable {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[] }>
}

/** A client of `pg`, or a transaction of Drizzle, Kysely, Knex, Prisma or postgres.js. */
export type OutboxTransaction =
  | Queryable
  | { readonly execute: unknown; readonly rollback: unknown }
  | { readonly isTransaction?: boolean }
  | { readonly $queryRawUnsafe: unknown }
  | { readonly raw: unknown; readonly invalidated: boolean }
  | { readonly unsafe: unknown }

type Rows = unknown[] | { readonly rows: readonly unknown[] }
type Run = (text: string, values: unknown[]) => PromiseLike<Rows>

interface Drizzle {
  execute(query: object): PromiseLike<Rows>
  readonly rollback?: unknown
}

interface Kysely {
  executeQuery(query: object): PromiseLike<Rows>
  readonly isTransaction: boolean
}

interface Knex {
  raw: Run
  readonly isTransaction?: boolean
}

interface Prisma7 {
  $queryRawUnsafe(text: string, ...values: unknown[]): PromiseLike<Rows>
  readonly $connect?: unknown
}

interface Prisma8 {
  query(plan: object): PromiseLike<Rows>
  readonly invalidated?: boolean
  readonly raw: {
    sql(parts: string[], ...values: unknown[]): { returnsRow(columns: object): { build(): object } }
  }
}

interface PostgresJs {
  unsafe: Run
  readonly savepoint?: unknown
  readonly release?: unknown
}

/** A `DataSource`, or an `EntityManager`, which has a query runner within a transaction. */
interface TypeOrm {
  getRepository(target: unknown): unknown
  readonly queryRunner?: { readonly isTransactionActive: boolean }
}

const PARAMETER = /\$\d+/g

/**
 * Returns a way to run statements on a pool, or undefined if the value is no pool. A single connection will not do: if
 * the application also uses it, a relay would see rows that are not committed.
 */
export function asPool(pool: unknown): Queryable | undefined {
  if (isPrisma8(pool)) return undefined
  // In `pg`, a single client has `processID`, and a pool does not.
  if (has<Queryable>(pool, 'query')) return 'processID' in pool ? undefined : pool
  if (!has<PostgresJs>(pool, 'unsafe') || isOneConnection(pool)) return undefined
  return queryable((text, values) => pool.unsafe(text, values))
}

/**
 * Returns a way to run statements in a transaction, or undefined if the value is no transaction. To suit all libraries,
 * a statement must take only strings, use each parameter once and in order, and return at most the text column `id`.
 */
export function asTransaction(tx: unknown): Queryable | undefined {
  if (isPrisma8(tx)) {
    // In Prisma 8, only a transaction has `invalidated`.
    if (tx.invalidated === undefined) return undefined
    const { raw } = tx
    return queryable((text, values) =>
      tx.query(
        raw
          .sql(text.split(PARAMETER), ...values)
          .returnsRow({ id: 'pg/text@1' })
          .build(),
      ),
    )
  }
  // Each remaining case recognizes a library by a method, and then tells its transactions from its pool or main client.
  // A pool of `pg` has `idleCount`, the main client of Prisma 7 has `$connect`, and in Drizzle only a transaction has
  // `rollback`.
  if (has<Queryable>(tx, 'query'))
    return 'idleCount' in tx ? undefined : queryable((text, values) => tx.query(text, values))
  if (has<Prisma7>(tx, '$queryRawUnsafe') && tx.$connect === undefined)
    return queryable((text, values) => tx.$queryRawUnsafe(text, ...values))
  if (has<Kysely>(tx, 'executeQuery') && tx.isTransaction)
    return queryable((sql, parameters) => {
      const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
      return tx.executeQuery({ sql, parameters, query, queryId: { queryId: 'perdure' } })
    })
  if (has<Knex>(tx, 'raw') && tx.isTransaction)
    return queryable((text, values) => tx.raw(text.replace(PARAMETER, '?'), values))
  if (has<PostgresJs>(tx, 'unsafe') && isOneConnection(tx))
    return queryable((text, values) => tx.unsafe(text, values))
  if (has<Drizzle>(tx, 'execute') && tx.rollback !== undefined)
    return queryable((sql, params) => tx.execute({ getSQL: () => ({ toQuery: () => ({ sql, params }) }) }))
  return undefined
}

/**
 * Returns whether the value is a TypeORM object outside a transaction. The caller warns of such an object but does not
 * refuse it, because some libraries redirect its queries to a transaction.
 */
export function isTypeOrmWithoutTransaction(tx: unknown): boolean {
  return has<TypeOrm>(tx, 'getRepository') && tx.queryRunner?.isTransactionActive !== true
}

function has<Library>(value: unknown, method: keyof Library): value is Library {
  return typeof Object(value)[method] === 'function'
}

function isPrisma8(value: unknown): value is Prisma8 {
  return has<Prisma8>(value, 'query') && value.raw?.sql !== undefined
}

/** In postgres.js, a transaction has `savepoint` and a reserved connection has `release`. The pool has neither. */
function isOneConnection({ savepoint, release }: PostgresJs): boolean {
  return savepoint !== undefined || release !== undefined
}

function queryable(run: Run): Queryable {
  return {
    async query(text, values = []) {
      const result = await run(text, values)
      return Array.isArray(result) ? { rows: result } : result
    },
  }
}
