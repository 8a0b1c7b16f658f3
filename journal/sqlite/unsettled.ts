/**
 * What is durable and, as far as who reads has been told, not in rows yet: the memTable that fills with each
 * commit, and those before it that the writer has still to settle.
 *
 * Invariant: it may lag behind the rows, never run ahead of them: an actor in it hides its row, whether that is
 * older or the same already.
 */

import type { Address } from '../../actors/address.js'
import type { DueActor, KeptLetter, Unsettled as Load } from '../../actors/journal.js'
import type { PackedSegment, SegmentContents } from '../segment/segment.js'
import { keptSnapshots } from '../snapshots.js'
import type { ActorTable } from './actor-table.js'
import { DueHeap } from './due-heap.js'
import {
  type EntryPlace,
  type KeptRecord,
  MemTable,
  type StatesBefore,
  type UnsettledActor,
} from './mem-table.js'
import type { SettledStates } from './settled-states.js'

export type DueKind = 'timer' | 'retry'

export class Unsettled {
  /** Older first; the last one fills. */
  #memTables: readonly VisibleGeneration[]
  readonly #before: StatesBefore

  readonly #rows: Pick<ActorTable, 'lettersOf'>

  constructor(states: SettledStates, rows: Pick<ActorTable, 'lettersOf'>) {
    this.#rows = rows
    this.#before = { older: address => this.find(address), settled: address => states.find(address) }
    this.#memTables = [new VisibleGeneration(this.#before)]
  }

