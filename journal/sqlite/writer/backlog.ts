/**
 * The writer's memtables: an active one that receives commits, and at most one that is being materialized in slices.
 *
 * Invariants: a slice counts only once its transaction has committed. Together the two memtables hold at most twice the
 * `unsettled…Max` limits.
 */

import type { Limits } from '../../../actors/limits/limits.js'
import { contentsOf, type PackedSegment } from '../../segment/segment.js'
import { MemTable, type StatesBefore } from '../memtable/memtable.js'
import { GROUP_ROWS_MAX } from './grouped-insert.js'
import type { Materializer } from './materializer.js'
import { RowQueue } from './row-queue.js'
import type { RemovalStep } from './row-removal.js'

/** Bytes of commits that may wait to be materialized; beyond that, a commit materializes first. The file keeps their space. */
export const BACKLOG_BYTES_MAX = 6 * 1024 * 1024

export type JournalLimits = Pick<
  Limits,
  | 'unsettledSegmentsMax'
  | 'unsettledSharedBytesMax'
  | 'unsettledStatesBytesMax'
  | 'settleSliceEntriesMax'
  | 'walBytesMax'
  | 'walPauseBytesMax'
  | 'markSyncCommitsMax'
  | 'copyHeldCommitsMax'
  | 'copyHeldBytesMax'
  | 'copyHeldMs'
  | 'compactFreeBytesMin'
  | 'compactInPlaceBytesMax'
  | 'blobUnusedMs'
  | 'auditRetainMs'
>

export type BacklogLimits = Pick<
  Limits,
  'unsettledSegmentsMax' | 'unsettledSharedBytesMax' | 'unsettledStatesBytesMax' | 'settleSliceEntriesMax'
>

/**
 * Removed roots at which materialization begins if the writer is free, and at which commits wait for it. Until then,
 * each adds a row lookup to every count.
 */
const REMOVED_DUE = 512
const REMOVED_MAX = 16_384

/** The longest slice, in multiples of `settleSliceEntriesMax`. */
const SLICE_PARTS_MAX = 16

/**
 * Under load a memtable is written evenly while the next one fills from the first to the second of these fractions. Before
 * that, rows are prepared. A faster pace would delay commits, with the writer idle afterwards.
 */
const PACE_FROM = 0.05
const PACE_TO = 0.85

/** An actor's columns and index entries, besides its record. */
const ACTOR_ROW_BYTES = 512

interface Materializing {
  readonly memTable: MemTable
  readonly rows: RowQueue
  /** The first `stepsBefore` are done before the actors are written, the others after. */
  readonly steps: readonly RemovalStep[]
  readonly stepsBefore: number
  readonly cursor: Cursor
}

/** The numbers of steps and rows that are done. */
interface Cursor {
  readonly step: number
  readonly row: number
}

/** The result of a slice; valid once its transaction has committed. */
export type Progress = Cursor | 'finished'

export class Backlog {
  readonly #limits: BacklogLimits
  readonly #journals: () => number
  readonly #before: StatesBefore
  #active: MemTable
  #materializing: Materializing | undefined

  /**
   * @param materialized reads an actor's state from its row
   * @param journals the number of journals that currently share the process-wide limit
   */
  constructor(limits: BacklogLimits, materialized: StatesBefore['materialized'], journals: () => number) {
    this.#limits = limits
    this.#journals = journals
    this.#before = { older: address => this.#materializing?.memTable.get(address), materialized }
    this.#active = new MemTable(this.#before)
  }

  add(segment: PackedSegment): void {
    this.#active.add(segment, contentsOf(segment))
  }

