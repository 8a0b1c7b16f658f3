/** Looks into the files of a life, as a backup after a compaction has them. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import type { Life } from './life.ts'

export interface Files {
  /** The number of rows in each table. */
  readonly rows: ReadonlyMap<string, number>
  /** The most snapshots that one actor has. */
  readonly snapshotsMax: number
  /** The bytes of all files, as Latin-1. */
  readonly text: string
}

export async function filesOf({ runtime }: Life): Promise<Files> {
  const { path, remove } = temporaryDirectory()
  const backup = join(path, 'backup')
  await runtime.compact()
  await runtime.backup(backup)
  const files = readdirSync(backup, { withFileTypes: true }).filter(file => file.isFile())
  const text = files.map(({ name }) => readFileSync(join(backup, name), 'latin1')).join()
  const db = new Database(join(backup, 'journal.db'), { readonly: true })
  try {
    const numberOf = (sql: string) => db.prepare(sql).pluck().get() as number
    const tables = db.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").pluck().all() as string[]
    return {
      rows: new Map(tables.map(table => [table, numberOf(`SELECT count(*) FROM ${table}`)])),
      snapshotsMax: numberOf(
        'SELECT max(count) FROM (SELECT count(*) AS count FROM snapshot GROUP BY actor)',
      ),
      text,
    }
  } finally {
    db.close()
    remove()
  }
}
