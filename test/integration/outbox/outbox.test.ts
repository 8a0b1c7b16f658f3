/** The outbox against a real PostgreSQL. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import pg from 'pg'
import { z } from 'zod'
import { outboxDatabase } from '#runtime/addons/outbox/database.ts'
import { OutboxLease } from '#runtime/addons/outbox/lease.ts'
import {
  outboxSchema,
  type PostgresOutbox,
  type PostgresOutboxOptions,
  postgresOutbox,
} from '#runtime/addons/outbox/postgres/index.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { activity, defineWorkflow, type RuntimeOptions } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, itemsOf, lettersOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { inTransaction, type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { until, untilEqual } from '#test/support/until.ts'

const COMMAND_LINE = fileURLToPath(new URL('../../../dist/bundle/main.js', import.meta.url))
const START = { start: OWNER }
const directory = temporaryDirectory()
let postgres: PostgresServer
let tables = 0

before(async () => {
  postgres = await startPostgres()
})
after(async () => {
  await postgres.stop()
  directory.remove()
})

const perdure = (...args: string[]) => promisify(execFile)(process.execPath, [COMMAND_LINE, ...args])

/** Its schema is asynchronous. */
const note = defineWorkflow({
  type: 'note',
  version: '1',
  input: z.string().refine(async text => text !== ''),
  *run({ sleep }, text) {
    yield* sleep(0)
    return text
  },
})

const visit = defineWorkflow({
  type: 'visit',
  version: '1',
  reopen: 'ended',
  events: { END: z.object({}) },
  *run({ receive }) {
    yield* receive('END')
  },
})

async function fixture(t: TestContext, options: PostgresOutboxOptions = {}, pool = postgres.pool) {
  const table = `outbox_${++tables}`
  const path = join(directory.path, table)
  const outbox = await postgresOutbox(pool, { table, pollMs: 10, ...options })
  const logs: string[] = []
  const log = (_: object, message: string) => void logs.push(message)
  return {
    ...{ pool, table, path, outbox },
    async start(more: Partial<RuntimeOptions> = {}) {
      const limits = { leaveMsMax: 100, ...more.limits }
      const logger = { warn: log, error: log }
      const runtime = await startRuntime({ actors: [list], path, outbox, logger, ...more, limits })
      t.after(() => runtime.stop())
      return runtime
    },
    write: (work: (tx: ReturnType<PostgresOutbox['in']>, client: pg.PoolClient) => Promise<unknown>) =>
      inTransaction(pool, client => work(outbox.in(client), client)),
    delivered: (left = 0) => untilEqual(async () => (await outbox.status()).pending, left),
    logged: (pattern: RegExp) => until(() => logs.find(line => pattern.test(line))),
    addresses: async () =>
      (await pool.query(`SELECT address FROM ${table} ORDER BY id`)).rows.map(row => row.address),
  }
}

