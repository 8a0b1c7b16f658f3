/**
 * Writes the tables of times and problems (schema.ts), within the caller's transaction. Triggers delete their rows with the actor or
 * dead letter.
 *
 * Invariant: writing an actor or a dead letter again, as after a crash, leaves the same rows.
 */

import type { Address } from '#actors/model/address.ts'
import { type CausedOccurrence, familyOf, messageGroupOf } from '#actors/model/problem.ts'
import type { ActorTimes, StoredLetter } from '#actors/ports/journal.ts'
import { required } from '#actors/util/invariant.ts'
import { letterOccurrences } from '../../common/occurrences.ts'
import type { Connection } from '../../files/database.ts'
import type { MemTableActor } from '../memtable/memtable.ts'
import { Derived } from '../query/derived.ts'
import { causeRow } from '../tables/problem-rows.ts'
import type { SegmentTable } from '../tables/segment-table.ts'
import { GroupedInsert } from './grouped-insert.ts'

export interface ActorRow {
  readonly no: number
  /** The id of the actor's row in `actor_kind`, which groups actors by type, status and state (kind-rows.ts). */
  readonly kind: number
  readonly address: Address
  readonly status: string
}

export interface WrittenActor {
  readonly actor: MemTableActor
  /** As in `ActorRow`. */
  readonly kind: number
  /** The times that the actor's entries in the memtable have set. Undefined for a child. */
  readonly times: Partial<ActorTimes> | undefined
}

export class SummaryRows {
  readonly derived: Derived
  readonly #db: Connection
  readonly #start: GroupedInsert

  constructor(db: Connection, segments: SegmentTable) {
    this.derived = new Derived(db, segments)
    this.#db = db
    this.#start = new GroupedInsert(
      db,
      '(?, ?, ?, ?, ?, ?)',
      rows => `INSERT OR REPLACE INTO actor_time VALUES ${rows}`,
    )
  }

  /** Call it after the actors' rows are written. */
  writeActors(written: readonly WrittenActor[], numbers: ReadonlyMap<Address, number>): void {
    const problems: CausedOccurrence[] = []
    const started: unknown[] = []
    // A null `enteredAt` means that the actor has stayed in its state. The last condition skips a row that would not
    // change, for which SQLite would still rewrite the pages of both indexes.
    const move = `UPDATE actor_time SET kind = ?, is_active = ?, entered_at = coalesce(?, entered_at)
      WHERE no = ? AND (kind <> ? OR entered_at <> ?)`
    for (const { actor, kind, times } of written) {
      const { address, status } = actor
      problems.push(...this.derived.recentProblems(actor, () => actor.entries()))
      if (times === undefined) continue
      const no = required(numbers.get(address), 'a written actor has a row')
      const isActive = status === 'active' ? 1 : 0
      const { startedAt, enteredAt = null } = times
      // Without `startedAt`, the actor started before this memtable, so its row is updated. If an earlier release
      // started it, there may be no row yet, and the backfill adds that later.
      if (startedAt === undefined) this.#db.run(move, kind, isActive, enteredAt, no, kind, enteredAt)
      else started.push(no, kind, isActive, startedAt, enteredAt, address)
    }
    this.#start.run(started)
    // The present problems of these actors replace their earlier ones. Those of their dead letters stay.
    const clear =
      "DELETE FROM problem_member WHERE address IN (SELECT value FROM json_each(?)) AND letter = ''"
    if (this.#db.has('SELECT 1 FROM problem LIMIT 1'))
      this.#db.run(clear, JSON.stringify([...numbers.keys()]))
    this.addProblems(problems)
  }

  addLetter(letter: StoredLetter): void {
    this.addProblems(letterOccurrences(letter))
  }

  addTimes({ no, kind, address, status }: ActorRow, { startedAt, enteredAt }: ActorTimes): void {
    this.#start.run([no, kind, status === 'active' ? 1 : 0, startedAt, enteredAt, address])
  }

  /** Adds each occurrence as a member of its own group, of its message's group and of its family. */
  addProblems(occurrences: readonly CausedOccurrence[]): void {
    for (const { cause: own, address, letter, firstAt, lastAt, seq } of occurrences)
      for (const cause of [own, messageGroupOf(own), familyOf(own)]) {
        const row = causeRow(cause)
        const sql = 'INSERT OR IGNORE INTO problem VALUES (?, ?, ?, 0)'
        // A cause without a message is a family, which joins the causes that differ only in message and detail.
        this.#db.run(sql, row.id, cause.message === undefined ? 1 : 0, row.cause)
        const member = [row.id, address, letter, firstAt, lastAt, seq]
        this.#db.run('INSERT OR IGNORE INTO problem_member VALUES (?, ?, ?, ?, ?, ?)', member)
      }
  }
}
