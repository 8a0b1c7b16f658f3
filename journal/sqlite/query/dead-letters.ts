/** Dead letters as of the last commit: those in the table, then those in the memtables, without removed ones. */

import { decode } from '../../../actors/codec/codec.js'
import type { LetterFilter, StoredDeadLetter } from '../../../actors/ports/journal.js'
import { type DeadLetterLocation, deadLetterLocation, letterId } from '../../common/query.js'
import type { Connection, Statement } from '../../files/database.js'
import { deadLetterRow } from '../../segment/rows.js'
import type { MemTables } from '../memtable/memtables.js'
import { IS_RARE_LETTER } from '../tables/schema.js'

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

  page(after: string | undefined, limit: number, only?: LetterFilter): StoredDeadLetter[] {
    const page: StoredDeadLetter[] = []
    if (limit > 0) for (const letter of this.#after(after, only)) if (page.push(letter) >= limit) break
    return page
  }

  *#after(after: string | undefined, only: LetterFilter | undefined): IterableIterator<StoredDeadLetter> {
    const memTables = this.#memTables()
    for (const letter of this.#table.between(after, memTables.firstNumber, only))
      if (!memTables.isLetterRemoved(letter.id)) yield letter
    for (const letter of memTables.deadLetters())
      if (!memTables.isLetterRemoved(letter.id) && (after === undefined || letter.id > after)) yield letter
  }

  find(id: string): StoredDeadLetter | undefined {
    const location = deadLetterLocation(id)
    const memTables = this.#memTables()
    if (location === undefined || memTables.isLetterRemoved(id)) return undefined
    if (location.commit >= memTables.firstNumber) return memTables.deadLetter(id)
    return this.#table.find(location)
  }

  /** Runs several queries: call it within a transaction. */
  count(): number {
    const memTables = this.#memTables()
    const before = memTables.firstNumber
    const gone = [...memTables.settledLetters()].filter(id => {
      const location = deadLetterLocation(id)
      return location !== undefined && location.commit < before && this.#table.find(location) !== undefined
    })
    const kept = memTables.deadLetters().filter(letter => !memTables.isLetterRemoved(letter.id))
    return this.#table.count(before) - gone.length + kept.length
  }
}

interface LetterRow extends DeadLetterLocation {
  readonly bytes: Buffer
}

/** Sorts before every letter. */
const START: DeadLetterLocation = { commit: -1, ordinal: 0 }
const COLUMNS = 'segment AS "commit", ordinal, bytes'

/**
 * Reads materialized dead letters. Each has a row, keyed by commit and ordinal, until it is redriven or dropped.
 * Letters of the first release had no ids and are assigned to commit 0.
 */
export class LetterTable {
  readonly #page: Statement
  readonly #rarePage: Statement
  readonly #groupPage: Statement
  readonly #find: Statement
  readonly #count: Statement

  constructor(db: Connection) {
    const page = (condition: string) =>
      db.prepare(
        `SELECT ${COLUMNS} FROM dead_letter WHERE (segment, ordinal) > (@commit, @ordinal) AND segment < @before
         AND (${condition}) ORDER BY segment, ordinal`,
      )
    this.#page = page('TRUE')
    this.#rarePage = page(IS_RARE_LETTER)
    this.#groupPage = page(
      `address = @group AND command ->> '$.event.actor' IN (SELECT value FROM json_each(@actors))`,
    )
    this.#find = db.prepare(
      `SELECT ${COLUMNS} FROM dead_letter WHERE segment = @commit AND ordinal = @ordinal`,
    )
    // SQLite counts a whole table by its pages, and a range by its rows.
    this.#count = db
      .prepare(
        'SELECT (SELECT count(*) FROM dead_letter) - (SELECT count(*) FROM dead_letter WHERE segment >= ?)',
      )
      .pluck()
  }

  /** Iterates over the letters after an id whose commit number is below `before`, oldest first. */
  *between(
    after: string | undefined,
    before: number,
    only?: LetterFilter,
  ): IterableIterator<StoredDeadLetter> {
    const location = after === undefined ? START : deadLetterLocation(after)
    if (location === undefined) return
    const page = only === undefined ? this.#page : only === 'rare' ? this.#rarePage : this.#groupPage
    const ofGroup = typeof only === 'object' && { group: only.group, actors: JSON.stringify(only.actors) }
    for (const row of page.iterate({ ...location, before, ...ofGroup }) as IterableIterator<LetterRow>)
      yield letterOf(row)
  }

  find(location: DeadLetterLocation): StoredDeadLetter | undefined {
    const row = this.#find.get(location) as LetterRow | undefined
    return row && letterOf(row)
  }

  /** Counts the letters whose commit number is below `before`. */
  count(before: number): number {
    return this.#count.get(before) as number
  }
}

function letterOf({ bytes, commit, ordinal }: LetterRow): StoredDeadLetter {
  return { ...deadLetterRow.unpack(decode(bytes) as unknown[]), id: letterId({ commit, ordinal }) }
}