for (const mode of ['embedded', 'cluster'])
  test(mode, async t => {
    const { outbox, start, write, delivered, addresses, pool, table } = await fixture(t)
    const cluster = mode === 'cluster' ? { servers: (await serverFor(t)).url, shards: 3 } : undefined
    await using runtime = await start({ cluster, actors: [list, visit] })

    await t.test('values arrive as they were written, and in the order of the calls', async () => {
      const value = { at: new Date(5), big: 2n ** 70n, map: new Map([[1, "'; --\0"]]) }
      await write(async tx => {
        const actor = tx.actor(list, "o'k/é")
        await actor.start(OWNER)
        await Promise.all([actor.send(add(new File(['text'], 'a.txt'))), actor.send(add(value))])
        for (const _ of [1, 2]) await actor.send(add('once'), { id: 'click-7' })
        await actor.cancel('enough')
      })
      await delivered()
      const [file, ...rest] = (await itemsOf(runtime, "o'k/é")) as [File]
      assert.deepEqual([file.name, await file.text(), ...rest], ['a.txt', 'text', value, 'once'])
      assert.equal((await runtime.actor(list, "o'k/é").getSnapshot())?.status, 'stopped')
    })

    await t.test('an open transaction delays no other, and is delivered after its commit', async () => {
      await write(async tx => {
        await tx.actor(list, 'late').send(add(1), START)
        await write(other => other.actor(list, 'late').send(add(2), START))
        await delivered()
      })
      await delivered()
      assert.deepEqual(await itemsOf(runtime, 'late'), [2, 1])
    })

    await t.test(
      'a refused or unreadable row is one dead letter, also when it is delivered again',
      async () => {
        await write(async (tx, client) => {
          await tx.actor(list, 'early').send(add(0))
          await client.query(`UPDATE ${table} SET command = 'nonsense' WHERE address = 'list/early'`)
          await tx.actor(list, 'early').send(add(1))
          await tx.actor(list, 'early').send(add(2), START)
        })
        await delivered()
        assert.equal(await outbox.redeliver({ since: new Date(0) }), (await addresses()).length)
        await delivered()
        assert.deepEqual(await lettersOf(runtime), [
          'list/early $unreadable InvalidEvent',
          'list/early ADD NotFound',
        ])
        for await (const { id, event } of runtime.deadLetters.list())
          if (event === 'ADD') await runtime.deadLetters.retry(id)
        assert.deepEqual(await itemsOf(runtime, 'early'), [2, 1])
      },
    )

    await t.test(
      'a start or cancellation that had no effect has none when it is delivered again',
      async () => {
        await write(async tx => {
          const [ended, reopened] = [tx.actor(visit, 'ended'), tx.actor(visit, 'reopened')]
          for (const one of [ended, ended, reopened]) await one.start(undefined)
          for (const one of [ended, reopened]) await one.send({ type: 'END' })
          await reopened.cancel('too late')
          await reopened.start(undefined)
        })
        await delivered()
        // All others are needed after a restore.
        assert.equal((await pool.query(`SELECT FROM ${table} WHERE had_no_effect`)).rowCount, 2)
        await outbox.redeliver({ since: new Date(0) })
        await delivered()
        const statusOf = async (key: string) => (await runtime.actor(visit, key).getSnapshot())?.status
        assert.deepEqual([await statusOf('ended'), await statusOf('reopened')], ['done', 'active'])
      },
    )

    await t.test('a quarantined actor gets its rows at its release', async () => {
      await runtime.actor(list, 'held').start(OWNER)
      await runtime.actor(list, 'held').quarantine('a test')
      await write(tx => tx.actor(list, 'held').send(add(1)))
      await delivered()
      await outbox.redeliver({ since: new Date(0) })
      await delivered()
      await runtime.actor(list, 'held').release()
      assert.deepEqual(await itemsOf(runtime, 'held'), [1])
    })

    await t.test(
      'an erasure deletes the rows of its actor, or fails; the key can be used again',
      async () => {
        await write(tx => tx.actor(list, 'ann').send(add('secret'), START))
        await delivered()
        await pool.query(`ALTER TABLE ${table} RENAME TO away`)
        await assert.rejects(runtime.actor(list, 'ann').erase(), /outbox could not be deleted/)
        await pool.query(`ALTER TABLE away RENAME TO ${table}`)
        await write(tx => tx.actor(list, 'bystander').start(OWNER))
        const others = (await addresses()).filter(address => address !== 'list/ann')
        await runtime.actor(list, 'ann').erase()
        assert.deepEqual(await addresses(), others)
        await write(tx => tx.actor(list, 'ann').send(add('new'), START))
        await delivered()
        assert.deepEqual(await itemsOf(runtime, 'ann'), ['new'])
      },
    )
  })

