/**
 * Derives an actor's times and problems, which the tables `actor_time` and `problem_member` hold. It looks first at the
 * actor's entries in the memtables, and then at its stored history. The writer and the readers both use this code, so a
 * list shows the same before and after materialization.
 */

import type { Address } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { type CausedOccurrence, isInProblem, type Occurrence } from '#actors/model/problem.ts'
import type { ActorTimes } from '#actors/ports/journal.ts'
import { failedOccurrences, type Past, runningOccurrences } from '../../common/occurrences.ts'
import type { Connection } from '../../files/database.ts'
import { changesValue, entryTime, incarnationIn, isDismissed, recordWithError } from '../../segment/heads.ts'
import { entryAt, entryBytesAt } from '../../segment/segment.ts'
import type { EntryLocation, MemTableActor } from '../memtable/memtable.ts'
import { type CauseRow, causeIn } from '../tables/problem-rows.ts'
import type { SegmentTable } from '../tables/segment-table.ts'

/**
 * How many of the newest stored entries are searched for an actor's times, which the history pages have, and for its
 * error, for which each entry must be decoded from its segment.
 */
const TIME_ENTRIES_MAX = 2_048
const ERROR_ENTRIES_MAX = 64

/**
 * An entry in a history page, as history-json.ts writes it. `value` is set only if the entry changed the state value.
 */
type PageEntry = readonly [
  seq: number,
  position: number,
  at: number,
  kind: unknown,
  outcome: unknown,
  event: { readonly type?: string } | null,
  value: unknown,
]

export const OCCURRENCE_COLUMNS = 'address, letter, first_at AS firstAt, last_at AS lastAt, seq'

/** Returns when the actor started and when it entered its state, as far as these entries show it. */
export function timesIn(actor: MemTableActor, entries: readonly EntryLocation[]): Partial<ActorTimes> {
  const incarnation = incarnationIn(actor.storedBytes)
  let enteredAt: number | undefined
  for (let at = entries.length - 1; at >= 0; at--) {
    const { segment, index, seq } = entries[at]!
    // `incarnation` is the position of the entry that created the actor.
    if (seq === 1 || segment.first + index === incarnation) {
      const startedAt = entryTime(entryBytesAt(segment.entries, index))
      return { startedAt, enteredAt: enteredAt ?? startedAt }
    }
    if (enteredAt !== undefined) continue
    const bytes = entryBytesAt(segment.entries, index)
    if (changesValue(bytes)) enteredAt = entryTime(bytes)
  }
  return { enteredAt }
}

export class Derived {
  readonly #db: Connection
  readonly #segments: SegmentTable
  #isPartial = true

  constructor(db: Connection, segments: SegmentTable) {
    this.#db = db
    this.#segments = segments
  }

  /**
   * Whether the tables of times and problems cover all actors and dead letters. Those of earlier releases are added by
   * a backfill, which has a row in `summary_backfill` until it is done. From then on, that table is not read again.
   */
  get isComplete(): boolean {
    this.#isPartial &&= this.#db.has('SELECT 1 FROM summary_backfill')
    return !this.#isPartial
  }

  /**
   * Finds an actor's times in its stored history. If that is pruned or very long, its oldest kept entry stands in for
   * the start.
   * @param at the time of its last entry
   */
  storedTimes(address: Address, at: number): ActorTimes & { readonly entriesRead: number } {
    let [oldestAt, entriesRead] = [at, 0]
    let enteredAt: number | undefined
    // Go back from the newest entry, until the start or fork that created the actor.
    for (const [, , entryAt, kind, outcome, event, value] of this.#pageEntries(address)) {
      oldestAt = entryAt
      if (value !== null && value !== undefined) enteredAt ??= entryAt
      const isStart = kind === 'start' || (kind === 'operator' && event?.type === '$fork')
      if (isStart && outcome !== 'failed' && outcome !== 'held') break
      if (++entriesRead < TIME_ENTRIES_MAX) continue
      // The history is too long to search. Take the time (`[2]`) of the first entry (`[0]`) of its oldest page.
      const first =
        "SELECT entries ->> '$[0][2]' FROM page WHERE actor = (SELECT no FROM actor WHERE address = ?)"
      oldestAt = this.#db.value(`${first} ORDER BY seq LIMIT 1`, address) as number
      break
    }
    return { startedAt: oldestAt, enteredAt: enteredAt ?? oldestAt, entriesRead }
  }

