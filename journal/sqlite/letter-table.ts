/**
 * Reads materialized dead letters. Each has a row, keyed by commit and ordinal, until it is redriven or dropped.
 * Letters of the first release had no ids and are assigned to commit 0.
 */
import { decode } from '../../actors/codec.js'
import type { KeptLetter } from '../../actors/journal.js'
import { type LetterPlace, letterId, letterPlace } from '../letter-id.js'
import { deadLetterRow } from '../segment/rows.js'
import type { Connection, Statement } from './database.js'

interface LetterRow extends LetterPlace {
  readonly bytes: Buffer
}

/** Sorts before every letter. */
const START: LetterPlace = { commit: -1, ordinal: 0 }
const COLUMNS = 'segment AS "commit", ordinal, bytes'

export class LetterTable {
  readonly #page: Statement
  readonly #find: Statement
  readonly #count: Statement

  constructor(db: Connection) {
    this.#page = db.prepare(
      `SELECT ${COLUMNS} FROM dead_letter WHERE (segment, ordinal) > (@commit, @ordinal) AND segment < @before
       ORDER BY segment, ordinal`,
    )
    this.#find = db.prepare(
      `SELECT ${COLUMNS} FROM dead_letter WHERE segment = @commit AND ordinal = @ordinal`,
    )
    this.#count = db.prepare('SELECT count(*) FROM dead_letter WHERE segment < ?').pluck()
  }

  /** Iterates over the letters after an id whose commit number is below `before`, oldest first. */
  *between(after: string | undefined, before: number): IterableIterator<KeptLetter> {
    const place = after === undefined ? START : letterPlace(after)
    if (place === undefined) return
    for (const row of this.#page.iterate({ ...place, before }) as IterableIterator<LetterRow>)
      yield letterOf(row)
  }

  find(place: LetterPlace): KeptLetter | undefined {
    const row = this.#find.get(place) as LetterRow | undefined
    return row && letterOf(row)
  }

  /** Counts the letters whose commit number is below `before`. */
  count(before: number): number {
    return this.#count.get(before) as number
  }
}

function letterOf({ bytes, commit, ordinal }: LetterRow): KeptLetter {
  return { ...deadLetterRow.unpack(decode(bytes) as unknown[]), id: letterId({ commit, ordinal }) }
}
