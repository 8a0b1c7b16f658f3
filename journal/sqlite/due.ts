/** Due actors as of the last commit, merged from the memtables and the table. */
import type { DueActor } from '../../actors/journal.js'
import type { Connection } from './database.js'
import { isBefore } from './due-heap.js'
import { DueTable } from './due-table.js'
import type { DueKind, MemTables } from './mem-tables.js'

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
