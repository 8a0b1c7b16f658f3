/** Timers wait while the relay cannot read the outbox. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { until, untilCostly } from '#test/support/until.ts'

const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'PAID' } },
  *run({ receive }, payBy: Date) {
    return (yield* receive('PAID', { until: payBy })) ? 'shipped' : 'canceled'
  },
})

const directory = temporaryDirectory()
let postgres: PostgresServer

before(async () => {
  postgres = await startPostgres()
})
after(() => postgres.stop().finally(directory.remove))

/** The statements that begin a fault, and those that end it with the next commit. */
const FAULTS = {
  fails: { begin: 'ALTER TABLE fails RENAME TO hidden', end: 'BEGIN; ALTER TABLE hidden RENAME TO fails' },
  hangs: { begin: 'BEGIN; LOCK TABLE hangs', end: '' },
}

for (const [table, fault] of Object.entries(FAULTS))
  test(`a payment that is committed in time beats its deadline while the relay's query ${table}`, async t => {
    const outbox = await postgresOutbox(postgres.pool, { table, pollMs: 10 })
    const logger = { warn() {}, error() {} }
    const runtime = await startRuntime({
      actors: [order],
      path: join(directory.path, table),
      outbox,
      logger,
      metrics: true,
    })
    t.after(() => runtime.stop())
    const untilCatchingUp = (shards: number) =>
      untilCostly(
        async () =>
          (await runtime.metrics()).includes(`\nperdure_shards_catching_up ${shards}\n`) || undefined,
      )
    await untilCatchingUp(0)

    const client = await postgres.pool.connect()
    t.after(() => client.release())
    await client.query(fault.begin)
    await untilCatchingUp(1)
    // The row becomes visible only with the commit that ends the fault.
    await client.query(fault.end)
    await outbox.in(client).actor(order, 'paid').send({ type: 'PAID' })
    const payBy = Date.now() + 500
    await until(() => Date.now() > payBy || undefined)
    for (const key of ['paid', 'unpaid']) await runtime.actor(order, key).start(new Date(payBy))
    await client.query('COMMIT')
    assert.equal(await runtime.actor(order, 'paid').output(), 'shipped')
    assert.equal(await runtime.actor(order, 'unpaid').output(), 'canceled')
  })
