/**
 * Dead letters, waiting commands and calls in doubt: their table, and which of them exist as of the last commit. Each
 * has a row, keyed by commit and ordinal, until a commit removes it.
 */

import { decode, encode, toJson } from '#actors/codec/codec.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import type {
  LetterFilter,
  StoredCallInDoubt,
  StoredDeadLetter,
  StoredLetter,
  StoredWaitingCommand,
} from '#actors/ports/journal.ts'
import { required } from '#actors/util/invariant.ts'
import { type DeadLetterLocation, deadLetterLocation, letterId } from '../../common/query.ts'
import type { Connection } from '../../files/database.ts'
import { deadLetterRow } from '../../segment/rows.ts'
import type { MemTables } from '../memtable/memtables.ts'
import { IN_FAMILY } from '../tables/actor-table.ts'
import { IS_RARE_LETTER } from '../tables/schema.ts'

/**
 * Reads letters: first those in the table, then those in the memtables. The writer may already have written rows
 * that it has not reported yet. So a row counts only if it predates all memtables, and a removal in a memtable lowers
 * the count only if the row still exists.
 */
export class Letters {
  readonly #db: Connection
  readonly #memTables: () => MemTables

  constructor(db: Connection, memTables: () => MemTables) {
    this.#db = db
    this.#memTables = memTables
  }

  /**
   * Returns up to `limit` dead letters after the id `after`, oldest first.
   * @param only with an `address`, selects that actor's letters, newest first, and `after` is ignored. The other
   * filters only save reading rows: the memtables' letters are returned whether they match or not.
   */
  dead(after: string | undefined, limit: number, only?: LetterFilter): StoredDeadLetter[] {
    const letters =
      typeof only === 'object' && 'address' in only
        ? this.#newestOf(only.address)
        : this.#after(after, deadCondition(only))
    return firstOf(letters, isDead, limit)
  }