suite('writing', () => {
  test('an invalid command is refused at once, and its transaction can go on', async t => {
    const { write, addresses } = await fixture(t)
    await write(async tx => {
      const actor = tx.actor(list, 'a')
      await assert.rejects(actor.start({ owner: 1 } as never), { code: 'InvalidEvent' })
      await assert.rejects(actor.send({ type: 'OTHER' } as never), { code: 'InvalidEvent' })
      await assert.rejects(actor.send(add('x'.repeat(600_000))), /bytes/)
      await assert.rejects(actor.send(add(new Blob([new Uint8Array(17 << 20)]))), /send a key/)
      await assert.rejects(actor.start(OWNER, { until: 'done' } as never), /waitFor/)
      await assert.rejects(tx.actor(note, 'n').start(''), { code: 'InvalidEvent' })
      await tx.actor(note, 'n').start('text')
    })
    assert.deepEqual(await addresses(), ['note/n'])
  })

  test('a call that is still being validated at the rollback writes nothing', async t => {
    const { write, addresses } = await fixture(t)
    for (const rollback of ['ROLLBACK', 'ROLLBACK TO part'])
      await write(async (tx, client) => {
        await client.query('SAVEPOINT part')
        const late = tx.actor(note, 'n').start('text')
        await Promise.all([assert.rejects(late, /transaction is not open/), client.query(rollback)])
      })
    assert.deepEqual(await addresses(), [])
  })

  test('mistakes in the setup are named', async t => {
    const { pool, outbox, write, start } = await fixture(t)
    assert.throws(() => outbox.in(pool), /client of a transaction/)
    await write((_, client) => assert.rejects(postgresOutbox(client), /takes a pool/))
    await assert.rejects(postgresOutbox(pool, { table: 'a"; b' }), /option table/)
    await assert.rejects(postgresOutbox(pool, { pollMs: 0 }), /option pollMs/)
    await assert.rejects(start({ outbox: Promise.resolve(outbox) as never }), /await postgresOutbox/)
    await assert.rejects(start({ time: 'event' }), /system clock/)
  })

  for (const [name, config] of Object.entries({
    'its own type parsers': { types: { getTypeParser: () => String } },
    'binary results': { binary: true },
  }))
    test(`the pool may have ${name}`, async t => {
      const pool = new pg.Pool({ connectionString: postgres.url, ...config }).on('error', () => {})
      const { outbox, start, write, delivered } = await fixture(t, {}, pool)
      const runtime = await start()
      t.after(() => pool.end())
      assert.deepEqual(await outbox.status(), { pending: 0, oldestMs: 0 })
      await runtime.actor(list, 'a').start(OWNER)
      await write(tx => tx.actor(list, 'a').send(add(new Blob(['text']))))
      await delivered()
      assert.equal(await outbox.redeliver({ since: new Date(0) }), 1)
      await delivered()
      const blobs = (await itemsOf(runtime, 'a')) as Blob[]
      assert.deepEqual(await Promise.all(blobs.map(blob => blob.text())), ['text'])
    })

  test('the table comes from a migration, or from processes that start together', async () => {
    const { pool } = postgres
    const migrated = { table: 'app.order', createTable: false }
    await assert.rejects(postgresOutbox(pool, migrated), /outboxSchema/)
    // Some libraries run only one statement at a time.
    for (const statement of ['CREATE SCHEMA app', ...outboxSchema(migrated.table).split(';')])
      await pool.query(statement)
    for (const outbox of await Promise.all([migrated, {}, {}, {}, {}].map(one => postgresOutbox(pool, one))))
      assert.deepEqual(await outbox.status(), { pending: 0, oldestMs: 0 })
  })
})

