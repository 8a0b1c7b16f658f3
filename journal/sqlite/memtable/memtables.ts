/**
 * The reading side's memtables: the active one, which receives commits, and older ones that the writer has not yet
 * reported as materialized.
 *
 * Invariant: a memtable is dropped only after it is materialized. Until then each actor in it shadows its row, which is
 * older or equal.
 */

import TinyQueue from 'tinyqueue'
import type { Address } from '#actors/model/address.ts'
import type { StoredAuditRecord } from '#actors/model/audit.ts'
import type { IndexedId } from '#actors/model/command-id.ts'
import type { DueActor, JournalBacklog, StoredLetter } from '#actors/ports/journal.ts'
import { keptSnapshots } from '../../common/snapshots.ts'
import type { PackedSegment, SegmentContents } from '../../segment/segment.ts'
import type { ActorTable } from '../tables/actor-table.ts'
import { type BlobReference, blobReferencesIn } from './blob-references.ts'
import {
  type EntryLocation,
  type KeptRecord,
  type KeptSnapshot,
  MemTable,
  type MemTableActor,
  type StatesBefore,
} from './memtable.ts'

export type DueKind = 'timer' | 'retry'

export class MemTables {
  /** Oldest first; the last one is active. */
  #memTables: readonly IndexedMemTable[]
  readonly #before: StatesBefore
  readonly #rows: ActorTable

  constructor(rows: ActorTable) {
    this.#rows = rows
    this.#before = { older: address => this.find(address), materialized: address => rows.stateOf(address) }
    this.#memTables = [new IndexedMemTable(this.#before)]
  }

