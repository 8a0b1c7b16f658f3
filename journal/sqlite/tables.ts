/** The readers of one connection to a journal. They are made again when a compaction has replaced the file. */
import type { Limits } from '../../actors/limits.js'
import { contentsOf } from '../segment/segment.js'
import { ActorIndex } from './actor-index.js'
import { ActorTable, type Damage } from './actor-table.js'
import { AttributePlace } from './attribute-place.js'
import type { Connection } from './database.js'
import { Due } from './due.js'
import { FingerprintTable } from './fingerprint-table.js'
import { HistoryTable } from './history-table.js'
import { LetterTable } from './letter-table.js'
import { Letters } from './letters.js'
import { Lists } from './lists.js'
import { unsettledSegments } from './load.js'
import { PlaceFact } from './place-fact.js'
import { Records } from './records.js'
import { SegmentTable } from './segment-table.js'
import { SettledStates } from './settled-states.js'
import { Unsettled } from './unsettled.js'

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
  readonly placeFact: PlaceFact
  readonly attributePlace: AttributePlace
  readonly #states: SettledStates
  unsettled: Unsettled

  constructor(
    db: Connection,
    onDamage: (damage: Damage) => void,
    limits: Pick<Limits, 'addressFilterBytesMax'>,
  ) {
    const unsettled = () => this.unsettled
    db.function('hidden', { directOnly: true }, address => (this.unsettled.has(address as string) ? 1 : 0))
    this.db = db
    this.segments = new SegmentTable(db, db.name)
    this.actors = new ActorTable(db, db.name, onDamage)
    this.#states = new SettledStates(db)
    this.unsettled = new Unsettled(this.#states, this.actors)
    this.records = new Records(this.actors, this.#states, unsettled, db.readonly ? undefined : limits)
    this.history = new HistoryTable(db, this.segments, unsettled)
    this.due = new Due(db, unsettled)
    this.lists = new Lists(this.actors, new ActorIndex(db), unsettled)
    this.letters = new Letters(new LetterTable(db), unsettled)
    this.fingerprints = new FingerprintTable(db)
    this.placeFact = new PlaceFact(db)
    this.attributePlace = new AttributePlace(db)
  }

  /** Reads the commits that are not in rows yet. To be called in a transaction. */
  load(): void {
    this.unsettled = new Unsettled(this.#states, this.actors)
    for (const segment of unsettledSegments(this.db, this.segments))
      this.unsettled.add(segment, contentsOf(segment))
    this.due.reset()
  }
}