  /**
   * Returns the problems of an actor in a memtable.
   * @param isNew whether the rows at its address are those of a removed actor, and so must be ignored
   */
  recentProblems(
    actor: MemTableActor,
    entries: () => readonly EntryLocation[],
    isNew = false,
  ): CausedOccurrence[] {
    const { address, status, at, index } = actor
    if (status !== 'error' && !index.hasWork && !index.hasFailedTask && !index.quarantined) return []
    const past: Past = {
      *recent() {
        for (const { segment, index } of entries().toReversed()) yield entryAt(segment.entries, index)
      },
      known: () => (isNew ? [] : this.known(address)),
      older: () => (isNew ? [] : this.storedEntries(address)),
    }
    return problemsOf({ address, status, at }, actor.bytesWithLists, past)
  }

  /**
   * Returns the problems that the tables have for an actor. Each is stored as a member of its own group and of the
   * wider groups that contain it, and only the narrowest is returned.
   */
  known(address: Address): CausedOccurrence[] {
    const rows = this.#db.all(
      `SELECT id, cause, ${OCCURRENCE_COLUMNS} FROM problem_member JOIN problem ON id = problem
       WHERE address = ? AND letter = '' AND NOT is_family`,
      address,
    ) as (Occurrence & CauseRow)[]
    const all = rows.map(({ id, cause, ...row }) => ({ ...row, cause: causeIn({ id, cause }) }))
    return all.filter(
      occurrence => !all.some(other => other !== occurrence && isInProblem(other.cause, occurrence.cause.id)),
    )
  }

  /**
   * Yields an actor's entries from its pages, newest first. It ends at a damaged page, which a read of the history
   * reports.
   */
  *#pageEntries(address: Address): Generator<PageEntry> {
    const sql = `SELECT seq, entries FROM page WHERE actor = (SELECT no FROM actor WHERE address = ?) AND seq < ?
       ORDER BY seq DESC LIMIT 1`
    for (let seq = Number.MAX_SAFE_INTEGER; ;) {
      const page = this.#db.get<{ readonly seq: number; readonly entries: string }>(sql, address, seq)
      const entries = page && unlessDamaged(() => (JSON.parse(page.entries) as PageEntry[]).reverse())
      if (entries === undefined) return
      yield* entries
      seq = page!.seq
    }
  }

  /** Yields an actor's last `ERROR_ENTRIES_MAX` materialized entries, decoded from their segments, newest first. */
  *storedEntries(address: Address): Generator<JournalEntry> {
    let count = 0
    for (const [, position] of this.#pageEntries(address)) {
      const entry = unlessDamaged(() => {
        const header = this.#segments.at(position)!
        return entryAt(this.#segments.entries(header)!, position - header.first)
      })
      if (entry === undefined || ++count > ERROR_ENTRIES_MAX) return
      yield entry
    }
  }
}

export type Head = Pick<MemTableActor, 'address' | 'status' | 'at'>

/**
 * Returns an actor's problems. A failed actor has none if an operator has dismissed it by terminating it. Any other
 * actor has problems only if its record holds an error or a listed mark.
 * @param bytes its encoded record, or undefined if that is damaged
 */
export function problemsOf(
  { address, status, at }: Head,
  bytes: Buffer | undefined,
  past: Past,
): CausedOccurrence[] {
  if (status === 'error') return bytes && isDismissed(bytes) ? [] : failedOccurrences(address, at, past)
  const record = bytes && recordWithError(bytes)
  return record === undefined ? [] : runningOccurrences(record, past)
}

function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