  /** A separate memtable for commits that are materialized immediately. The backlog must be empty. */
  memTableOf(segments: readonly PackedSegment[]): MemTable {
    const memTable = new MemTable(this.#before)
    for (const segment of segments) memTable.add(segment, contentsOf(segment))
    return memTable
  }

  get isEmpty(): boolean {
    return this.#materializing === undefined && this.#active.segments.length === 0
  }

  /**
   * A generous estimate of the bytes that the rows of both memtables take: a history as JSON is larger than its
   * segments.
   */
  get rowBytes(): number {
    return rowBytesOf(this.#active) + (this.#materializing ? rowBytesOf(this.#materializing.memTable) : 0)
  }

  /** Whether materialization must begin before more commits are added. */
  get isFull(): boolean {
    return this.#fill >= 1 || (!this.isMaterializing && this.#active.removed.size >= REMOVED_DUE)
  }

  /** The size of the active memtable, as a fraction of the nearest limit. */
  get #fill(): number {
    const { segments, bytes, statesBytes, removed } = this.#active
    const limits = this.#limits
    const journals = this.#journals()
    return Math.max(
      segments.length / limits.unsettledSegmentsMax,
      bytes / BACKLOG_BYTES_MAX,
      removed.size / REMOVED_MAX,
      statesBytes / limits.unsettledStatesBytesMax,
      journals > 1 ? ((bytes + statesBytes) * journals) / limits.unsettledSharedBytesMax : 0,
    )
  }

  get isMaterializing(): boolean {
    return this.#materializing !== undefined
  }

  /** Whether materialization lags its pace. */
  get isBehind(): boolean {
    return this.#materializing !== undefined && this.#isBehindAt(this.#materializing.cursor)
  }

  #isBehindAt({ step, row }: Cursor): boolean {
    const { rows, steps } = this.#materializing!
    const due = (this.#fill - PACE_FROM) / (PACE_TO - PACE_FROM)
    return rows.actorsBefore(row) + step < (rows.actorCount + steps.length) * due
  }

  /** Whether rows are still to be deleted. Counts and the cleaner wait for that. */
  get hasRemovals(): boolean {
    const memTable = this.#materializing?.memTable
    return this.#active.removed.size + (memTable ? memTable.removed.size + memTable.bases.size : 0) > 0
  }

  /** Freezes the active memtable for materialization. No other may be in progress. */
  begin(materializer: Materializer): void {
    const { removal } = materializer
    const memTable = this.#active
    this.#active = new MemTable(this.#before)
    const rows = new RowQueue(memTable.keptActors(), materializer.preparer)
    const removals = removal.removals(memTable)
    const steps = [
      ...removals,
      ...removal.prunings(memTable),
      ...materializer.idSteps(memTable),
      ...materializer.segmentSteps(memTable),
    ]
    const cursor = { step: 0, row: 0 }
    this.#materializing = { memTable, rows, steps, stepsBefore: removals.length, cursor }
  }

  /** Prepares rows until `isAwaited`, at most those of the longest slice. Returns whether more could be prepared. */
  prepare(isAwaited: () => boolean): boolean {
    const { rows } = this.#materializing!
    while (rows.cost < SLICE_PARTS_MAX * this.#limits.settleSliceEntriesMax && rows.prepareNext())
      if (isAwaited()) return true
    return false
  }

  /** Writes rows for about `entriesMax` entries. Call it in a transaction, and `materialized` after that. */
  materialize(
    materializer: Materializer,
    entriesMax: number,
    cursor = this.#materializing!.cursor,
  ): Progress {
    const { memTable, rows, steps, stepsBefore } = this.#materializing!
    let { step, row } = cursor
    let budget = entriesMax
    const stepUpTo = (end: number) => {
      while (step < end && budget > 0) {
        const done = steps[step]!()
        budget -= done.rows + 1
        if (done.isDone) step++
      }
    }
    stepUpTo(stepsBefore)
    while (!rows.endsAt(row)) {
      if (budget <= 0) return { step, row }
      const group = rows.from(row, GROUP_ROWS_MAX, budget)
      materializer.write(group)
      for (const { cost } of group) budget -= cost
      row += group.length
    }
    stepUpTo(steps.length)
    if (step < steps.length) return { step, row }
    materializer.finish(memTable)
    return 'finished'
  }

  /**
   * As `materialize`, but goes on while it is behind or has time. Each transaction writes the pages that it changed,
   * and many rows share pages of the indexes.
   */
  materializeLong(materializer: Materializer, hasTime: () => boolean): Progress {
    const entriesMax = this.#limits.settleSliceEntriesMax
    let progress = this.materialize(materializer, entriesMax)
    for (let parts = 1; parts < SLICE_PARTS_MAX && progress !== 'finished'; parts++) {
      if (!hasTime() && !this.#isBehindAt(progress)) break
      progress = this.materialize(materializer, entriesMax, progress)
    }
    return progress
  }

  /** Records a committed slice. If it was the last, returns the number of the last materialized commit. */
  materialized(progress: Progress): number | undefined {
    const materializing = this.#materializing!
    if (progress !== 'finished') {
      materializing.rows.dropBefore(progress.row)
      this.#materializing = { ...materializing, cursor: progress }
      return undefined
    }
    this.#materializing = undefined
    return materializing.memTable.segments.at(-1)?.number
  }
}

function rowBytesOf(memTable: MemTable): number {
  const entriesBytes = memTable.segments.reduce((sum, { entries }) => sum + entries.length, 0)
  const recordsBytes = Math.max(memTable.bytes - entriesBytes, memTable.statesBytes)
  return 2 * entriesBytes + recordsBytes + memTable.keptActors().length * ACTOR_ROW_BYTES
}
