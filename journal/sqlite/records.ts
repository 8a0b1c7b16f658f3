/** Reads records as of the last commit: from the memtables, else from the table, else from the last intact snapshot. */
import type { Address } from '../../actors/address.js'
import type { Commit } from '../../actors/commit.js'
import type { StoredRecord } from '../../actors/journal.js'
import type { Limits } from '../../actors/limits.js'
import type { StateAt } from '../../actors/logged-commit.js'
import type { ActorRecord } from '../../actors/record.js'
import { unpackRecord } from '../segment/rows.js'
import { SNAPSHOTS_KEPT } from '../snapshots.js'
import type { ActorTable } from './actor-table.js'
import { AddressFilter } from './address-filter.js'
import type { MaterializedStates } from './materialized-states.js'
import type { MemTableActor } from './mem-table.js'
import type { MemTables } from './mem-tables.js'

export class Records {
  readonly #table: ActorTable
  readonly #states: MaterializedStates
  readonly #memTables: () => MemTables
  readonly #filter: AddressFilter | undefined

  /** @param bounds undefined for a read-only journal, where an address filter would miss the writer's commits. */
  constructor(
    table: ActorTable,
    states: MaterializedStates,
    memTables: () => MemTables,
    bounds: Pick<Limits, 'addressFilterBytesMax'> | undefined,
  ) {
    this.#table = table
    this.#states = states
    this.#memTables = memTables
    if (bounds !== undefined)
      this.#filter = new AddressFilter(table, () => memTables().actors(), bounds.addressFilterBytesMax)
  }

  /** Call for each commit that is added to the memtables. */
  noteCommit({ records }: Pick<Commit, 'records'>): void {
    if (this.#filter === undefined) return
    for (const { record } of records) this.#filter.add(record.address)
  }

  read(address: Address): StoredRecord | undefined {
    const actor = this.#memTables().find(address)
    if (actor === undefined) return this.#fromTable(address)
    const { record } = actor
    return record === undefined ? this.#fromSnapshot(actor) : { record: unpackRecord(record) }
  }

  stateOf(address: Address): StateAt | undefined {
    const actor = this.#memTables().find(address)
    if (actor !== undefined) return actor.stateAt
    return this.#memTables().isRemoved(address) ? undefined : this.#states.find(address)
  }

  /** The newest record, persisted snapshot or base of a pruned history at or before `seq`. */
  recordAt(address: Address, seq: number): ActorRecord | undefined {
    const hasRows = !this.#memTables().isRemoved(address)
    const found = this.#snapshotAt(address, seq, hasRows)
    const base = this.#memTables().baseOf(address)
    if (base === undefined) return found ?? (hasRows ? this.#table.baseAt(address, seq) : undefined)
    if (found !== undefined && found.seq > base.seq) return found
    return base.seq <= seq ? unpackRecord(base.record) : undefined
  }

  #snapshotAt(address: Address, seq: number, hasRows: boolean): ActorRecord | undefined {
    const actor = this.#memTables().find(address)
    if (actor === undefined) return hasRows ? this.#table.recordAt(address, seq) : undefined
    const newest = actor.seq <= seq ? actor.record : undefined
    if (newest !== undefined) return unpackRecord(newest)
    const snapshots = this.#memTables().snapshotsOf(address)
    const found = snapshots.findLast(kept => kept.seq <= seq)
    if (found !== undefined) return unpackRecord(found.record)
    if (!hasRows) return undefined
    return this.#table.snapshotAt(address, seq, {
      before: snapshots[0]?.seq ?? Number.MAX_SAFE_INTEGER,
      newest: Math.max(0, SNAPSHOTS_KEPT - snapshots.length),
    })
  }

  #fromTable(address: Address): StoredRecord | undefined {
    if (this.#filter?.isAbsent(address) || this.#memTables().isRemoved(address)) return undefined
    const stored = this.#table.read(address)
    if (stored === undefined) this.#filter?.missed()
    return stored
  }

  /** Falls back to the last intact snapshot when the record is a patch on a damaged base. */
  #fromSnapshot({ address, seq }: MemTableActor): StoredRecord {
    const reason = 'the base state of its patch is damaged'
    const kept = this.#memTables().snapshotsOf(address).at(-1)
    const record = kept === undefined ? this.#table.older(address, seq, reason) : unpackRecord(kept.record)
    return { record, stale: { seq, reason } }
  }
}