suite('operating', () => {
  test('rows of newer code wait for the deploy, and delay only their own actors', async t => {
    const { start, write, delivered, logged } = await fixture(t)
    const next = defineWorkflow({
      type: 'list',
      version: '2',
      previous: [list],
      input: z.number(),
      events: { ADD: z.object({ item: z.unknown() }) },
      *run({ receive }, number) {
        return [number, (yield* receive('ADD')).item]
      },
    })
    const old = await start({ ifHeld: 'take' })
    await write(async tx => {
      await tx.actor(note, 'n').start('text')
      await tx.actor(next, 'new').start(1)
      await tx.actor(list, 'new').send(add(2))
      await tx.actor(list, 'old').send(add(3), START)
    })
    await delivered(3)
    await logged(/wait for code/)
    assert.deepEqual(await itemsOf(old, 'old'), [3])
    const runtime = await start({ ifHeld: 'take', actors: [next, note] })
    assert.equal(await runtime.actor(note, 'n').output(), 'text')
    assert.deepEqual(await runtime.actor(next, 'new').output(), [1, 2])
    assert.deepEqual(await lettersOf(runtime), [])
  })

  test('without the deploy they become dead letters, which later code can retry', async t => {
    const { start, write, delivered } = await fixture(t)
    const old = await start({ limits: { deployWaitMsMax: 50 } })
    await write(tx => tx.actor(note, 'n').start('text'))
    await delivered()
    assert.deepEqual(await lettersOf(old), ['note/n $start NotFound'])
    await old.stop()
    const runtime = await start({ actors: [note] })
    for await (const { id } of runtime.deadLetters.list()) await runtime.deadLetters.retry(id)
    assert.equal(await runtime.actor(note, 'n').output(), 'text')
  })

  test('a blob above a lowered limit is refused by the writer, or becomes a dead letter that keeps it', async t => {
    const { start, write, delivered } = await fixture(t, { limits: { blobBytesMax: 5 } })
    const runtime = await start({ limits: { blobBytesMax: 4 } })
    await write(async tx => {
      const send = (text: string) => tx.actor(list, 'a').send(add(new Blob([text])), START)
      await assert.rejects(send('123456'), /blobBytesMax/)
      for (const text of ['12345', '1234']) await send(text)
    })
    await delivered()
    assert.deepEqual(await lettersOf(runtime), ['list/a ADD InvalidEvent'])
    for await (const { id } of runtime.deadLetters.list()) await runtime.deadLetters.retry(id)
    const blobs = (await itemsOf(runtime, 'a')) as Blob[]
    assert.deepEqual(await Promise.all(blobs.map(one => one.text())), ['1234', '12345'])
  })

  test('after a restore, what the backup lacks is delivered again', async t => {
    const { outbox, start, write, delivered, path } = await fixture(t)
    const items = Array.from({ length: 150 }, (_, index) => index)
    const send = (some: number[]) =>
      write(async tx => {
        for (const item of some) await tx.actor(list, 'a').send(add(item), START)
      }).then(() => delivered())
    const lost = await start()
    await send(items.slice(0, 100))
    await lost.backup(`${path}-backup`)
    await send(items.slice(100, 140))
    await lost.stop()
    await perdure('restore', `${path}-backup`, `${path}-restored`)
    assert.equal(await outbox.redeliver({ since: new Date(0) }), 140)
    const runtime = await start({ path: `${path}-restored` })
    await runtime.resume()
    await send(items.slice(140))
    assert.deepEqual(await itemsOf(runtime, 'a'), items)
  })

  test('an erasure while no runtime runs reaches the outbox at the next start', async t => {
    const { start, write, delivered, addresses, path, pool, table } = await fixture(t)
    const send = (key: string) => write(tx => tx.actor(list, key).send(add(1), START))
    const first = await start()
    await send('ann')
    await delivered()
    await first.stop()
    await send('ann')
    await send('bob')
    await pool.query(`UPDATE ${table} SET created_at = created_at - interval '1 hour'`)
    await perdure('erase', 'list/ann', '--path', path)
    const runtime = await start()
    await delivered()
    assert.deepEqual(await addresses(), ['list/bob'])
    assert.equal(await itemsOf(runtime, 'ann'), undefined)

    // Each start applies the erasure again, which must leave the rows of a new actor under the same key.
    await send('ann')
    await delivered()
    await runtime.stop()
    await send('cy')
    await start()
    await delivered()
    assert.deepEqual(await addresses(), ['list/bob', 'list/ann', 'list/cy'])
  })

  test('perdure run delivers the outbox that its module exports', async t => {
    const { write, delivered, path, table } = await fixture(t)
    const from = (name: string) => JSON.stringify(import.meta.resolve(name))
    writeFileSync(
      `${path}.mjs`,
      `import pg from ${from('pg')}
      import { defineWorkflow } from ${from('../../../dist/bundle/index.js')}
      import { postgresOutbox } from ${from('../../../dist/bundle/postgres.js')}
      export const list = defineWorkflow({ type: 'list', version: '1', *run() {} })
      export const outbox = await postgresOutbox(new pg.Pool(), { table: '${table}' })`,
    )
    await write(tx => tx.actor(list, 'a').start(OWNER))
    const run = new ChildProgram(
      pathToFileURL(COMMAND_LINE),
      ['run', `${path}.mjs`, '--path', path],
      postgres,
    )
    t.after(() => run.end())
    await delivered()
    await run.end('SIGTERM')
    assert.equal(await run.ended(), 0)
  })

  test('a start that comes again begins no second run, whether its actor has expired or may reopen', async t => {
    const { start, write, delivered, pool, table } = await fixture(t)
    const runs: string[] = []
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      retainMs: 1,
      reopen: 'ended',
      events: { END: z.object({}) },
      actors: { work: activity(async ({ input }: { input: string }) => void runs.push(input)) },
      *run({ work, receive, key }) {
        yield* work(key)
        if (key === 'running') yield* receive('END')
      },
    })
    const runtime = await start({ actors: [job], limits: { retentionSweepMs: 10 } })
    await runtime.actor(job, 'running').start(undefined, { until: '#END' })
    await pool.query(`ALTER TABLE ${table} ADD CHECK (delivered_at IS NULL OR attempts > 1)`)
    await write(async tx => {
      for (const key of ['new', 'running']) await tx.actor(job, key).start(undefined)
      await tx.actor(job, 'running').send({ type: 'END' })
      await tx.actor(job, 'missing').cancel('a test')
    })
    await delivered()
    await until(async () => runs.length > 2 || (await runtime.count(job)) === 0 || undefined)
    assert.deepEqual(runs, ['running', 'new'])
    assert.match((await lettersOf(runtime)).join(), /^job.missing \S+ NotFound$/)
    await until(async () => (await runtime.actor(job, 'new').getSnapshot()) === undefined || undefined)
  })

  test('delivered rows stay for 7 days, and others until they are delivered', async t => {
    const { start, write, addresses, pool, table } = await fixture(t)
    for (const key of ['6', '8']) await write(tx => tx.actor(list, key).start(OWNER))
    await pool.query(`UPDATE ${table} SET delivered_at = now() - right(address, 1)::int * interval '1 day'`)
    await write(tx => tx.actor(note, 'n').start('text'))
    await pool.query(`UPDATE ${table} SET created_at = now() - interval '9 days'`)
    await start()
    await until(async () => (await addresses()).length < 3 || undefined)
    assert.deepEqual(await addresses(), ['list/6', 'note/n'])
  })

  test('while rows cannot be marked, that is logged, and an actor that remembers few ids gets none twice', async t => {
    const { start, write, delivered, logged, pool, table } = await fixture(t)
    const items = Array.from({ length: 20 }, (_, index) => index)
    await pool.query(`ALTER TABLE ${table} ADD CONSTRAINT fails CHECK (delivered_at IS NULL)`)
    await write(async tx => {
      for (const item of items) await tx.actor(list, 'a').send(add(item), START)
    })
    const runtime = await start({ limits: { recentCommandsMax: 4 } })
    await logged(/outbox cannot be delivered/)
    await pool.query(`ALTER TABLE ${table} DROP CONSTRAINT fails`)
    await delivered()
    assert.deepEqual(await itemsOf(runtime, 'a'), items)
  })
})

