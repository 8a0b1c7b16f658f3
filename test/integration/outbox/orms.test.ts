/** The outbox in the transactions of real database libraries, which test/orms lists. */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type OutboxTransaction, postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { createRuntime, defineWorkflow, step } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { add, itemsOf, lettersOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { findOrms } from '#test/support/programs.ts'
import { inspectionLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

interface Library {
  /** The library's object outside of a transaction. */
  readonly db: OutboxTransaction
  /** The pool for the relay, unless that is one of `pg`. */
  readonly pool?: Parameters<typeof postgresOutbox>[0]
  transact(work: (tx: OutboxTransaction) => Promise<unknown>): Promise<unknown>
  close(): Promise<void>
}

const load = createRequire(join(findOrms()!, 'package.json'))

const LIBRARIES: Readonly<Record<string, (url: string) => Library>> = {
  'Drizzle on pg'(url) {
    const db = load('drizzle-orm/node-postgres').drizzle(url)
    db.$client.on('error', () => {})
    return { db, pool: db.$client, transact: work => db.transaction(work), close: () => db.$client.end() }
  },
  'Drizzle on postgres.js'(url) {
    const db = load('drizzle-orm/postgres-js').drizzle(load('postgres').default(url))
    return { db, pool: db.$client, transact: work => db.transaction(work), close: () => db.$client.end() }
  },
  Kysely(connectionString) {
    const { Kysely, PostgresDialect, CamelCasePlugin } = load('kysely')
    const pool = new (load('pg').Pool)({ connectionString }).on('error', () => {})
    const db = new Kysely({ dialect: new PostgresDialect({ pool }), plugins: [new CamelCasePlugin()] })
    return { db, transact: work => db.transaction().execute(work), close: () => db.destroy() }
  },
  Knex(connection) {
    const db = load('knex')({ client: 'pg', connection })
    return { db, transact: work => db.transaction(work), close: () => db.destroy() }
  },
  'Prisma 7'(connectionString) {
    const adapter = new (load('@prisma/adapter-pg').PrismaPg)({ connectionString })
    const transactionOptions = { maxWait: 600_000, timeout: 600_000 }
    const db = new (load('@prisma/client').PrismaClient)({ adapter, transactionOptions }).$extends({})
    return { db, transact: work => db.$transaction(work), close: () => db.$disconnect() }
  },
  'Prisma 8'(url) {
    const { defineContract, postgres15, postgresDriver } = load('@prisma/orm-postgres/contract-builder')
    const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, () => ({
      models: {},
    }))
    const db = load('@prisma/orm-postgres/runtime').default({ contract, url })
    return { db, transact: work => db.transaction(work), close: () => db.close() }
  },
  'postgres.js'(url) {
    const postgres = load('postgres').default
    const db = postgres(url, { transform: postgres.camel })
    return { db, pool: db, transact: work => db.begin(work), close: () => db.end() }
  },
}

const directory = temporaryDirectory()
let server: PostgresServer
before(async () => {
  server = await startPostgres()
})
after(async () => {
  await server.stop()
  directory.remove()
})

for (const [index, [name, open]] of Object.entries(LIBRARIES).entries())
  test(`${name}: committed commands are applied once and in order, and rolled back ones never`, async t => {
    const { db, pool = server.pool, transact, close } = open(server.url)
    t.after(close)
    const charged: string[] = []
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      *run({ key }) {
        yield* step('charge', async () => charged.push(key))
      },
    })
    const table = `outbox_${index}`
    const outbox = await postgresOutbox(pool, { table, pollMs: 10 })
    const delivered = () => until(async () => (await outbox.status()).pending === 0 || undefined)
    const path = join(directory.path, table)
    await using runtime = await createRuntime({
      actors: [order, list],
      path,
      outbox,
      limits: inspectionLimits,
    })
    assert.throws(() => outbox.in(db), /would commit the row by itself/)
    await transact(tx => assert.rejects(postgresOutbox(tx as never), /takes a pool/))

    const key = "o'k ? $1 é"
    const texts = ['a', 'b', 'c', 'd', 'e', 'f']
    const write = (tx: OutboxTransaction, id: string) => [
      outbox.in(tx).actor(order, id).start(undefined),
      ...texts.map((text, n) =>
        outbox
          .in(tx)
          .actor(list, id)
          .send(add(n % 3 === 1 ? [new Blob([text]), new Blob([])] : [text]), { start: OWNER }),
      ),
    ]
    await transact(tx => Promise.all(write(tx, key)))
    for (const isAwaited of [true, false]) {
      let writes: Promise<unknown> | undefined
      const rolledBack = transact(async tx => {
        writes = Promise.allSettled(write(tx, 'rolled-back'))
        if (isAwaited) await writes
        throw new Error('out of stock')
      })
      await assert.rejects(rolledBack, /out of stock/)
      await writes
    }
    await delivered()
    assert.equal(await outbox.redeliver({ since: new Date(0) }), 1 + texts.length)
    await delivered()
    await runtime.actor(order, key).output()
    assert.deepEqual([charged, await runtime.count(order), await lettersOf(runtime)], [[key], 1, []])
    const items = (await itemsOf(runtime, key)) as [Blob | string][]
    assert.deepEqual(
      await Promise.all(items.map(([item]) => (typeof item === 'string' ? item : item.text()))),
      texts,
    )
  })

test("objects like TypeORM's are accepted, with one warning if they are outside a transaction", async t => {
  const lines: string[] = []
  t.mock.method(process.stderr, 'write', (line: unknown) => lines.push(String(line)))
  const query = async (text: string, values?: unknown[]) => (await server.pool.query(text, values)).rows
  const dataSource = { query, getRepository() {} }
  for (const [given, warnings] of [
    [dataSource, 1],
    [{ ...dataSource, queryRunner: { isTransactionActive: false } }, 1],
    [{ ...dataSource, queryRunner: { isTransactionActive: true } }, 0],
    [{ query }, 0],
  ] as const) {
    const outbox = await postgresOutbox(server.pool, { table: 'outbox_typeorm' })
    for (const item of [1, new Blob(['a'])]) {
      const sent = outbox
        .in(given as never)
        .actor(list, 'a')
        .send(add(item))
      // A row with a blob takes two statements, which need a transaction.
      await (item === 1 ? sent : assert.rejects(sent, /transaction/))
    }
    assert.equal(lines.splice(0).filter(line => line.includes('survive a rollback')).length, warnings)
  }
})
