/**
 * The readers of one connection to a journal, and the decoding of stored commits. The readers are created again when a
 * compaction has replaced the file.
 */

import type { Address } from '#actors/model/address.ts'
import type { StateAt } from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { StoredCommit } from '#actors/ports/journal.ts'
import type { Connection } from '../../files/database.ts'
import { recordHead } from '../../segment/heads.ts'
import { applyPatch, baseIn, withoutPatch } from '../../segment/patched-record.ts'
import { isPatched, unpackRecord } from '../../segment/rows.ts'
import { contentsOf, entryAt, keptIndexes, recordsIn, tailOf } from '../../segment/segment.ts'
import { unmaterializedSegments } from '../memtable/load.ts'
import { MemTables } from '../memtable/memtables.ts'
import { ActorTable, type Damage } from '../tables/actor-table.ts'
import { AuditTable } from '../tables/audit-table.ts'
import { IdTable } from '../tables/id-table.ts'
import { type KeptSegment, SegmentTable } from '../tables/segment-table.ts'
import { ActorIndex } from './actor-index.ts'
import { Derived } from './derived.ts'
import { Due } from './due.ts'
import { HistoryTable } from './history.ts'
import { Letters } from './letters.ts'
import { Lists } from './lists.ts'
import { ProblemIndex } from './problems.ts'
import { Records } from './records.ts'
import { SuggestionIndex } from './suggestions.ts'
import { TimeIndex } from './times.ts'

export class Readers {
  readonly db: Connection
  readonly segments: SegmentTable
  readonly actors: ActorTable
  readonly records: Records
  readonly history: HistoryTable
  readonly due: Due
  readonly times: TimeIndex
  readonly lists: Lists
  readonly letters: Letters
  readonly audit: AuditTable
  readonly ids: IdTable
  readonly problems: ProblemIndex
  readonly suggestions: SuggestionIndex
  memTables: MemTables

  constructor(db: Connection, onDamage: (damage: Damage) => void) {
    const memTables = () => this.memTables
    // Lets SQL skip the rows that a memtable shadows, with `NOT hidden(address)`.
    db.function('hidden', { directOnly: true }, address => (this.memTables.has(address as string) ? 1 : 0))
    this.db = db
    this.segments = new SegmentTable(db)
    this.actors = new ActorTable(db, onDamage)
    this.memTables = new MemTables(this.actors)
    this.records = new Records(this.actors, memTables, db.readonly)
    this.history = new HistoryTable(db, this.segments, memTables)
    this.due = new Due(db, memTables)
    const derived = new Derived(db, this.segments)
    const times = new TimeIndex(db, derived, memTables)
    this.times = times
    this.letters = new Letters(db, memTables)
    this.audit = new AuditTable(db)
    this.ids = new IdTable(db)
    this.problems = new ProblemIndex(db, derived, this.letters, memTables)
    this.lists = new Lists(this.actors, new ActorIndex(db, times), times, this.problems, memTables)
    this.suggestions = new SuggestionIndex(db, this.actors, memTables)
  }

  /** Loads the commits that are not yet materialized. Call it within a transaction. */
  load(): void {
    this.memTables = new MemTables(this.actors)
    for (const segment of unmaterializedSegments(this.db, this.segments))
      this.memTables.add(segment, contentsOf(segment))
    this.due.reset()
  }
}

/** Decodes the retained commits of a journal, in order. */
export function* storedCommits(segments: Iterable<KeptSegment>): IterableIterator<StoredCommit> {
  const walked = new WalkedRecords()
  for (const { header, entries, records } of segments) {
    if (entries === undefined) continue
    yield {
      first: header.first,
      at: header.at,
      entries: keptIndexes(entries).map(index => entryAt(entries, index)),
      ...tailOf(entries),
      records: records === undefined ? [] : walked.next(records),
    }
  }
}

/** Decodes the records of consecutive commits, applying each patch to the state from an earlier commit. */
class WalkedRecords {
  readonly #states = new Map<Address, StateAt>()

  /** Decodes the next commit's records. Omits patches whose base precedes the first commit seen. */
  next(records: Buffer): ActorRecord[] {
    return recordsIn(records).flatMap(({ bytes }) => {
      const { address, seq } = recordHead(bytes)
      const before = this.#states.get(address)
      // The state after this record, which is the base for the actor's next patch.
      const base = isPatched(bytes) ? before && applyPatch(bytes, seq, before) : baseIn(bytes, seq)
      if (base === undefined) return []
      this.#states.set(address, base)
      return unpackRecord(isPatched(bytes) ? withoutPatch(bytes, base) : bytes)
    })
  }
}
