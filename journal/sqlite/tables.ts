/** The readers of one connection to a journal. They are made again when a compaction has replaced the file. */
import type { Limits } from '../../actors/limits.js'
import { contentsOf } from '../segment/segment.js'
import { ActorIndex } from './actor-index.js'
import { ActorTable, type Damage } from './actor-table.js'
import { AttributeProgress } from './attribute-progress.js'
import type { Connection } from './database.js'
import { Due } from './due.js'
import { FingerprintTable } from './fingerprint-table.js'
import { HistoryTable } from './history-table.js'
import { LetterTable } from './letter-table.js'
import { Letters } from './letters.js'
import { Lists } from './lists.js'
import { unmaterializedSegments } from './load.js'
import { MaterializedStates } from './materialized-states.js'
import { MemTables } from './mem-tables.js'
import { MetadataRow } from './metadata-row.js'
import { Records } from './records.js'
import { SegmentTable } from './segment-table.js'

export class Tables {
  readonly db: Connection
  readonly segments: SegmentTable
  readonly actors: ActorTable
  readonly records: Records
  readonly history: HistoryTable
  readonly due: Due
  readonly lists: Lists
  readonly letters: Letters
  readonly fingerprints: FingerprintTable
  readonly metadataRow: MetadataRow
  readonly attributePlace: AttributeProgress
  readonly #states: MaterializedStates
  memTables: MemTables

  constructor(
    db: Connection,
    onDamage: (damage: Damage) => void,
    limits: Pick<Limits, 'addressFilterBytesMax'>,
  ) {
    const memTables = () => this.memTables
    db.function('hidden', { directOnly: true }, address => (this.memTables.has(address as string) ? 1 : 0))
    this.db = db
    this.segments = new SegmentTable(db, db.name)
    this.actors = new ActorTable(db, db.name, onDamage)
    this.#states = new MaterializedStates(db)
    this.memTables = new MemTables(this.#states, this.actors)
    this.records = new Records(this.actors, this.#states, memTables, db.readonly ? undefined : limits)
    this.history = new HistoryTable(db, this.segments, memTables)
    this.due = new Due(db, memTables)
    this.lists = new Lists(this.actors, new ActorIndex(db), memTables)
    this.letters = new Letters(new LetterTable(db), memTables)
    this.fingerprints = new FingerprintTable(db)
    this.metadataRow = new MetadataRow(db)
    this.attributePlace = new AttributeProgress(db)
  }

  /** Loads the commits that are not yet materialized. Call it within a transaction. */
  load(): void {
    this.memTables = new MemTables(this.#states, this.actors)
    for (const segment of unmaterializedSegments(this.db, this.segments))
      this.memTables.add(segment, contentsOf(segment))
    this.due.reset()
  }
}
