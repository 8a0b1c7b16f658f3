/** Runs the recipe of "Keep a table of your own" through everything that can happen to its actors. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import Database from 'better-sqlite3'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { Client, Runtime } from '#runtime/index.ts'
import { all, BackupFixture } from './bank.ts'
import { importPage, type PageMachine } from './import-page.ts'
import { owningAll } from './members.ts'
import { restoreAndResume } from './restores.ts'
import { untilEqual } from './until.ts'

export interface Page {
  readonly subscription: PageMachine
  keepTable(
    client: Client,
    table: Table,
  ): Promise<{ refresh(key: string): Promise<void>; sweep(): Promise<void> }>
}

export const PAGE = 'docs/guides/own-table.md'
const SECOND_VERSION = `
export const subscription = defineMachine({
  type: 'subscription', version: '2', emitChanges: true, machine: first.machine,
  previous: [first], migrate: ({ value, context }) => ({ value, context }),
})`

function withSecondVersion(code: string): string {
  const renamed = code.replace('export const subscription', 'const first')
  return renamed === code ? code : renamed + SECOND_VERSION
}

/** What `better-sqlite3` and `node:sqlite` have in common. */
type SqlDatabase = Pick<Database.Database, 'prepare'>

type Row = { state: string; status: string; version: string }

/** The user's table. Each write takes a moment, so that writers can overtake each other. */
export class Table {
  readonly #database: SqlDatabase
  writeCount = 0

  constructor(database: SqlDatabase = new Database(':memory:')) {
    this.#database = database
    database.prepare('CREATE TABLE subscription (key TEXT PRIMARY KEY, state, status, version)').run()
  }

  get rows(): Map<string, object> {
    const rows = this.#database.prepare('SELECT * FROM subscription').all() as (Row & { key: string })[]
    return new Map(rows.map(({ key, ...row }) => [key, row]))
  }

  put = (key: string, { state, status, version }: Row) =>
    this.#write('INSERT OR REPLACE INTO subscription VALUES (?, ?, ?, ?)', key, state, status, version)
  remove = (key: string) => this.#write('DELETE FROM subscription WHERE key = ?', key)
  keys = async () => [...this.rows.keys()]

  async #write(sql: string, ...values: string[]): Promise<void> {
    this.writeCount++
    await setImmediate()
    this.#database.prepare(sql).run(...values)
  }
}

/** @param servers the NATS server for a cluster of two members. Without it, the runtime is embedded. */
export async function assertTableStaysTrue(
  t: TestContext,
  servers?: string,
  table = new Table(),
): Promise<void> {
  const fixture = await BackupFixture.open(t, [])

  /** Starts the service with the page's code. Each of its processes has a consumer. */
  async function deploy({ subscription, keepTable }: Page, name: string) {
    const cluster = servers === undefined ? undefined : { servers, name, shards: 2 }
    const runtimes: Runtime[] = []
    for (const path of cluster === undefined ? [name] : [`${name}-1`, `${name}-2`])
      runtimes.push(await fixture.start(path, { actors: [subscription], cluster }))
    if (cluster !== undefined) await owningAll(...(runtimes as ClusterMember[]))
    const keepers = await Promise.all(runtimes.map(runtime => keepTable(runtime, table)))
    const runtime = runtimes[0]!
    const actor = (key: string) => runtime.actor(subscription, key)
    async function actualRows() {
      const rows = new Map<string, object>()
      for (const { key } of await all(runtime.list(subscription))) {
        const { value, status, version } = (await actor(key).getSnapshot())!
        rows.set(key, { state: value, status, version })
      }
      return rows
    }
    return { runtime, actor, actualRows, sweep: keepers[0]!.sweep }
  }

  let service = await deploy(await importPage<Page>(PAGE), 'data')
  /** Waits until the table equals the actors. The change must be one that the table shows. */
  async function follows(change: () => Promise<unknown>) {
    const before = new Map(table.rows)
    await change()
    const expected = await service.actualRows()
    assert.notDeepEqual(expected, before)
    await untilEqual(() => table.rows, expected)
  }
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  await follows(() =>
    Promise.all(keys.map(key => service.actor(key).send({ type: 'PAYMENT_FAILED' }, { start: undefined }))),
  )
  await follows(() => service.actor('a').reset({ toSeq: 1, reason: 'a test' }))
  await follows(() => service.actor('b').terminate('a test'))

  await fixture.stopAll()
  const second = await importPage<Page>(PAGE, withSecondVersion)
  service = await deploy(second, 'data')
  await follows(() => Promise.all(['a', 'c', 'd'].map(key => service.actor(key).upgrade())))
  await follows(() => service.actor('c').erase().then(service.sweep))

  const backup = fixture.path('backup')
  await service.runtime.backup(backup)
  await follows(() =>
    Promise.all([service.actor('d').send({ type: 'PAID' }), service.actor('new').start(undefined)]),
  )
  await fixture.stopAll()
  const target =
    servers === undefined ? [fixture.path('restored')] : ['--nats', servers, '--cluster-name', 'restored']
  await restoreAndResume(backup, ...target)
  service = await deploy(second, 'restored')
  await follows(service.sweep)
  assert.deepEqual([...table.rows.keys()].sort(), ['a', 'b', 'd', 'e', 'f'])
}
