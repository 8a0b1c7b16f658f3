/**
 * The rows of a memtable's actors, numbered from 0. Each is prepared once, ahead of time or when it is needed, and kept
 * until the transaction that wrote it has committed.
 */
import type { MemTableActor } from '../memtable/memtable.js'
import type { PreparedRow, RowPreparer } from './prepared-rows.js'

export class RowQueue {
  readonly #actors: readonly MemTableActor[]
  readonly #preparer: RowPreparer
  readonly #rows: PreparedRow[] = []
  /** `actorsBefore` of each row here. */
  readonly #actorsBefore: number[] = []
  /** Number of the first row here. */
  #first = 0
  /** Indexes of the actor and its entry with which the next row begins. */
  #actor = 0
  #entry = 0
  /** Of the rows here. */
  cost = 0

  constructor(actors: readonly MemTableActor[], preparer: RowPreparer) {
    this.#actors = actors
    this.#preparer = preparer
  }

  get actorCount(): number {
    return this.#actors.length
  }

  /** How many actors are written before a row. A part of a history counts as a fraction. */
  actorsBefore(row: number): number {
    return this.#actorsBefore[row - this.#first] ?? this.#actorsPrepared
  }

  get #actorsPrepared(): number {
    return this.#entry === 0 ? this.#actor : this.#actor + this.#entry / this.#actors[this.#actor]!.entryCount
  }

  endsAt(row: number): boolean {
    return this.#actor === this.#actors.length && row === this.#first + this.#rows.length
  }

  /** Returns false if all rows are prepared. */
  prepareNext(): boolean {
    const actor = this.#actors[this.#actor]
    if (actor === undefined) return false
    const row = this.#preparer.row(actor, this.#entry)
    this.#rows.push(row)
    this.#actorsBefore.push(this.#actorsPrepared)
    this.cost += row.cost
    this.#entry = row.end < actor.entryCount ? row.end : 0
    if (this.#entry === 0) this.#actor++
    return true
  }

  /** The rows from a number on, until one of the limits is reached. */
  from(row: number, rowsMax: number, costMax: number): PreparedRow[] {
    const start = row - this.#first
    let end = start
    for (let cost = 0; cost < costMax && end - start < rowsMax; end++) {
      if (end === this.#rows.length && !this.prepareNext()) break
      cost += this.#rows[end]!.cost
    }
    return this.#rows.slice(start, end)
  }

  dropBefore(row: number): void {
    for (const { cost } of this.#rows.splice(0, row - this.#first)) this.cost -= cost
    this.#actorsBefore.splice(0, row - this.#first)
    this.#first = row
  }
}