test("the guide's statement for an activity writes once for each key", async () => {
  const { pool } = postgres
  const blocks = blocksOf(readPage('docs/guides/postgres.md'))
  const [, statement = ''] = blocks.find(({ title }) => title === 'credit')?.code.split('`') ?? []
  await pool.query(`${blocks.find(({ language }) => language === 'sql')?.code}`)
  await pool.query("CREATE TABLE accounts AS SELECT 'ann' AS id, 0 AS cents")
  await Promise.all(['a', 'a', 'b', 'a'].map(key => pool.query(statement, [key, 'ann', 10])))
  assert.deepEqual((await pool.query('SELECT cents FROM accounts')).rows, [{ cents: 20 }])
})

test('a paused runtime leaves the rows to its successor', async t => {
  const { outbox, start, write, delivered } = await fixture(t)
  await write(tx => tx.actor(list, 'a').send(add('in the outbox'), START))
  const paused = await start({ paused: true })
  await paused.actor(list, 'b').send(add('direct'), START)
  await paused.stop()
  assert.equal((await outbox.status()).pending, 1)
  await (await start()).resume()
  await delivered()
})

suite('two stores on one table', () => {
  test('the second delivers nothing and says so, also while the first is paused or restarts', async t => {
    const { start, write, delivered, logged, path, pool, table } = await fixture(t, { takeoverMs: '1h' })
    const send = (item: number) => write(tx => tx.actor(list, 'a').send(add(item), START))
    const paused = await start({ paused: true })
    await until(async () => (await pool.query(`SELECT FROM ${table}_owner`)).rows[0])
    await send(0)
    let claims = 0
    const counting = {
      query(text: string, values?: unknown[]) {
        if (text.includes('ON CONFLICT')) claims++
        return pool.query(text, values)
      },
    }
    const second = await start({
      path: `${path}-2`,
      outbox: await postgresOutbox(counting, { table, takeoverMs: '1h' }),
    })
    await logged(/another data directory or cluster delivers/)
    await paused.stop()
    const before = claims
    await assert.rejects(perdure('doctor', '--path', `${path}-2`), { stdout: /another data directory/ })
    await until(() => claims > before || undefined)
    const first = await start()
    await first.resume()
    for (const item of [1, 2, 3]) await send(item)
    await delivered()
    assert.deepEqual([await itemsOf(first, 'a'), await itemsOf(second, 'a')], [[0, 1, 2, 3], undefined])
  })

  test('a redeploy keeps the owner, although the refused store starts first', async t => {
    const database = (await fixture(t)).outbox[outboxDatabase]
    const takeovers: string[] = []
    const start = async (name: string) => {
      const lease = new OutboxLease(database, new SystemClock(), () => takeovers.push(name))
      await lease.renew(name, 'host')
      return lease
    }
    const [first, second] = [await start('first'), await start('second')]
    await second.release('second')
    await first.renew('first', 'host')
    await first.release('first')
    assert.deepEqual([(await start('second')).standing, (await start('first')).standing], ['foreign', 'own'])
    assert.deepEqual(takeovers, [])
  })

  test('a store that starts after a clean stop, or on a recreated table, delivers at once', async t => {
    const { logged, start, write, delivered, path, pool, table } = await fixture(t, { takeoverMs: '1h' })
    for (const name of ['first', 'next', 'recreated']) {
      if (name === 'recreated')
        await pool.query(
          `UPDATE ${table}_owner SET renewed_at = now(); DROP TABLE ${table}; ${outboxSchema(table)}`,
        )
      await using runtime = await start({ path: `${path}-${name}` })
      await write(tx => tx.actor(list, 'a').send(add(name), START))
      await delivered()
      assert.deepEqual(await itemsOf(runtime, 'a'), [name])
      if (name === 'next') await logged(/has taken the outbox over/)
    }
  })

  test('a silent owner is replaced and fetches no more; renewals and outages begin the wait again', async t => {
    const { outbox, write, pool, table } = await fixture(t)
    const database = outbox[outboxDatabase]
    let now = 0
    const clock = Object.assign(new SystemClock(), { elapsed: () => now })
    const [first, second] = [new OutboxLease(database, clock), new OutboxLease(database, clock)]
    const secondAfter = async (ms: number) => {
      now += ms
      await second.renew('second', 'host-2')
      return second.standing
    }
    for (const ms of [0, 60_000]) {
      await first.renew('first', 'host-1')
      assert.deepEqual([await secondAfter(ms), second.otherHost], ['foreign', 'host-1'])
    }
    await pool.query(`ALTER TABLE ${table} RENAME TO ${table}_away`)
    await assert.rejects(secondAfter(1))
    await pool.query(`ALTER TABLE ${table}_away RENAME TO ${table}`)
    assert.deepEqual(
      [await secondAfter(600_000), await secondAfter(59_999), await secondAfter(1)],
      ['foreign', 'foreign', 'own'],
    )
    await write(tx => tx.actor(list, 'a').start(OWNER))
    const fetched = async (owner: string) =>
      (await database.fetch({ relay: owner, owner, shards: [0], shardCount: 1 })).rows.length
    assert.deepEqual([await fetched('first'), await fetched('second')], [0, 1])
  })

  test('a store keeps the table when one of its processes stops and another polls', async t => {
    const database = (await fixture(t)).outbox[outboxDatabase]
    const clock = new SystemClock()
    const [leaving, second] = [new OutboxLease(database, clock), new OutboxLease(database, clock)]
    await leaving.renew('first', 'host-1')
    await leaving.release('first')
    await database.fetch({ relay: 'staying', owner: 'first', shards: [0], shardCount: 1 })
    await second.renew('second', 'host-2')
    assert.equal(second.standing, 'foreign')
  })

  test('an older table is delivered with a warning, and is migrated under a running runtime', async t => {
    const { start, write, delivered, logged, pool, table } = await fixture(t)
    await pool.query(`DROP TABLE ${table}_owner`)
    const runtime = await start({ outbox: await postgresOutbox(pool, { table, takeoverMs: 500 }) })
    await write(tx => tx.actor(list, 'a').send(add(1), START))
    await delivered()
    await logged(/run outboxSchema\(\) in a migration/)
    await pool.query(outboxSchema(table))
    await until(async () => (await pool.query(`SELECT FROM ${table}_owner`)).rows[0])
    await write(tx => tx.actor(list, 'a').send(add(2)))
    await delivered()
    assert.deepEqual(await itemsOf(runtime, 'a'), [1, 2])
  })
})