  add(segment: PackedSegment, contents: SegmentContents): void {
    const current = this.#current
    current.add(segment, contents)
    if (contents.removals === undefined) return
    const { roots } = contents.removals
    current.settleLettersOf(roots, this.deadLetters())
    for (const id of this.#rows.lettersOf(roots)) current.settledLetters.add(id)
  }

  /** The writer settles what there is from here on as one: what comes is apart from it. */
  close(): void {
    const next = new VisibleGeneration(this.#before)
    this.#current.newer = next
    this.#memTables = [...this.#memTables, next]
  }

  /** All up to the commit of that number is in rows. */
  drop(upTo: number): void {
    this.#memTables = this.#memTables.filter(
      (memTable, index) =>
        index === this.#memTables.length - 1 || (memTable.segments.at(-1)?.number ?? 0) > upTo,
    )
  }

  get isEmpty(): boolean {
    return this.#first === undefined
  }

  /** Number of the oldest commit here; what is of commits before it is in rows. */
  get firstNumber(): number {
    return this.#first?.number ?? Number.MAX_SAFE_INTEGER
  }

  /** Of states that the memTable that fills holds besides its commits. */
  get statesBytes(): number {
    return this.#current.statesBytes
  }

  /** How much it is, and since when. */
  load(): Load {
    return {
      segments: this.#memTables.reduce((sum, memTable) => sum + memTable.segments.length, 0),
      bytes: this.#memTables.reduce((sum, memTable) => sum + memTable.bytes, 0),
      since: this.#first?.at,
    }
  }

  /** The actor as its last commit left it. */
  find(address: Address): UnsettledActor | undefined {
    for (let at = this.#memTables.length - 1; at >= 0; at--) {
      const memTable = this.#memTables[at]!
      const actor = memTable.get(address)
      if (actor !== undefined || memTable.removes(address)) return actor
    }
    return undefined
  }

  /** Whether the actor's row is out of date. */
  has(address: Address): boolean {
    return this.find(address) !== undefined || this.isRemoved(address)
  }

  /** Whether the rows at that address are to be ignored, because their actor was removed. A new actor may have the address. */
  isRemoved(address: Address): boolean {
    for (const memTable of this.#memTables) if (memTable.removes(address)) return true
    return false
  }

  removedRoots(): Address[] {
    return [...new Set(this.#memTables.flatMap(memTable => [...memTable.removed.keys()]))]
  }

  get hasErasure(): boolean {
    return this.#memTables.some(memTable => memTable.erasure > 0)
  }

  hasEnded(until: number): boolean {
    return this.#memTables.some(memTable => memTable.endedSince <= until)
  }

  /** The record after the last pruned entry, if the actor's history was pruned by a commit here. */
  baseOf(address: Address): KeptRecord | undefined {
    return this.#sinceRemoval(address)
      .flatMap(memTable => memTable.baseOf(address) ?? [])
      .at(-1)
  }

  #sinceRemoval(address: Address): readonly MemTable[] {
    return this.#memTables.slice(
      Math.max(
        0,
        this.#memTables.findLastIndex(one => one.removes(address)),
      ),
    )
  }

  /** Every actor here, as its last commit left it. */
  *actors(): IterableIterator<UnsettledActor> {
    for (const memTable of this.#memTables)
      for (const actor of memTable.actors.values()) if (this.find(actor.address) === actor) yield actor
  }

  entriesOf(address: Address): readonly EntryPlace[] {
    return this.#sinceRemoval(address).flatMap(memTable => memTable.get(address)?.entries() ?? [])
  }

  /** Its records that are to be kept, as far as they are here, oldest first. */
  snapshotsOf(address: Address): readonly KeptRecord[] {
    return keptSnapshots(
      this.#sinceRemoval(address).flatMap(memTable => memTable.get(address)?.snapshots ?? []),
    )
  }

  /** Letters that came, oldest first, settled since or not. */
  deadLetters(): readonly KeptLetter[] {
    return this.#memTables.flatMap(memTable => [...memTable.deadLetters.values()])
  }

  /** A letter that came, settled since or not. */
  deadLetter(id: string): KeptLetter | undefined {
    for (const { deadLetters } of this.#memTables) {
      const letter = deadLetters.get(id)
      if (letter !== undefined) return letter
    }
    return undefined
  }

  /** Whether a letter, here or in rows, is gone. */
  isLetterSettled(id: string): boolean {
    return this.#memTables.some(memTable => memTable.settledLetters.has(id))
  }

  /** Ids of letters, here or in rows, that are gone. */
  settledLetters(): ReadonlySet<string> {
    return new Set(this.#memTables.flatMap(memTable => [...memTable.settledLetters]))
  }

  newestSegment(): PackedSegment | undefined {
    return this.#memTables.findLast(memTable => memTable.segments.length > 0)?.segments.at(-1)
  }

  earliestDue(kind: DueKind): DueActor | undefined {
    return this.#memTables
      .map(memTable => memTable.due[kind].peek())
      .reduce((a, b) => (a === undefined || (b !== undefined && b.dueAt < a.dueAt) ? b : a), undefined)
  }

  due(kind: DueKind, until: number, limit: number): DueActor[] {
    return this.#memTables.flatMap(memTable => memTable.due[kind].upTo(until, limit))
  }

  get #current(): VisibleGeneration {
    return this.#memTables.at(-1)!
  }

  get #first(): PackedSegment | undefined {
    return this.#memTables.find(memTable => memTable.segments.length > 0)?.segments[0]
  }
}

/** A memTable, and who of it is due. */
class VisibleGeneration extends MemTable {
  readonly due: Record<DueKind, DueHeap>
  /** The memTable after this one; an actor in it is no longer as it is here. */
  newer: VisibleGeneration | undefined

  constructor(before: StatesBefore) {
    super(before)
    this.due = {
      timer: new DueHeap(({ address, dueAt }) => this.#newest(address)?.index.timerDueAt === dueAt),
      retry: new DueHeap(({ address, dueAt }) => this.#newest(address)?.index.retryDueAt === dueAt),
    }
  }

  override add(segment: PackedSegment, contents: SegmentContents): void {
    super.add(segment, contents)
    for (const { record, index } of contents.records) {
      pushDue(this.due.timer, record.address, index.timerDueAt)
      pushDue(this.due.retry, record.address, index.retryDueAt)
    }
  }

  #newest(address: Address): UnsettledActor | undefined {
    for (let later = this.newer; later !== undefined; later = later.newer)
      if (later.actors.has(address) || later.removes(address)) return undefined
    return this.get(address)
  }
}

function pushDue(heap: DueHeap, address: Address, dueAt: number | undefined): void {
  if (dueAt !== undefined && dueAt !== Number.POSITIVE_INFINITY) heap.push({ address, dueAt })
}
