/**
 * Stores and reads the audit log. An id begins with the record's time, so the rows are in the order of time, and each
 * filter has an index. The newest records are still in memtables, and `page` merges them with the rows.
 */

import { decode, encode } from '#actors/codec/codec.ts'
import { type AuditQuery, afterErasure, auditIdAt, type StoredAuditRecord } from '#actors/model/audit.ts'
import type { Connection } from '../../files/database.ts'

/** Expired rows that one materialization deletes, besides as many as it writes. */
const EXPIRED_ROWS_MAX = 2_000
/** The most selective filter comes first. */
const FILTERS = ['actor', 'caller', 'type'] as const

export class AuditTable {
  readonly #db: Connection

  constructor(db: Connection) {
    this.#db = db
  }

  /** Writes records in the order of their commits, within the caller's transaction, and deletes rows from before `expiredAt`. */
  materialize(records: readonly StoredAuditRecord[], expiredAt: number): void {
    for (const record of records) {
      if (record.operation === 'erase') this.#erase(record.actor)
      this.insert(record)
    }
    this.#db.run(
      'DELETE FROM audit WHERE id IN (SELECT id FROM audit WHERE id < ? ORDER BY id LIMIT ?)',
      auditIdAt(expiredAt),
      records.length + EXPIRED_ROWS_MAX,
    )
  }

  insert({ id, ...record }: StoredAuditRecord): void {
    const { actor, caller = null, type } = record
    this.#db.run(
      'INSERT OR REPLACE INTO audit (id, actor, caller, type, record) VALUES (?, ?, ?, ?, ?)',
      id,
      actor,
      caller,
      type,
      encode(record),
    )
  }

  /** Redacts the records of an erased actor, and deletes those of which `afterErasure` keeps nothing. */
  #erase(actor: string): void {
    for (const record of this.#rows({ actor, since: 0 })) {
      const kept = afterErasure(record)
      if (kept === undefined) this.#db.run('DELETE FROM audit WHERE id = ?', record.id)
      else this.insert(kept)
    }
  }

  find(id: string): StoredAuditRecord | undefined {
    const record = this.#db.value<Buffer>('SELECT record FROM audit WHERE id = ?', id)
    return record && { ...(decode(record) as StoredAuditRecord), id }
  }

  /** All rows, newest first. */
  all(): Iterable<StoredAuditRecord> {
    return this.#rows({ since: 0 })
  }

  /**
   * Returns the newest records that match. An erasure in `recent` has not been applied to the table yet, so both loops
   * go from new to old, and redact the records of the actors in `erased` as they pass.
   * @param recent the records of the memtables, in the order of their commits. The table may have some of them already.
   */
  page(query: AuditQuery, recent: readonly StoredAuditRecord[]): StoredAuditRecord[] {
    const erased = new Set<string>()
    const page: StoredAuditRecord[] = []
    const visible = (record: StoredAuditRecord) => (erased.has(record.actor) ? afterErasure(record) : record)
    for (const record of recent.toReversed()) {
      const kept = matches(query, record) ? visible(record) : undefined
      if (kept !== undefined) page.push(kept)
      if (record.operation === 'erase') erased.add(record.actor)
    }
    const ids = new Set(recent.map(({ id }) => id))
    let left = query.limit
    for (const record of this.#rows(query)) {
      const kept = ids.has(record.id) ? undefined : visible(record)
      if (kept === undefined) continue
      page.push(kept)
      if (--left === 0) break
    }
    return page.sort((a, b) => (a.id < b.id ? 1 : -1)).slice(0, query.limit)
  }

  /**
   * Yields all matching rows, newest first. `limit` is only the number of rows that are fetched at a time. No statement
   * is open between two rows, so the caller may write.
   */
  *#rows(query: Omit<AuditQuery, 'limit'> & { readonly limit?: number }): Generator<StoredAuditRecord> {
    const { limit = 256 } = query
    const filters = FILTERS.filter(name => query[name] !== undefined)
    // `+` keeps SQLite to the index of the most selective filter.
    const conditions = filters.map((name, index) => `${index === 0 ? '' : '+'}${name} = ? AND `).join('')
    const select = `SELECT id, record FROM audit WHERE ${conditions} id >= ? AND id < ? ORDER BY id DESC LIMIT ?`
    // '~' sorts after every id.
    for (let before = query.before ?? '~'; ;) {
      const values = [...filters.map(name => query[name]), auditIdAt(query.since), before, limit]
      const rows = this.#db.all<{ readonly id: string; readonly record: Buffer }>(select, ...values)
      for (const { id, record } of rows) yield { ...(decode(record) as StoredAuditRecord), id }
      if (rows.length < limit) return
      before = rows.at(-1)!.id
    }
  }
}

function matches(query: AuditQuery, record: StoredAuditRecord): boolean {
  const isInRange = record.at >= query.since && (query.before === undefined || record.id < query.before)
  return isInRange && FILTERS.every(name => query[name] === undefined || query[name] === record[name])
}
