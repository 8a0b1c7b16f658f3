/**
 * Writes the tables of times and problems (schema.ts), within the caller's transaction. Triggers delete their rows with the actor or
 * dead letter.
 *
 * Invariant: writing an actor or a dead letter again, as after a crash, leaves the same rows.
 */

import { type Address, parentOf } from '../../../actors/model/address.js'
import { type CausedOccurrence, familyOf } from '../../../actors/model/problem.js'
import type { ActorTimes, StoredDeadLetter } from '../../../actors/ports/journal.js'
import { letterOccurrences } from '../../common/occurrences.js'
import { type Connection, type Statement, statementCache } from '../../files/database.js'
import type { MemTableActor } from '../memtable/memtable.js'
import { LetterTable } from '../query/dead-letters.js'
import { Derived } from '../query/derived.js'
import { SegmentTable } from '../tables/segment-table.js'
import { GroupedInsert } from './grouped-insert.js'

/** The work of one batch of the backfill, in entries read: 1–2 ms, which a concurrent commit has to wait. */
const BACKFILL_ENTRIES = 1_024
const ENTRIES_PER_ROW = 12

interface ActorRow {
  readonly no: number
  readonly kind: number
  readonly address: Address
  readonly status: string
}

export interface WrittenActor {
  readonly actor: MemTableActor
  readonly kind: number
  /** Those that its entries in the memtable set. Undefined for a child. */
  readonly times: Partial<ActorTimes> | undefined
}

export class SummaryRows {
  readonly #prepare: (sql: string) => Statement
  readonly #derived: Derived
  readonly #letters: LetterTable
  readonly #start: GroupedInsert
  readonly #move: Statement
  readonly #hasProblems: Statement

  constructor(db: Connection) {
    this.#prepare = statementCache(db)
    this.#derived = new Derived(db, new SegmentTable(db, db.name))
    this.#letters = new LetterTable(db)
    this.#start = new GroupedInsert(
      db,
      '(?, ?, ?, ?, ?, ?)',
      rows => `INSERT OR REPLACE INTO actor_time VALUES ${rows}`,
    )
    // Without the condition SQLite would rewrite the pages of both indexes.
    this.#move = db.prepare(
      `UPDATE actor_time SET kind = ?, is_active = ?, entered_at = coalesce(?, entered_at)
       WHERE no = ? AND (kind <> ? OR entered_at <> ?)`,
    )
    this.#hasProblems = db.prepare('SELECT 1 FROM problem LIMIT 1')
  }

  /** Call it after the actors' rows are written. */
  writeActors(written: readonly WrittenActor[], numbers: ReadonlyMap<Address, number>): void {
    const problems: CausedOccurrence[] = []
    const started: unknown[] = []
    for (const { actor, kind, times } of written) {
      const { address, status } = actor
      problems.push(...this.#derived.recentProblems(actor, () => actor.entries()))
      if (times === undefined) continue
      const no = numbers.get(address)
      const isActive = status === 'active' ? 1 : 0
      const { startedAt, enteredAt = null } = times
      // A row of an earlier release is left to the backfill.
      if (startedAt === undefined) this.#move.run(kind, isActive, enteredAt, no, kind, enteredAt)
      else started.push(no, kind, isActive, startedAt, enteredAt, address)
    }
    this.#start.run(started)
    if (this.#hasProblems.get() !== undefined)
      this.#prepare(
        "DELETE FROM problem_member WHERE address IN (SELECT value FROM json_each(?)) AND letter = ''",
      ).run(JSON.stringify([...numbers.keys()]))
    this.addProblems(problems)
  }

  addLetter(letter: StoredDeadLetter): void {
    this.addProblems(letterOccurrences(letter))
  }

  addTimes({ no, kind, address, status }: ActorRow, { startedAt, enteredAt }: ActorTimes): void {
    this.#start.run([no, kind, status === 'active' ? 1 : 0, startedAt, enteredAt, address])
  }

  /** Each is a member of its group and of its family. */
  addProblems(occurrences: readonly CausedOccurrence[]): void {
    for (const { cause: own, address, letter, firstAt, lastAt, seq } of occurrences)
      for (const cause of [own, familyOf(own)]) {
        const sql = 'INSERT OR IGNORE INTO problem VALUES (?, ?, ?, 0)'
        this.#prepare(sql).run(cause.id, cause === own ? 0 : 1, JSON.stringify(cause))
        const member = [cause.id, address, letter, firstAt, lastAt, seq]
        this.#prepare('INSERT OR IGNORE INTO problem_member VALUES (?, ?, ?, ?, ?, ?)').run(member)
      }
  }

  /** Call it outside of a transaction. */
  get needsBackfill(): boolean {
    return !this.#derived.isComplete
  }

  /** Enters a batch of the rows that an earlier release has written, which must have their kinds. Progress is stored with it. */
  backfill(): void {
    const from = this.#prepare('SELECT actor, letter FROM summary_backfill').get() as {
      readonly actor: number
      readonly letter: string | null
    }
    const actor = this.#backfillActors(from.actor)
    const letter = actor === from.actor ? this.#backfillLetters(from.letter) : from.letter
    if (actor === from.actor && letter === from.letter) this.#prepare('DELETE FROM summary_backfill').run()
    else this.#prepare('UPDATE summary_backfill SET actor = ?, letter = ?').run(actor, letter)
  }

  /** Returns the number of the last row. */
  #backfillActors(after: number): number {
    const next = this.#prepare(
      `SELECT no, kind, address, status, at, EXISTS (SELECT 1 FROM actor_time WHERE no = actor.no) AS hasTimes,
         status = 'error' OR owes = 1 AS mayFail
       FROM actor WHERE no > ? ORDER BY no LIMIT 1`,
    )
    let last = after
    for (let work = 0; work < BACKFILL_ENTRIES; work += ENTRIES_PER_ROW) {
      const row = next.get(last) as (ActorRow & { at: number; hasTimes: 0 | 1; mayFail: 0 | 1 }) | undefined
      if (row === undefined) break
      last = row.no
      const problems = row.mayFail === 1 ? this.#derived.storedProblems(row.address) : []
      this.addProblems(problems)
      work += 10 * ENTRIES_PER_ROW * problems.length
      if (row.hasTimes === 1 || parentOf(row.address) !== undefined) continue
      const times = this.#derived.storedTimes(row.address, row.at)
      this.addTimes(row, times)
      work += times.entriesRead
    }
    return last
  }

  /** Returns the id of the last dead letter. */
  #backfillLetters(after: string | null): string | null {
    const letters: StoredDeadLetter[] = []
    for (const letter of this.#letters.between(after ?? undefined, Number.MAX_SAFE_INTEGER))
      if (letters.push(letter) >= 32) break
    for (const letter of letters) this.addLetter(letter)
    return letters.at(-1)?.id ?? after
  }
}
