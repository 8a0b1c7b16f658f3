/** Actors' records as of the last commit: those not in rows yet, else those in rows, else what is whole before them. */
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
import type { UnsettledActor } from './mem-table.js'
import type { SettledStates } from './settled-states.js'
import type { Unsettled } from './unsettled.js'

export class Records {
  readonly #table: ActorTable
  readonly #states: SettledStates
  readonly #unsettled: () => Unsettled
  readonly #filter: AddressFilter | undefined

  /** @param bounds of whoever writes; absent: what is asked for here may have been written since by another. */
  constructor(
    table: ActorTable,
    states: SettledStates,
    unsettled: () => Unsettled,
    bounds: Pick<Limits, 'addressFilterBytesMax'> | undefined,
  ) {
    this.#table = table
    this.#states = states
    this.#unsettled = unsettled
    if (bounds !== undefined)
      this.#filter = new AddressFilter(table, () => unsettled().actors(), bounds.addressFilterBytesMax)
  }

  /** A commit that is unsettled from now on. */
  know({ records }: Pick<Commit, 'records'>): void {
    if (this.#filter === undefined) return
    for (const { record } of records) this.#filter.add(record.address)
  }

  read(address: Address): StoredRecord | undefined {
    const actor = this.#unsettled().find(address)
    if (actor === undefined) return this.#settled(address)
    const { record } = actor
    return record === undefined ? this.#before(actor) : { record: unpackRecord(record) }
  }

  stateOf(address: Address): StateAt | undefined {
    const actor = this.#unsettled().find(address)
    if (actor !== undefined) return actor.stateAt
    return this.#unsettled().isRemoved(address) ? undefined : this.#states.find(address)
  }

  /** The newest record, persisted snapshot or base of a pruned history at or before `seq`. */
  recordAt(address: Address, seq: number): ActorRecord | undefined {
    const hasRows = !this.#unsettled().isRemoved(address)
    const found = this.#snapshotAt(address, seq, hasRows)
    const base = this.#unsettled().baseOf(address)
    if (base === undefined) return found ?? (hasRows ? this.#table.baseAt(address, seq) : undefined)
    if (found !== undefined && found.seq > base.seq) return found
    return base.seq <= seq ? unpackRecord(base.record) : undefined
  }

  #snapshotAt(address: Address, seq: number, hasRows: boolean): ActorRecord | undefined {
    const actor = this.#unsettled().find(address)
    if (actor === undefined) return hasRows ? this.#table.recordAt(address, seq) : undefined
    const newest = actor.seq <= seq ? actor.record : undefined
    if (newest !== undefined) return unpackRecord(newest)
    const snapshots = this.#unsettled().snapshotsOf(address)
    const found = snapshots.findLast(kept => kept.seq <= seq)
    if (found !== undefined) return unpackRecord(found.record)
    if (!hasRows) return undefined
    return this.#table.snapshotAt(address, seq, {
      before: snapshots[0]?.seq ?? Number.MAX_SAFE_INTEGER,
      newest: Math.max(0, SNAPSHOTS_KEPT - snapshots.length),
    })
  }

  #settled(address: Address): StoredRecord | undefined {
    if (this.#filter?.isAbsent(address) || this.#unsettled().isRemoved(address)) return undefined
    const stored = this.#table.read(address)
    if (stored === undefined) this.#filter?.missed()
    return stored
  }

  /** The last commit says only what changed of a state that is damaged: what is whole before it. */
  #before({ address, seq }: UnsettledActor): StoredRecord {
    const reason = 'what it was made against is damaged'
    const kept = this.#unsettled().snapshotsOf(address).at(-1)
    const record = kept === undefined ? this.#table.older(address, seq, reason) : unpackRecord(kept.record)
    return { record, stale: { seq, reason } }
  }
}