  waiting(after: string | undefined, limit: number): StoredWaitingCommand[] {
    return firstOf(this.#after(after, [`(${IS_RARE_LETTER}) AND ${IS_WAITING}`]), isWaiting, limit)
  }

  inDoubt(after: string | undefined, limit: number): StoredCallInDoubt[] {
    return firstOf(this.#after(after, [`(${IS_RARE_LETTER}) AND ${IS_IN_DOUBT}`]), isInDoubt, limit)
  }

  /** Reads only the first letter of each root, since an ended actor may have any number. */
  rootsWithLetters(roots: readonly Address[]): Set<Address> {
    const memTables = this.#memTables()
    const wanted = new Set(roots)
    const found = new Set<Address>()
    for (const letter of memTables.letters()) {
      const root = rootOf(letter.command.target)
      if (wanted.has(root) && isDead(letter) && !memTables.isLetterRemoved(letter.id)) found.add(root)
    }
    const sql = `SELECT segment AS "commit", ordinal FROM dead_letter WHERE ${IN_FAMILY} AND NOT ${IS_OTHER}`
    for (const root of wanted.difference(found)) {
      const rows = this.#db.iterate<DeadLetterLocation>(sql, { root })
      if (Iterator.from(rows).some(row => !memTables.isLetterRemoved(letterId(row)))) found.add(root)
    }
    return found
  }

  *#newestOf(address: string): IterableIterator<StoredLetter> {
    const memTables = this.#memTables()
    yield* memTables
      .letters()
      .filter(({ id, command }) => command.target === address && !memTables.isLetterRemoved(id))
      .reverse()
    const sql = `${SELECT} WHERE address = ? AND segment < ? AND NOT ${IS_OTHER}
      ORDER BY segment DESC, ordinal DESC`
    for (const row of this.#db.iterate<LetterRow>(sql, address, memTables.firstNumber))
      if (!memTables.isLetterRemoved(letterId(row))) yield letterOf(row)
  }

  *#after(after: string | undefined, condition: Condition): IterableIterator<StoredLetter> {
    const memTables = this.#memTables()
    for (const letter of lettersBetween(this.#db, after, memTables.firstNumber, condition))
      if (!memTables.isLetterRemoved(letter.id)) yield letter
    for (const letter of memTables.letters())
      if (!memTables.isLetterRemoved(letter.id) && (after === undefined || letter.id > after)) yield letter
  }

  find(id: string): StoredLetter | undefined {
    const location = deadLetterLocation(id)
    const memTables = this.#memTables()
    if (location === undefined || memTables.isLetterRemoved(id)) return undefined
    if (location.commit >= memTables.firstNumber) return memTables.letter(id)
    return this.#row(location)
  }

  /** Runs several queries: call it within a transaction. */
  countDead(): number {
    const memTables = this.#memTables()
    const before = memTables.firstNumber
    // `gone` are the rows that a memtable has removed, and `kept` the letters that exist only in the memtables.
    const gone = [...memTables.resolvedLetters()].filter(id => {
      const location = deadLetterLocation(id)
      return location !== undefined && location.commit < before && isDead(this.#row(location))
    })
    const kept = memTables.letters().filter(letter => isDead(letter) && !memTables.isLetterRemoved(letter.id))
    // Counts the rows with `segment < before`. The subtraction is faster, since SQLite counts a whole table by its
    // pages, and a range by its rows.
    const sql = `SELECT (SELECT count(*) FROM dead_letter) - (SELECT count(*) FROM dead_letter WHERE segment >= @before)
      - (SELECT count(*) FROM dead_letter WHERE segment < @before AND (${IS_RARE_LETTER}) AND ${IS_OTHER})`
    return (this.#db.value<number>(sql, { before }) ?? 0) - gone.length + kept.length
  }

  #row(location: DeadLetterLocation): StoredLetter | undefined {
    const row = this.#db.get<LetterRow>(`${SELECT} WHERE segment = @commit AND ordinal = @ordinal`, location)
    return row && letterOf(row)
  }
}

export function isDead(letter: StoredLetter | undefined): letter is StoredDeadLetter {
  return letter !== undefined && letter.heldFor === undefined && letter.call === undefined
}

export function isWaiting(letter: StoredLetter | undefined): letter is StoredWaitingCommand {
  return letter?.heldFor !== undefined
}

export function isInDoubt(letter: StoredLetter | undefined): letter is StoredCallInDoubt {
  return letter?.call !== undefined
}

function firstOf<Kind extends StoredLetter>(
  letters: Iterable<StoredLetter>,
  isWanted: (letter: StoredLetter) => letter is Kind,
  limit: number,
): Kind[] {
  const page: Kind[] = []
  if (limit > 0) for (const letter of letters) if (isWanted(letter) && page.push(letter) >= limit) break
  return page
}

type Condition = readonly [sql: string, values?: object]

interface LetterRow extends DeadLetterLocation {
  readonly bytes: Buffer
}

/** Sorts before every letter. */
const START: DeadLetterLocation = { commit: -1, ordinal: 0 }
const SELECT = 'SELECT segment AS "commit", ordinal, bytes FROM dead_letter'
/**
 * Matches the waiting commands. No column has `heldFor`, so they are recognized by their stored reply. The position
 * tells that reply from a `CommandHeldError` which a program has caught elsewhere and thrown again.
 */
const IS_WAITING = `(instr(error, '"CommandHeldError"') AND error ->> '$.details.held.position' IS position)`
/**
 * The column `error` of a call in doubt. Its text puts the row into the index of rare letters (`IS_RARE_LETTER`), which
 * a shard reads when it starts.
 */
const IN_DOUBT = '{"inDoubt":"CommandHeldError"}'
const IS_IN_DOUBT = `error = '${IN_DOUBT}'`
/** Matches all rows that are no dead letters. */
const IS_OTHER = `(${IS_WAITING} OR ${IS_IN_DOUBT})`
/**
 * Matches the events that a consumer group has given up on. `@actors` are the hashes of the actors that published them.
 */
const OF_GROUP = `address = @group AND command ->> '$.event.actor' IN (SELECT value FROM json_each(@actors))`

/** Iterates over the rows after an id whose commit number is below `before`, oldest first. */
export function* lettersBetween(
  db: Connection,
  after: string | undefined,
  before: number,
  [condition, values]: Condition = ['TRUE'],
): IterableIterator<StoredLetter> {
  const location = after === undefined ? START : deadLetterLocation(after)
  if (location === undefined) return
  const sql = `${SELECT} WHERE (segment, ordinal) > (@commit, @ordinal) AND segment < @before
    AND (${condition}) ORDER BY segment, ordinal`
  for (const row of db.iterate<LetterRow>(sql, { ...location, before, ...values })) yield letterOf(row)
}

function deadCondition(only: Exclude<LetterFilter, { readonly address: unknown }> | undefined): Condition {
  if (only === undefined) return [`NOT ${IS_OTHER}`]
  if (only === 'rare') return [`(${IS_RARE_LETTER}) AND NOT ${IS_OTHER}`]
  return [OF_GROUP, { group: only.group, actors: JSON.stringify(only.actors) }]
}

export function insertLetter(db: Connection, { id, ...letter }: StoredLetter): void {
  const { position, at, command, error, call } = letter
  const sql = `INSERT OR REPLACE INTO dead_letter (segment, ordinal, position, address, at, command, error, bytes)
    VALUES (@commit, @ordinal, ?, ?, ?, ?, ?, ?)`
  const bytes = encode(deadLetterRow.pack(letter))
  const reason = call === undefined ? toJson(error) : IN_DOUBT
  db.run(sql, locationOf(id), position, command.target, at, toJson(command), reason, bytes)
}

export function deleteLetter(db: Connection, id: string): void {
  db.run('DELETE FROM dead_letter WHERE segment = @commit AND ordinal = @ordinal', locationOf(id))
}

function locationOf(id: string): DeadLetterLocation {
  return required(deadLetterLocation(id), "a dead letter's id names its commit")
}

function letterOf({ bytes, commit, ordinal }: LetterRow): StoredLetter {
  return { ...deadLetterRow.unpack(decode(bytes) as unknown[]), id: letterId({ commit, ordinal }) }
}
