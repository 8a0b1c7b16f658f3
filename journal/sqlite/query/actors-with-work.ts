/**
 * Cursor over all actors with pending work, in address order. Merges table rows with the actors that were in memtables
 * when it was created. Neither source is scanned twice, however many rows are shadowed.
 */

import { SetupError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { StoredRecord } from '#actors/ports/journal.ts'
import type { MemTables } from '../memtable/memtables.ts'
import type { ActorTable, PendingWorkRow } from '../tables/actor-table.ts'
import type { Records } from './records.ts'

export class ActorsWithWork {
  readonly #table: ActorTable
  readonly #records: Records
  readonly #memTables: () => MemTables
  /** Sorted addresses from the memtables at creation; `#next` is the first one not yet visited. */
  readonly #addresses: readonly Address[]
  #next = 0
  #after: Address

  constructor(table: ActorTable, records: Records, memTables: () => MemTables, after: Address) {
    this.#after = after
    this.#table = table
    this.#records = records
    this.#memTables = memTables
    const addresses: Address[] = []
    for (const { address, index } of memTables().actors())
      if (index.hasWork && address > after) addresses.push(address)
    this.#addresses = addresses.sort()
  }

  /**
   * Returns the next records, and an empty list only at the end. So a page with nothing but damaged records is skipped.
   */
  next(limit: number): StoredRecord[] {
    for (;;) {
      const found = this.#page(limit)
      const last = found.at(-1)
      if (last === undefined) return []
      this.#after = last.address
      const page = found.flatMap(({ read }) => readIfIntact(read))
      if (page.length > 0) return page
    }
  }

  /**
   * Merges the next rows that no memtable shadows with the memtables' actors in the same range of addresses. If that
   * gives nothing, it goes on with the following rows.
   */
  #page(limit: number): PendingWorkRow[] {
    const memTables = this.#memTables()
    for (;;) {
      const rows = this.#table.pendingWork(this.#after, limit)
      const last = rows.at(-1)?.address
      const isEnd = rows.length < limit
      const visible = rows.filter(row => !memTables.has(row.address))
      const found = [...visible, ...this.#inMemTablesUpTo(isEnd ? undefined : last, limit)]
      if (found.length > 0 || isEnd) return found.sort(inOrder).slice(0, limit)
      this.#after = last!
    }
  }

  /**
   * Up to `limit` actors that are still in memtables, from the cursor up to `last`, or to the end if that is undefined.
   */
  #inMemTablesUpTo(last: Address | undefined, limit: number): PendingWorkRow[] {
    const found: PendingWorkRow[] = []
    const memTables = this.#memTables()
    const addresses = this.#addresses
    while (this.#next < addresses.length && addresses[this.#next]! <= this.#after) this.#next++
    for (let at = this.#next; at < addresses.length && found.length < limit; at++) {
      const address = addresses[at]!
      if (last !== undefined && address > last) break
      if (memTables.find(address)?.index.hasWork === true)
        found.push({ address, read: () => this.#records.read(address)! })
    }
    return found
  }
}

/** Skips an unreadable record. Its damage has already been reported. */
function readIfIntact(read: () => StoredRecord): StoredRecord[] {
  try {
    return [read()]
  } catch (error) {
    if (error instanceof SetupError) return []
    throw error
  }
}

function inOrder(a: PendingWorkRow, b: PendingWorkRow): number {
  return a.address < b.address ? -1 : 1
}
