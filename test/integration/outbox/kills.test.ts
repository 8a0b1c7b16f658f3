/** Three processes write transactions to a real PostgreSQL, while the processes that deliver them are killed. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { type Client, connect } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { itemsOf, lettersOf, list } from '#test/support/outbox-actors.ts'
import { type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until, untilEqual } from '#test/support/until.ts'

const PROGRAM = new URL('../../support/outbox-program.ts', import.meta.url)
const directory = temporaryDirectory()
let postgres: PostgresServer

before(async () => {
  postgres = await startPostgres()
})
after(async () => {
  await postgres.stop()
  directory.remove()
})

test('on a shared directory, exactly the committed transactions are applied, once and in order', async t => {
  const path = join(directory.path, 'shared')
  const options = () => ({ path, ifHeld: 'share', limits: testLimits })
  await run(t, { table: 'shared', transactions: isSoak ? 2_000 : 600, kills: isSoak ? 12 : 2, options }, () =>
    connect({ actors: [list], path, limits: testLimits }),
  )
})

test('in a cluster, exactly the committed transactions are applied, once and in order', async t => {
  const { url: servers } = await serverFor(t)
  const options = (index: number) => ({
    path: join(directory.path, `member-${index}`),
    cluster: { servers, shards: 3 },
    limits: testLimits,
  })
  await run(
    t,
    { table: 'clustered', transactions: isSoak ? 2_000 : 300, kills: isSoak ? 6 : 2, options },
    () => connect({ actors: [list], servers, limits: testLimits }),
  )
})

interface Plan {
  readonly table: string
  readonly transactions: number
  readonly kills: number
  options(index: number): object
}

async function run(
  t: TestContext,
  { table, transactions, kills, options }: Plan,
  connected: () => Promise<Client>,
) {
  const { pool, env } = postgres
  const start = async (name: string, role: string, ...args: string[]) => {
    const child = new ChildProgram(PROGRAM, [role, table, ...args], { env: { ...env, PGAPPNAME: name } })
    t.after(() => child.end())
    await child.ready()
    return child
  }
  const startRuntime = (index: number) => start(`${index}`, 'runtime', JSON.stringify(options(index)))
  const outbox = await postgresOutbox(pool, { table })
  await pool.query(
    `CREATE TABLE ${table}_log (id serial, key text, item int, seen int[]); CREATE INDEX ON ${table}_log (key)`,
  )
  const runtimes = [await startRuntime(0), await startRuntime(1)]
  const marks = await blockMarks(table, Math.floor((transactions * 2) / (kills + 1)))
  const writers = await Promise.all(
    ['0', '1', '2'].map(first => start('writer', 'writer', first, `${transactions}`)),
  )
  for (let kill = 1; kill <= kills; kill++) {
    const { name, pid } = await marks.blocked()
    const index = Number(name)
    // Alternately between a commit and its mark, and wherever the relay is after it has gone on.
    if (kill % 2 === 1) {
      await runtimes[index]?.end()
      await pool.query('SELECT pg_terminate_backend($1)', [pid])
    }
    await marks.advance(kill === kills)
    await runtimes[index]?.end()
    runtimes[index] = await startRuntime(index)
  }
  assert.deepEqual(await Promise.all(writers.map(one => one.ended())), [0, 0, 0])
  await untilEqual(async () => (await outbox.status()).pending, 0)
  await using client = await connected()
  await assertApplied(t, client, table, transactions)
}

/** Makes a relay wait when it marks a row beyond a limit, which then advances by `step` rows. */
async function blockMarks(table: string, step: number) {
  const { pool } = postgres
  await pool.query(`
    CREATE TABLE ${table}_limit AS SELECT ${step} AS id;
    CREATE FUNCTION ${table}_wait() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      WHILE NEW.id > (SELECT id FROM ${table}_limit) LOOP PERFORM pg_sleep(0.01); END LOOP;
      RETURN NEW;
    END $$;
    CREATE TRIGGER wait BEFORE UPDATE OF delivered_at ON ${table} FOR EACH ROW EXECUTE FUNCTION ${table}_wait()`)
  const sleeping = "SELECT application_name AS name, pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
  return {
    blocked: () => until(async () => (await pool.query<{ name: string; pid: number }>(sleeping)).rows[0]),
    advance: (isLast: boolean) => pool.query(`UPDATE ${table}_limit SET id = id + $1`, [isLast ? 1e9 : step]),
  }
}

async function assertApplied(t: TestContext, client: Client, table: string, transactions: number) {
  const { pool } = postgres
  const { rows } = await pool.query<{ key: string; item: number; seen: number[] }>(
    `SELECT * FROM ${table}_log ORDER BY id`,
  )
  let overtaking = 0
  for (const key of new Set(rows.map(row => row.key))) {
    const own = rows.filter(row => row.key === key)
    const applied = (await itemsOf(client, key)) ?? []
    assert.deepEqual(applied.toSorted(), own.map(({ item }) => item).sort())
    for (const [index, { item, seen }] of own.entries()) {
      const earlier = new Set(applied.slice(0, applied.indexOf(item)))
      assert.deepEqual(
        seen.filter(one => !earlier.has(one)),
        [],
        `these must come before ${item}`,
      )
      if (seen.length < index) overtaking++
    }
  }
  const committed = [...new Set(rows.map(({ item }) => Math.floor(item / 10)))]
  const refused = committed
    .filter(number => number % 50 === 0)
    .map(number => `list/missing-${number} ADD NotFound`)
  assert.deepEqual(await lettersOf(client), refused.sort())
  const { rowCount: repeated } = await pool.query(`SELECT FROM ${table} WHERE attempts > 1`)
  t.diagnostic(
    `${committed.length} of ${transactions} committed, ${rows.length} events, ${overtaking} past an open transaction, ${repeated} fetched again`,
  )
  assert.ok(
    Math.abs(committed.length - (transactions * 2) / 3) <= 3 && overtaking > 0 && Number(repeated) > 0,
  )
}
