/** Due actors as of the last commit, merged from the memtables and the table. */

import type { Address } from '#actors/model/address.ts'
import type { DueActor } from '#actors/ports/journal.ts'
import type { Connection } from '../../files/database.ts'
import { type DueKind, isBefore, type MemTables } from '../memtable/memtables.ts'

export class Due {
  readonly #memTables: () => MemTables
  readonly #tables: Record<DueKind, DueTable>

  constructor(db: Connection, memTables: () => MemTables) {
    this.#memTables = memTables
    this.#tables = {
      timer: new DueTable(db, 'timer', address => memTables().has(address)),
      retry: new DueTable(db, 'retry', address => memTables().has(address)),
    }
  }

  upTo(kind: DueKind, until: number, limit: number): DueActor[] {
    return [...this.#memTables().due(kind, until, limit), ...this.#tables[kind].upTo(until, limit)]
      .sort((a, b) => (isBefore(a, b) ? -1 : 1))
      .slice(0, limit)
  }

  earliest(kind: DueKind): number | undefined {
    const inMemory = this.#memTables().earliestDue(kind)?.dueAt
    const inTable = this.#tables[kind].earliest()?.dueAt
    return inMemory === undefined || (inTable !== undefined && inTable < inMemory) ? inTable : inMemory
  }

  /** Call when rows have changed. */
  reset(): void {
    this.#tables.timer.reset()
    this.#tables.retry.reset()
  }
}

const PAGE_ROWS = 64
const START: DueActor = { address: '', dueAt: Number.NEGATIVE_INFINITY }

/**
 * Finds due actors among the rows that no memtable shadows. Between materializations visible rows do not change and the
 * set of shadowed rows only grows. The earliest visible row can therefore be cached, which saves a query in every turn
 * of the engine.
 */
class DueTable {
  readonly #db: Connection
  readonly #sql: string
  readonly #isHidden: (address: Address) => boolean
  /** This row and all earlier ones are known to be shadowed. */
  #passed = START
  /** The earliest visible row; undefined until it is looked up. */
  #first: DueActor | 'none' | undefined

  constructor(db: Connection, kind: DueKind, isHidden: (address: Address) => boolean) {
    const column = kind === 'timer' ? 'timer_due_at' : 'retry_due_at'
    this.#db = db
    this.#sql = `SELECT address, ${column} AS dueAt FROM actor
       WHERE ${column} >= @dueAt AND (${column} > @dueAt OR address > @address)
       ORDER BY ${column}, address LIMIT ${PAGE_ROWS}`
    this.#isHidden = isHidden
  }

  /** Call when rows have changed. */
  reset(): void {
    this.#passed = START
    this.#first = undefined
  }

  earliest(): DueActor | undefined {
    if (this.#first === undefined || (this.#first !== 'none' && this.#isHidden(this.#first.address)))
      this.#first = this.#find(Number.POSITIVE_INFINITY, 1)[0] ?? 'none'
    return this.#first === 'none' ? undefined : this.#first
  }

  upTo(until: number, limit: number): DueActor[] {
    const first = this.earliest()
    return first === undefined || first.dueAt > until ? [] : this.#find(until, limit)
  }

  #find(until: number, limit: number): DueActor[] {
    const found: DueActor[] = []
    let from = this.#passed
    for (;;) {
      const rows = this.#db.all<DueActor>(this.#sql, from)
      for (const row of rows) {
        if (row.dueAt > until || found.length >= limit) return found
        if (!this.#isHidden(row.address)) found.push(row)
        else if (found.length === 0) this.#passed = row
      }
      if (rows.length < PAGE_ROWS) return found
      from = rows.at(-1)!
    }
  }
}
