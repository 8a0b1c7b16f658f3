/**
 * Finds problems in rows of schemas up to 11, which had no table of them. Until writer/legacy-backfill.ts has filled
 * that table, a query scans all actors and dead letters.
 */

import type { Address } from '#actors/model/address.ts'
import type { CausedOccurrence } from '#actors/model/problem.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { TimeSliced } from '#actors/ports/journal.ts'
import { letterOccurrences } from '../../common/occurrences.ts'
import type { Connection } from '../../files/database.ts'
import type { MemTableActor } from '../memtable/memtable.ts'
import type { MemTables } from '../memtable/memtables.ts'
import { recordIn, type StoredRow, withChunks } from '../tables/actor-table.ts'
import { type Derived, type Head, problemsOf } from './derived.ts'
import type { Letters } from './letters.ts'

/** What one time slice reads. */
const SLICE_ROWS = 1_024
const SLICE_PROBLEMS = 32

/**
 * Matches the actors that may have a problem: those that have failed or have work, and those with a failed background
 * task. No column shows such a task, but each release that has them writes the actor's row together with its problems.
 */
const MAY_FAIL = `(status = 'error' OR ${STORED_NAME.hasWork} = 1
  OR EXISTS (SELECT 1 FROM problem_member WHERE problem_member.address = actor.address AND letter = ''))`

interface Sources {
  readonly db: Connection
  readonly derived: Derived
  readonly letters: Letters
  memTables(): MemTables
}

export function storedProblems(db: Connection, derived: Derived, address: Address): CausedOccurrence[] {
  const sql = `SELECT address, status, at, seq, checksum, record FROM actor WHERE address = ? AND ${MAY_FAIL}`
  const row = db.get<Head & StoredRow>(sql, address)
  const past = {
    recent: () => [],
    known: () => derived.known(address),
    older: () => derived.storedEntries(address),
  }
  // A damaged record is reported when the actor is read.
  return row === undefined ? [] : problemsOf(row, recordIn(withChunks(db, row, address) ?? row), past)
}

/**
 * Finds all problems in three passes: it collects the addresses that may have one, derives the problems of each from
 * its memtable or its row, and then reads all dead letters.
 */
export function* scanProblems(
  { db, derived, letters, memTables }: Sources,
  ofRecentActor: (actor: MemTableActor) => CausedOccurrence[],
): TimeSliced<CausedOccurrence[]> {
  const addresses = new Set([...memTables().actors()].map(({ address }) => address))
  const end = db.value<number>('SELECT max(no) FROM actor') ?? 0
  const sql = `SELECT address FROM actor WHERE no > ? AND no <= ? AND ${MAY_FAIL}`
  for (let no = 0; no < end; no += SLICE_ROWS) {
    for (const address of db.values<Address>(sql, no, no + SLICE_ROWS)) addresses.add(address)
    yield
  }
  const found: CausedOccurrence[] = []
  let count = 0
  for (const address of addresses) {
    const actor = memTables().find(address)
    if (actor !== undefined) found.push(...ofRecentActor(actor))
    else if (!memTables().isRemoved(address)) found.push(...storedProblems(db, derived, address))
    if (++count % SLICE_PROBLEMS === 0) yield
  }
  for (let after: string | undefined; ; yield) {
    const page = letters.dead(after, SLICE_PROBLEMS)
    if (page.length === 0) return found
    found.push(...page.flatMap(letterOccurrences))
    after = page.at(-1)?.id
  }
}
