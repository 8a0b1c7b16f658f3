/**
 * Enters rows that earlier releases have written into the tables that those lacked: first it gives actors their kinds
 * (schema 9), then it derives their times and problems (schemas up to 11). Until it ends, lists scan every actor.
 * Progress is stored with each slice, so it resumes after a crash or restore.
 *
 * A kind is the id of a combination of the columns that lists filter by. The times say when a root actor started and
 * when it entered its state. Times and problems together are the "summaries".
 */

import { type Address, parentOf } from '#actors/model/address.ts'
import { isRetrying } from '#actors/model/record.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { StoredLetter } from '#actors/ports/journal.ts'
import type { Connection } from '../../files/database.ts'
import { unpackRecord } from '../../segment/rows.ts'
import { storedProblems } from '../query/legacy-problems.ts'
import { lettersBetween } from '../query/letters.ts'
import { FACT, readFact, writeFact } from '../tables/facts.ts'
import type { Committer } from './committer.ts'
import type { KindOf } from './kind-rows.ts'
import type { Materializer } from './materializer.ts'
import type { ActorRow } from './summary-rows.ts'

/** The work of one slice takes 1–2 ms, which a concurrent commit has to wait: rows that get kinds, entries read, or dead letters. */
const SLICE_ROWS = 64
const SLICE_ENTRIES = 1_024
const SLICE_LETTERS = 32
/** Visiting an actor's row counts as reading this many entries, and adding a problem as visiting ten rows. */
const ENTRIES_PER_ROW = 12

interface RowWithoutKind extends Omit<KindOf, 'retrying'> {
  readonly no: number
  readonly kind: number | null
  /** Loaded only if the actor may be waiting for a retry. */
  readonly record: Buffer | null
}

export class Backfill {
  readonly #db: Connection
  readonly #committer: Committer
  readonly #rows: Pick<Materializer, 'kinds' | 'summaries'>
  #hasKinds: boolean

  constructor(db: Connection, committer: Committer, rows: Pick<Materializer, 'kinds' | 'summaries'>) {
    this.#db = db
    this.#committer = committer
    this.#rows = rows
    this.#hasKinds = readFact(db, FACT.kindsAfter) === undefined
  }

  /** Does one transaction. Returns false if nothing is left to do. */
  slice(): boolean {
    const { kinds, summaries } = this.#rows
    if (!this.#hasKinds)
      this.#hasKinds = kinds.forgetOnRollback(() => this.#committer.unsynced(() => this.#addKinds()))
    else if (!summaries.derived.isComplete) this.#committer.unsynced(() => this.#addSummaries())
    else return false
    return true
  }

  /** Returns true after the last row. */
  #addKinds(): boolean {
    const db = this.#db
    const { kinds } = this.#rows
    kinds.deleteUnusedIfFull()
    const sql = `SELECT no, address, status, version, quarantined, value, tags, kind,
        iif(kind IS NULL AND retry_due_at IS NOT NULL, record, NULL) AS record
      FROM actor WHERE address > ? ORDER BY address LIMIT ${SLICE_ROWS}`
    const rows = db.all<RowWithoutKind>(sql, readFact<Address>(db, FACT.kindsAfter))
    for (const row of rows) {
      if (row.kind !== null) continue
      const retrying = row.record !== null && isRetryingIn(row.record) ? 1 : 0
      const kind = kinds.ensureId({ ...row, retrying })
      db.run('UPDATE actor SET kind = ?, retrying = ? WHERE no = ?', kind, retrying, row.no)
    }
    // If the query returned fewer than `SLICE_ROWS` rows, it has reached the end, and `last` is undefined.
    const last = rows[SLICE_ROWS - 1]
    if (last === undefined) db.run('DELETE FROM fact WHERE name = ?', FACT.kindsAfter)
    else writeFact(db, FACT.kindsAfter, last.address)
    return last === undefined
  }

  #addSummaries(): void {
    const db = this.#db
    const from = db.get('SELECT actor, letter FROM summary_backfill') as {
      actor: number
      letter: string | null
    }
    // All actors come first, then the dead letters. A cursor that has not moved is at its end.
    const actor = this.#addActors(from.actor)
    const letter = actor === from.actor ? this.#addLetters(from.letter) : from.letter
    if (actor === from.actor && letter === from.letter) db.run('DELETE FROM summary_backfill')
    else db.run('UPDATE summary_backfill SET actor = ?, letter = ?', actor, letter)
  }

  /** Returns the number of the last row. */
  #addActors(after: number): number {
    const { summaries } = this.#rows
    // Problems are derived only for an actor that has failed or has pending work (`mayFail`). The problem of a failed
    // background task was written together with the actor's row, so it needs no backfill.
    const sql = `SELECT no, kind, address, status, at, status = 'error' OR ${STORED_NAME.hasWork} = 1 AS mayFail,
        EXISTS (SELECT 1 FROM actor_time WHERE no = actor.no) AS hasTimes
      FROM actor WHERE no > ? ORDER BY no LIMIT 1`
    let last = after
    for (let work = 0; work < SLICE_ENTRIES; work += ENTRIES_PER_ROW) {
      const row = this.#db.get<ActorRow & { at: number; hasTimes: 0 | 1; mayFail: 0 | 1 }>(sql, last)
      if (row === undefined) break
      last = row.no
      const problems = row.mayFail === 1 ? storedProblems(this.#db, summaries.derived, row.address) : []
      summaries.addProblems(problems)
      work += 10 * ENTRIES_PER_ROW * problems.length
      if (row.hasTimes === 1 || parentOf(row.address) !== undefined) continue
      const times = summaries.derived.storedTimes(row.address, row.at)
      summaries.addTimes(row, times)
      work += times.entriesRead
    }
    return last
  }

  /** Returns the id of the last dead letter. */
  #addLetters(after: string | null): string | null {
    const letters: StoredLetter[] = []
    for (const letter of lettersBetween(this.#db, after ?? undefined, Number.MAX_SAFE_INTEGER))
      if (letters.push(letter) >= SLICE_LETTERS) break
    for (const letter of letters) this.#rows.summaries.addLetter(letter)
    return letters.at(-1)?.id ?? after
  }
}

/** Ignores a damaged record, which is reported when the actor is read. */
function isRetryingIn(record: Buffer): boolean {
  try {
    return isRetrying(unpackRecord(record))
  } catch {
    return false
  }
}