test('the roles of browsers get no rights, and a writer needs only those that the guide names', async () => {
  const { pool } = postgres
  await pool.query(`CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE writer; CREATE SCHEMA exposed;
    GRANT USAGE ON SCHEMA exposed TO PUBLIC;
    ALTER DEFAULT PRIVILEGES IN SCHEMA exposed GRANT ALL ON TABLES TO anon, authenticated;
    ALTER DEFAULT PRIVILEGES IN SCHEMA exposed GRANT ALL ON SEQUENCES TO anon, authenticated`)
  const outbox = await postgresOutbox(pool, { table: 'exposed.outbox' })
  const startAs = (role: string) =>
    inTransaction(pool, async client => {
      await client.query(`SET LOCAL ROLE ${role}`)
      await outbox.in(client).actor(list, 'a').start(OWNER)
      await outbox.in(client).actor(note, 'n').start('text')
    })
  for (const role of ['anon', 'authenticated']) {
    await assert.rejects(startAs(role), /permission denied/)
    for (const name of ['outbox', 'outbox_owner', 'outbox_id_seq'])
      await assert.rejects(
        pool.query(`SET LOCAL ROLE ${role}; SELECT FROM exposed.${name}`),
        /permission denied/,
      )
  }
  await pool.query('GRANT INSERT ON exposed.outbox TO writer; GRANT USAGE ON exposed.outbox_id_seq TO writer')
  await startAs('writer')
  assert.equal((await outbox.status()).pending, 2)
})

test('metrics show the backlog and the time since the last successful poll, also while the table is away', async t => {
  const { start, write, pool, table } = await fixture(t)
  await write(tx => tx.actor(list, 'a').start(OWNER))
  await pool.query(`UPDATE ${table} SET created_at = now() - interval '1 hour';
    ALTER TABLE ${table} ADD CONSTRAINT fails CHECK (attempts = 0)`)
  const runtime = await start({ metrics: true })
  const level = async (name: string) =>
    Number(
      new RegExp(`^perdure_outbox_${name}{table="${table}"} (.*)`, 'm').exec(await runtime.metrics())?.[1],
    )
  await until(async () => (await level('oldest_seconds')) >= 3_600 || undefined)
  await pool.query(`ALTER TABLE ${table} RENAME TO ${table}_away`)
  await until(async () => (await level('poll_age_seconds')) > 1.2 || undefined)
  assert.equal(await level('pending_rows'), 1)
  await pool.query(`ALTER TABLE ${table}_away RENAME TO ${table}; ALTER TABLE ${table} DROP CONSTRAINT fails`)
  await until(
    async () => ((await level('pending_rows')) === 0 && (await level('poll_age_seconds')) < 1) || undefined,
  )
})
