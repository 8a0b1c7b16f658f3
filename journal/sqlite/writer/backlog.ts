/**
 * What the writer has still to settle: one generation that fills with each commit, and at most one that is being
 * settled, slice by slice.
 *
 * Invariants: a slice counts once its transaction is through; between them the two generations hold no more than
 * twice the limits on what is unsettled.
 */

import type { Limits } from '../../../actors/limits.js'
import { contentsOf, type PackedSegment } from '../../segment/segment.js'
import { MemTable, type StatesBefore, type UnsettledActor } from '../mem-table.js'
import type { RemovalStep, RowRemoval } from './row-removal.js'
import { ACTORS_AT_ONCE, type Settler } from './settler.js'

export type JournalLimits = Pick<
  Limits,
  | 'unsettledSegmentsMax'
  | 'unsettledBytesMax'
  | 'unsettledSharedBytesMax'
  | 'unsettledStatesBytesMax'
  | 'settleSliceEntriesMax'
  | 'walBytesMax'
  | 'walPauseBytesMax'
  | 'markSyncCommitsMax'
  | 'writerAnswerMsMax'
  | 'addressFilterBytesMax'
  | 'copyHeldCommitsMax'
  | 'copyHeldBytesMax'
  | 'copyHeldMs'
  | 'copyHeldInPauseMs'
  | 'compactFreeBytesMin'
  | 'compactInPlaceBytesMax'
>

export type BacklogLimits = Pick<
  Limits,
  | 'unsettledSegmentsMax'
  | 'unsettledBytesMax'
  | 'unsettledSharedBytesMax'
  | 'unsettledStatesBytesMax'
  | 'settleSliceEntriesMax'
>

/** Roots that one generation removes: until it is settled, each costs counts a look at its row. */
const REMOVED_MAX = 4_096

interface Settling {
  readonly memTable: MemTable
  readonly actors: readonly UnsettledActor[]
  /** The first `stepsBefore` are done before the actors are written, the others after. */
  readonly steps: readonly RemovalStep[]
  readonly stepsBefore: number
  /** Actors and steps to have done for each commit that comes: done by the time the filling generation is about half full. */
  readonly share: number
  readonly place: Place
}

/** How far settling has come: the actor that is next, where in its entries; and of it and those after it whose rows are written. */
interface Place {
  readonly step: number
  readonly actor: number
  readonly entry: number
  readonly numbers: readonly number[]
}

/** What a slice comes to, once its transaction is through. */
export type Progress = Place | 'finished'

export class Backlog {
  readonly #limits: BacklogLimits
  readonly #journals: () => number
  readonly #before: StatesBefore
  #filling: MemTable
  #settling: Settling | undefined

  /** @param settled an actor's state as its row has it; @param journals how many share the bound of a process now */
  constructor(limits: BacklogLimits, settled: StatesBefore['settled'], journals: () => number) {
    this.#limits = limits
    this.#journals = journals
    this.#before = { older: address => this.#settling?.memTable.get(address), settled }
    this.#filling = new MemTable(this.#before)
  }

  add(segment: PackedSegment): void {
    this.#filling.add(segment, contentsOf(segment))
  }

  /** Commits that become rows apart from what is here, where there is nothing. */
  generationOf(segments: readonly PackedSegment[]): MemTable {
    const memTable = new MemTable(this.#before)
    for (const segment of segments) memTable.add(segment, contentsOf(segment))
    return memTable
  }

  get isEmpty(): boolean {
    return this.#settling === undefined && this.#filling.segments.length === 0
  }

  /** Whether nothing more should come before what there is begins to be settled. */
  get isFull(): boolean {
    const { segments, bytes, statesBytes, removed } = this.#filling
    const { unsettledSegmentsMax, unsettledBytesMax, unsettledStatesBytesMax, unsettledSharedBytesMax } =
      this.#limits
    const journals = this.#journals()
    return (
      segments.length >= unsettledSegmentsMax ||
      bytes >= unsettledBytesMax ||
      removed.size >= REMOVED_MAX ||
      statesBytes >= unsettledStatesBytesMax ||
      (journals > 1 && bytes + statesBytes >= unsettledSharedBytesMax / journals)
    )
  }

  get isSettling(): boolean {
    return this.#settling !== undefined
  }

  /** Whether settling has fallen behind the commits that came meanwhile. */
  get isBehind(): boolean {
    if (this.#settling === undefined) return false
    const { share, place } = this.#settling
    return place.actor + place.step < share * this.#filling.segments.length
  }

  /** What fills is to be settled from now on; nothing else may be under way. */
  begin(removal: RowRemoval): void {
    const memTable = this.#filling
    this.#filling = new MemTable(this.#before)
    const actors = memTable.keptActors()
    const removals = removal.removals(memTable)
    const steps = [...removals, ...removal.prunings(memTable)]
    const commits = Math.max(1, Math.floor(memTable.segments.length / 2))
    const place = { step: 0, actor: 0, entry: 0, numbers: [] }
    const share = Math.ceil((actors.length + steps.length) / commits)
    this.#settling = { memTable, actors, steps, stepsBefore: removals.length, share, place }
  }

  /** Writes the next rows, of about `settleSliceEntriesMax` entries; within a transaction, after which `settled` is due. */
  settle(settler: Settler): Progress {
    const { memTable, actors, steps, stepsBefore, place } = this.#settling!
    let { step, actor: at, entry, numbers } = place
    let room = this.#limits.settleSliceEntriesMax
    const stepUpTo = (end: number) => {
      while (step < end && room > 0) {
        const { rows, isDone } = steps[step]!()
        room -= rows + 1
        if (isDone) step++
      }
    }
    stepUpTo(stepsBefore)
    for (let actor = actors[at]; actor !== undefined; actor = actors[at]) {
      if (room <= 0) return { step, actor: at, entry, numbers }
      if (numbers.length === 0) {
        numbers = settler.writeActors(actors.slice(at, at + ACTORS_AT_ONCE))
        room -= numbers.length
      }
      const from = entry
      if (entry < actor.entryCount) entry = settler.writePage(numbers[0]!, actor, entry)
      room -= entry - from
      if (entry < actor.entryCount) continue
      at++
      entry = 0
      numbers = numbers.slice(1)
    }
    stepUpTo(steps.length)
    if (step < steps.length) return { step, actor: at, entry, numbers }
    settler.finish(memTable)
    return 'finished'
  }

  /** The transaction is through. Answers the number of the last commit that is in rows now, if this was the end of it. */
  settled(progress: Progress): number | undefined {
    const settling = this.#settling!
    if (progress !== 'finished') {
      this.#settling = { ...settling, place: progress }
      return undefined
    }
    this.#settling = undefined
    return settling.memTable.segments.at(-1)?.number
  }
}
