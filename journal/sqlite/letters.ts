/** Dead letters as of the last commit: those in the table, then those in the memtables, without removed ones. */
import type { KeptLetter } from '../../actors/journal.js'
import { letterPlace } from '../letter-id.js'
import type { LetterTable } from './letter-table.js'
import type { MemTables } from './mem-tables.js'

/**
 * The table may be ahead of the writer's last report. So a row counts only if it predates all memtables, and a removal
 * in a memtable lowers the count only if the row still exists.
 */
export class Letters {
  readonly #table: LetterTable
  readonly #memTables: () => MemTables

  constructor(table: LetterTable, memTables: () => MemTables) {
    this.#table = table
    this.#memTables = memTables
  }

  page(after: string | undefined, limit: number): KeptLetter[] {
    const page: KeptLetter[] = []
    for (const letter of this.#after(after)) {
      if (page.length >= limit) break
      page.push(letter)
    }
    return page
  }

  *#after(after: string | undefined): IterableIterator<KeptLetter> {
    const memTables = this.#memTables()
    for (const letter of this.#table.between(after, memTables.firstNumber))
      if (!memTables.isLetterRemoved(letter.id)) yield letter
    for (const letter of memTables.deadLetters())
      if (!memTables.isLetterRemoved(letter.id) && (after === undefined || letter.id > after)) yield letter
  }

  find(id: string): KeptLetter | undefined {
    const place = letterPlace(id)
    const memTables = this.#memTables()
    if (place === undefined || memTables.isLetterRemoved(id)) return undefined
    if (place.commit >= memTables.firstNumber) return memTables.deadLetter(id)
    return this.#table.find(place)
  }

  /** Runs several queries: call it within a transaction. */
  count(): number {
    const memTables = this.#memTables()
    const before = memTables.firstNumber
    const gone = [...memTables.settledLetters()].filter(id => {
      const place = letterPlace(id)
      return place !== undefined && place.commit < before && this.#table.find(place) !== undefined
    })
    const kept = memTables.deadLetters().filter(letter => !memTables.isLetterRemoved(letter.id))
    return this.#table.count(before) - gone.length + kept.length
  }
}