  /** Returns the addresses of the actors that are new in the active memtable. */
  add(segment: PackedSegment, contents: SegmentContents): Address[] {
    const current = this.#current
    const added = current.add(segment, contents)
    if (contents.removals === undefined) return added
    const { roots } = contents.removals
    // The removed actors may also have dead letters in older memtables and in the table.
    current.removeLettersOf(roots, this.letters())
    for (const id of this.#rows.lettersOf(roots)) current.resolvedLetters.add(id)
    return added
  }

  /** Starts a new active memtable, because the writer has begun to materialize the current one. */
  close(): void {
    const next = new IndexedMemTable(this.#before)
    this.#current.newer = next
    this.#memTables = [...this.#memTables, next]
  }

  /** Drops the memtables that are materialized, up to commit number `upTo`. */
  drop(upTo: number): void {
    this.#memTables = this.#memTables.filter(
      (memTable, index) =>
        index === this.#memTables.length - 1 || (memTable.segments.at(-1)?.number ?? 0) > upTo,
    )
  }

  /** Number of the oldest commit here. All earlier commits are materialized. */
  get firstNumber(): number {
    return this.#first?.number ?? Number.MAX_SAFE_INTEGER
  }

  /** Size of the full states that the active memtable keeps for patched records. */
  get statesBytes(): number {
    return this.#current.statesBytes
  }

  /** Size of the memtables, and the time of their oldest commit. */
  backlog(): JournalBacklog {
    return {
      segments: this.#memTables.reduce((sum, memTable) => sum + memTable.segments.length, 0),
      bytes: this.#memTables.reduce((sum, memTable) => sum + memTable.bytes, 0),
      since: this.#first?.at,
      removed: this.#memTables.reduce((sum, memTable) => sum + memTable.removed.size, 0),
    }
  }

  /** The newest version of an actor. */
  find(address: Address): MemTableActor | undefined {
    for (let at = this.#memTables.length - 1; at >= 0; at--) {
      const memTable = this.#memTables[at]!
      const actor = memTable.get(address)
      // A removal ends the search, since older memtables can only have the removed actor.
      if (actor !== undefined || memTable.removes(address)) return actor
    }
    return undefined
  }

  indexedId(address: Address, commandId: string): IndexedId | undefined {
    for (let at = this.#memTables.length - 1; at >= 0; at--) {
      const memTable = this.#memTables[at]!
      const id = memTable.indexedId(address, commandId)
      if (id !== undefined || memTable.removes(address)) return id
    }
    return undefined
  }

  /** The ids that the commits here have moved out of the records at this address, also those of a removed actor. */
  indexedIdsOf(address: Address): IndexedId[] {
    return this.#memTables.flatMap(memTable => memTable.indexedIdsOf(address))
  }

  /** The ids that the commits here have moved out of records. */
  indexedIds(): IndexedId[] {
    const ids = this.#memTables.flatMap(memTable => memTable.keptIds())
    return ids.filter(({ address, command }) => this.indexedId(address, command.commandId) !== undefined)
  }

  /** Whether the actor's row is out of date. */
  has(address: Address): boolean {
    return this.find(address) !== undefined || this.isRemoved(address)
  }

  /**
   * Whether the rows at that address are to be ignored, because their actor was removed. A new actor may have the
   * address.
   * @param position asks only about the actor that had the address at this position
   */
  isRemoved(address: Address, position?: number): boolean {
    for (const memTable of this.#memTables) if (memTable.removes(address, position)) return true
    return false
  }

  removedRoots(): Address[] {
    return [...new Set(this.#memTables.flatMap(memTable => [...memTable.removed.keys()]))]
  }

  get hasErasure(): boolean {
    return this.#memTables.some(memTable => memTable.erasure > 0)
  }

  /**
   * Returns the time of the first commit that removed actors after the last erasure; Infinity if none did.
   * @param materialized that time as the tables have it, which may already include some of the memtables.
   */
  removedSince(materialized: number): number {
    return this.#memTables.reduce((since, memTable) => memTable.removedSinceAfter(since), materialized)
  }

  /** Returns whether an actor in the memtables has ended at or before that time. */
  hasEnded(until: number): boolean {
    return this.#memTables.some(memTable => memTable.endedSince <= until)
  }

  /** The record after the last pruned entry, if the actor's history was pruned by a commit here. */
  historyBaseOf(address: Address): KeptRecord | undefined {
    return this.#sinceRemoval(address)
      .flatMap(memTable => memTable.historyBaseOf(address) ?? [])
      .at(-1)
  }

  /** Returns the memtables from the last one that removes the address. Earlier ones describe a removed actor. */
  #sinceRemoval(address: Address): readonly MemTable[] {
    return this.#memTables.slice(
      Math.max(
        0,
        this.#memTables.findLastIndex(table => table.removes(address)),
      ),
    )
  }

  /** The newest version of each actor. */
  *actors(): IterableIterator<MemTableActor> {
    for (const memTable of this.#memTables)
      for (const actor of memTable.actors.values()) if (this.find(actor.address) === actor) yield actor
  }

  /** The segments that end after a position, oldest first. */
  segmentsAfter(position: number): MemTable['segments'] {
    return this.#memTables.flatMap(({ segments }) =>
      segments.slice(segments.findLastIndex(({ last }) => last <= position) + 1),
    )
  }

  entriesOf(address: Address): readonly EntryLocation[] {
    return this.#sinceRemoval(address).flatMap(memTable => memTable.get(address)?.entries() ?? [])
  }

  /** The actor's snapshots in the memtables, oldest first. */
  snapshotsOf(address: Address): readonly KeptSnapshot[] {
    return keptSnapshots(
      this.#sinceRemoval(address).flatMap(memTable => memTable.get(address)?.snapshots ?? []),
    )
  }

  /** In the order of their commits. */
  audit(): readonly StoredAuditRecord[] {
    return this.#memTables.flatMap(memTable => memTable.audit)
  }

  /** Oldest first, including letters that were since redriven or dropped. */
  letters(): readonly StoredLetter[] {
    return this.#memTables.flatMap(memTable => [...memTable.letters.values()])
  }

  /** Also finds a letter that was since redriven or dropped. */
  letter(id: string): StoredLetter | undefined {
    for (const { letters } of this.#memTables) {
      const letter = letters.get(id)
      if (letter !== undefined) return letter
    }
    return undefined
  }

  /** Whether a commit here has redriven or dropped the letter, which may be in the table. */
  isLetterRemoved(id: string): boolean {
    return this.#memTables.some(memTable => memTable.resolvedLetters.has(id))
  }

  /** Ids of the letters that commits here have redriven or dropped. */
  resolvedLetters(): ReadonlySet<string> {
    return new Set(this.#memTables.flatMap(memTable => [...memTable.resolvedLetters]))
  }

  /** The references to blobs that commits here have added and not released. */
  blobReferences(): BlobReference[] {
    const isReleased = ({ address, position, letter }: BlobReference) =>
      this.isLetterRemoved(letter) || this.isRemoved(address, position)
    return this.#memTables
      .flatMap(({ segments }) => segments.flatMap(blobReferencesIn))
      .filter(item => !isReleased(item))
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

  get #current(): IndexedMemTable {
    return this.#memTables.at(-1)!
  }

  get #first(): PackedSegment | undefined {
    return this.#memTables.find(memTable => memTable.segments.length > 0)?.segments[0]
  }
}

/** A memtable with indexes of due timers and retries. */
class IndexedMemTable extends MemTable {
  readonly due: Record<DueKind, DueHeap>
  /** The next memtable, whose actors shadow those in this one. */
  newer: IndexedMemTable | undefined

  constructor(before: StatesBefore) {
    super(before)
    this.due = {
      timer: new DueHeap(({ address, dueAt }) => this.#newest(address)?.index.timerDueAt === dueAt),
      retry: new DueHeap(({ address, dueAt }) => this.#newest(address)?.index.retryDueAt === dueAt),
    }
  }

  override add(segment: PackedSegment, contents: SegmentContents): Address[] {
    const added = super.add(segment, contents)
    for (const { record, index } of contents.records) {
      this.due.timer.add(record.address, index.timerDueAt)
      this.due.retry.add(record.address, index.retryDueAt)
    }
    return added
  }

  /** Returns the actor in this memtable, unless a newer memtable has it too or removes it. */
  #newest(address: Address): MemTableActor | undefined {
    for (let later = this.newer; later !== undefined; later = later.newer)
      if (later.actors.has(address) || later.removes(address)) return undefined
    return this.get(address)
  }
}

/**
 * Min-heap of due times for the actors in a memtable. Deletion is lazy: an updated actor is pushed again, and outdated
 * items are dropped when they reach the top.
 */
class DueHeap {
  readonly #items = new TinyQueue<DueActor>([], (a, b) => (isBefore(a, b) ? -1 : 1))
  readonly #isCurrent: (item: DueActor) => boolean

  /** @param isCurrent whether the actor is still due at the item's time. */
  constructor(isCurrent: (item: DueActor) => boolean) {
    this.#isCurrent = isCurrent
  }

  add(address: Address, dueAt: number | undefined): void {
    if (dueAt !== undefined && dueAt !== Number.POSITIVE_INFINITY) this.#items.push({ address, dueAt })
  }

  peek(): DueActor | undefined {
    while (this.#items.length > 0 && !this.#isCurrent(this.#items.peek()!)) this.#items.pop()
    return this.#items.peek()
  }

  /** Up to `limit` actors that are due by `until`, earliest first. Does not remove them. */
  upTo(until: number, limit: number): DueActor[] {
    const found = new Map<Address, DueActor>()
    while (found.size < limit) {
      const next = this.peek()
      if (next === undefined || next.dueAt > until) break
      // The heap may have several items for one actor. `found` keeps one of them, which is pushed back below.
      found.set(next.address, next)
      this.#items.pop()
    }
    for (const item of found.values()) this.#items.push(item)
    return [...found.values()]
  }
}

/** The order used by all journal implementations: earliest first, then by address. */
export function isBefore(a: DueActor, b: DueActor): boolean {
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.address < b.address)
}
