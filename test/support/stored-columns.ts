/** Says for every column of a journal how `mentions` covers it, and scans all columns without the product's readers. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { decompressed } from '#journal/segment/compression.ts'

/**
 * - `searched`: journal/sqlite/query/stored-data.ts reads it.
 * - `derived`: it repeats a part of a searched column, and is deleted with that.
 * - `own`: it has only Perdure's numbers, hashes, and names from definitions.
 * - `blob`: the contents of blobs, of which every search says that it has left them out.
 */
type Coverage = Partial<Record<'searched' | 'derived' | 'own' | 'blob', string>>

const COLUMNS: Record<string, Coverage> = {
  actor: {
    searched: 'record attributes',
    derived: 'address value states tags',
    own: 'no status version seq position at timer_due_at retry_due_at owes checksum quarantined kind retrying',
  },
  actor_by_attribute: { derived: 'value address', own: 'name no' },
  actor_by_kind: { derived: 'address', own: 'kind minute no' },
  actor_count: { own: 'type version status count' },
  actor_kind: { derived: 'value tags', own: 'id type root version status quarantined retrying count' },
  actor_time: { derived: 'address', own: 'no kind is_active started_at entered_at' },
  audit: { searched: 'record', derived: 'caller', own: 'id actor type' },
  blob: { own: 'no hash size expires_at' },
  blob_chunk: { blob: 'bytes', own: 'no hash number' },
  blob_hold: { derived: 'address', own: 'letter hash seq' },
  command_id: { searched: 'id outcome', derived: 'address', own: 'expires_at' },
  dead_letter: { searched: 'bytes', derived: 'address command error', own: 'id position at segment ordinal' },
  // The value of one fact has the waiting commands. The name of another may have an address.
  fact: { searched: 'value', derived: 'name' },
  fingerprint: { own: 'type version fingerprint' },
  history_base: { searched: 'record', own: 'actor seq checksum' },
  new_segment: {
    searched: 'entries records',
    own: 'number first last at entries_hash records_hash hash base',
  },
  page: { derived: 'entries', own: 'actor seq last' },
  problem: { derived: 'cause', own: 'id is_family count' },
  problem_member: { derived: 'address', own: 'problem letter first_at last_at seq' },
  record_chunk: { searched: 'bytes', own: 'actor hash' },
  removed_entry: { own: 'position' },
  segment: { own: 'number first last at live entries_hash records_hash hash kept_hash' },
  segment_entries: { searched: 'bytes', own: 'number' },
  segment_records: { searched: 'bytes', own: 'number' },
  segment_to_check: { own: 'number' },
  snapshot: { searched: 'record', own: 'actor seq checksum' },
  summary_backfill: { own: 'actor letter' },
}

/**
 * Returns the texts that any column but that of blobs has, also in upper case or in the form of a URL. It fails if a
 * column is not classified, or if one of Perdure's own has a text.
 * @param directory of a journal that no runtime has open
 */
export function textsInTables(directory: string, texts: readonly string[]): string[] {
  const db = new Database(join(directory, 'journal.db'), { readonly: true })
  const found = new Set<string>()
  try {
    const sql = `SELECT tables.name, columns.name FROM sqlite_schema AS tables, pragma_table_info(tables.name) AS columns
      WHERE tables.type = 'table' AND tables.name NOT LIKE 'sqlite%'`
    for (const [table, column] of db.prepare(sql).raw().all() as [string, string][]) {
      const [coverage] =
        Object.entries(COLUMNS[table] ?? {}).find(([, names]) => names.split(' ').includes(column)) ?? []
      assert.ok(
        coverage,
        `${table}.${column} is new: if it can hold users' data, let mentions read it. Then classify it`,
      )
      if (coverage === 'blob') continue
      const stored = db.prepare(`SELECT "${column}" FROM ${table}`).pluck().all().map(readable).join('\n')
      const here = texts.filter(text => stored.includes(text))
      if (coverage === 'own') assert.deepEqual(here, [], `${table}.${column} has users' data`)
      for (const text of here) found.add(text)
    }
    return [...found].sort()
  } finally {
    db.close()
  }
}

function readable(value: unknown): string {
  const text = String(Buffer.isBuffer(value) ? (decompressed(value) ?? value) : value)
  return text.replaceAll('%40', '@').replaceAll('%2E', '.').toLowerCase()
}
