/**
 * The one that writes: commits, each chained to the one before, and the rows that are made of them. It owns the
 * writing connection, the high-water mark, and the write-ahead log's length.
 *
 * Invariants: a commit is one transaction and one sync; rows are only made of commits that whoever asked knows to
 * be durable; the mark is never ahead of what is on the disk. Settling only says again what segments say: losing
 * it loses nothing, so it is never synced, and what there is no room for is left.
 */

import { isJournalFull } from '../../../actors/errors.js'
import { clearErasureMark } from '../../compaction/file-space.js'
import { syncFile } from '../../files/directory.js'
import { HighWaterFile } from '../../files/high-water.js'
import type { JournalPlace } from '../../journal-place.js'
import { type PackedSegment, type Segment, sealSegment } from '../../segment/segment.js'
import { type Connection, type Durability, translated } from '../database.js'
import { FingerprintTable } from '../fingerprint-table.js'
import { endOf, readSettled, unsettledSegments } from '../load.js'
import type { MemTable } from '../mem-table.js'
import { PlaceFact } from '../place-fact.js'
import { SegmentTable } from '../segment-table.js'
import { SettledStates } from '../settled-states.js'
import { AttributeRows } from './attribute-rows.js'
import { Backlog, type JournalLimits, type Progress } from './backlog.js'
import { KindRows } from './kind-rows.js'
import { KindWalk } from './kind-walk.js'
import { LetterRows } from './letter-rows.js'
import type { MaintenanceTask, Report } from './orders.js'
import { SegmentCleaner } from './segment-cleaner.js'
import { Settler } from './settler.js'
import { WriteAheadLog } from './write-ahead-log.js'

/** Of what was not settled when it began: a few milliseconds' worth. */
const SEGMENTS_READ_AT_ONCE = 2

export interface WriterDeps {
  readonly db: Connection
  readonly journal: string
  readonly highWater: string
  readonly durability: Durability
  readonly limits: JournalLimits
  readonly tell: (report: Report) => void
  /** How many journals there are in the process now, each with a writer like this. Absent: this one. */
  readonly journals?: () => number
}

export class Writer {
  readonly #deps: WriterDeps
  readonly #segments: SegmentTable
  readonly #fingerprints: FingerprintTable
  readonly #cleaner: SegmentCleaner
  readonly #attributes: AttributeRows
  readonly #settler: Settler
  readonly #kinds: KindRows
  readonly #kindWalk: KindWalk
  readonly #backlog: Backlog
  readonly #wal: WriteAheadLog
  readonly #mark: HighWaterFile
  readonly #insert: (segments: readonly Segment[], place: JournalPlace | undefined) => void
  readonly #insertSettled: (
    segments: readonly Segment[],
    memTable: MemTable,
    place: JournalPlace | undefined,
  ) => void
  readonly #settleSlice: () => Progress
  readonly #cleanSlice: () => boolean
  /** Number of the last commit that is in rows. */
  #settled: number
  /** `#settled` when the cleaner's running pass began, and when its last complete pass did. */
  #cleaning: number | undefined
  #cleaned = -1
  /** The commit up to which a compaction waits for removals. */
  #compactsUpTo: number | undefined
  #end: ReturnType<typeof endOf>
  /** What was not settled when this began, and came since, as far as it is not read: the first commits do not wait for it. */
  #unread: IterableIterator<Segment> | undefined
  #synced: Durability
  /** There was no room for rows: nothing is settled of itself until someone asks again. */
  #isStalled = false
  /** Someone asked for everything to be settled, and for the pause to be used. */
  #isPause = false

  constructor(deps: WriterDeps) {
    const { db, journal, highWater, durability, limits } = deps
    this.#deps = deps
    this.#segments = new SegmentTable(db, journal)
    this.#fingerprints = new FingerprintTable(db)
    const letters = new LetterRows(db)
    this.#cleaner = new SegmentCleaner(db, this.#segments, damage => deps.tell({ kind: 'damaged', damage }))
    this.#cleanSlice = db.transaction(() => this.#cleaner.slice()).immediate
    this.#settled = readSettled(db).number
    this.#attributes = new AttributeRows(db)
    const kinds = new KindRows(db)
    this.#kinds = kinds
    this.#kindWalk = new KindWalk(db, kinds)
    this.#settler = new Settler(db, letters, kinds)
    const states = new SettledStates(db)
    this.#backlog = new Backlog(limits, address => states.find(address), deps.journals ?? (() => 1))
    this.#wal = new WriteAheadLog(db, journal, limits)
    const placeFact = new PlaceFact(db)
    this.#insert = db.transaction((segments: readonly Segment[], place: JournalPlace | undefined) => {
      for (const segment of segments) this.#segments.insert(segment)
      if (place !== undefined) placeFact.write(place)
    }).immediate
    this.#insertSettled = db.transaction(
      (segments: readonly Segment[], memTable: MemTable, place: JournalPlace | undefined) => {
        for (const segment of segments)
          if (this.#settler.keepsRecords) this.#segments.insert(segment)
          else this.#segments.insertSettled(segment)
        if (place !== undefined) placeFact.write(place)
        this.#settler.writeAll(memTable)
      },
    ).immediate
    this.#settleSlice = db.transaction(() => this.#backlog.settle(this.#settler)).immediate
    this.#synced = durability
    this.#unread = unsettledSegments(db, this.#segments)
    this.#end = endOf(this.#segments.newest())
    this.#mark = new HighWaterFile(highWater, this.#end, limits.markSyncCommitsMax)
  }

  /**
   * Writes commits, each after the one before, as one transaction.
   * @param place where the journal stands with the last of them, when it moves.
   * @throws SetupError `JournalFull` and others: nothing of them was written.
   */
  commit(packed: readonly PackedSegment[], place: JournalPlace | undefined): void {
    // Whoever asked does not know of this one yet: a pause must not go on with it.
    this.#isPause = false
    if (this.#unread === undefined) this.#makeRoom()
    const segments = this.#sealed(packed)
    this.#sync(this.#deps.durability)
    this.#insert(segments, place)
    this.#end = endOf(segments.at(-1))
    if (this.#deps.durability === 'full') this.#markEnd()
    this.#deps.tell({ kind: 'committed', number: this.#end.number })
    this.#afterCommit(() => {
      // What is read on is read from the file, where they are all.
      const isRead = this.#unread === undefined
      for (const segment of segments) {
        if (isRead) this.#backlog.add(segment)
        else if (this.#unread !== undefined) this.#readOn()
        if (this.#unread === undefined) this.#keepUp()
      }
    })
  }

  /**
   * The same for a run of commits nobody waits for, which become rows at once: what several of them say of an actor is
   * written once, and records that are rows already are not written besides. Where there is no room for rows, they are
   * written as others are.
   */
  commitAsRows(packed: readonly PackedSegment[], place: JournalPlace | undefined): void {
    this.#asFarAsThereIsRoom(() => this.#settleAll())
    if (this.#unread !== undefined || !this.#backlog.isEmpty) return this.commit(packed, place)
    const segments = this.#sealed(packed)
    this.#sync('normal')
    try {
      this.#insertSettled(segments, this.#backlog.generationOf(segments), place)
    } catch (error) {
      this.#kinds.forget()
      if (!isJournalFull(translated(error, this.#deps.journal))) throw error
      return this.commit(packed, place)
    }
    this.#end = endOf(segments.at(-1))
    const { number } = this.#end
    this.#deps.tell({ kind: 'committed', number })
    this.#noteSettled(number)
    this.#afterCommit()
  }

  /** What fails there has not failed the commit: the next one is refused. */
  #afterCommit(work = () => {}): void {
    try {
      work()
      if (this.#wal.isLong) this.#checkpoint()
    } catch (error) {
      this.#deps.tell({ kind: 'failed', error })
    }
  }

  #sealed(packed: readonly PackedSegment[]): readonly Segment[] {
    let end = this.#end
    return packed.map(one => {
      const { number, position } = end
      if (one.number !== number + 1 || one.first !== position + 1)
        throw new Error(
          `commit ${one.number} begins at position ${one.first}: expected ${number + 1} at ${position + 1}`,
        )
      const segment = sealSegment(one, end.hash)
      end = endOf(segment)
      return segment
    })
  }

  /** Everything so far is to be settled, by `work` as there is time. */
  settle(): void {
    this.#isStalled = false
    this.#isPause = true
    if (this.#unread === undefined && !this.#backlog.isSettling) this.#begin()
  }

  /**
   * Does a slice of what is to be settled, a few milliseconds' worth. Answers whether there is more to do.
   * @throws SetupError `JournalFull` when there is no room for rows; they are left until someone asks again.
   */
  work(): boolean {
    if (this.#isStalled) return false
    if (this.#unread !== undefined) {
      this.#readOn()
      return true
    }
    if (this.#backlog.isSettling) {
      this.#isStalled = true
      this.#slice()
      this.#isStalled = false
      return true
    }
    if (this.#isPause && !this.#backlog.isEmpty) {
      this.#begin()
      return true
    }
    if (this.#clean()) return true
    if (!this.#kindWalk.isDone) {
      this.#isStalled = true
      this.#walkOn()
      this.#isStalled = false
      return true
    }
    if (!this.#isPause) return false
    this.#isPause = false
    this.#mark.sync()
    if (this.#wal.isWorthAPause) this.#checkpoint()
    return false
  }

  /** @throws SetupError */
  run(maintenanceTask: MaintenanceTask): number {
    if (maintenanceTask.kind === 'vacuum') return this.#vacuum(maintenanceTask.upTo)
    // What is made of commits can be made again.
    this.#sync(maintenanceTask.kind === 'attributes' ? 'normal' : this.#deps.durability)
    return this.#deps.db.transaction(() => this.#do(maintenanceTask)).immediate()
  }

  beginCompaction(upTo: number): void {
    this.#isStalled = false
    this.#compactsUpTo = upTo
  }

  endCompaction(): void {
    this.#compactsUpTo = undefined
    this.#settler.keepsRecords = false
  }

  /** Ends without settling, because another writer continues. */
  release(): void {
    this.#mark.close()
  }

  /** Settles what there is room for, empties the write-ahead log, and lets go of the mark. */
  close(): void {
    try {
      // Without room for rows the segments are still there, and whoever opens it next settles them.
      this.#asFarAsThereIsRoom(() => this.#settleAll())
      this.#checkpoint()
    } finally {
      this.#mark.close()
    }
  }

  #do(maintenanceTask: Exclude<MaintenanceTask, { kind: 'vacuum' }>): number {
    switch (maintenanceTask.kind) {
      case 'catch-up':
        return 0
      case 'attributes':
        return this.#attributes.enter(maintenanceTask.entry)
      case 'fingerprint':
        return this.#fingerprints.record(
          maintenanceTask.type,
          maintenanceTask.version,
          maintenanceTask.fingerprint,
        )
    }
  }

  /** Full again before what was full is settled, in spite of its shares: whoever commits waits for the rest. */
  #makeRoom(): void {
    if (!this.#backlog.isFull) return
    while (this.#backlog.isSettling) this.#slice()
    this.#begin()
  }

  #keepUp(): void {
    this.#asFarAsThereIsRoom(() => {
      while (this.#backlog.isBehind) this.#slice()
    })
  }

  #settleAll(): void {
    while (this.#unread !== undefined) this.#readOn()
    while (!this.#backlog.isEmpty) {
      if (!this.#backlog.isSettling) this.#begin()
      while (this.#backlog.isSettling) this.#slice()
    }
  }

  /** Reads more than a commit adds: the end is reached. */
  #readOn(): void {
    for (let count = 0; count < SEGMENTS_READ_AT_ONCE; count++) {
      const { value, done } = this.#unread!.next()
      if (done === true) {
        this.#unread = undefined
        return
      }
      this.#backlog.add(value)
    }
  }

  #walkOn(): void {
    this.#sync('normal')
    if (this.#rows(this.#deps.db.transaction(() => this.#kindWalk.next()).immediate)) this.#kindWalk.ended()
    if (this.#wal.isLong) this.#checkpoint()
  }

  #begin(): void {
    if (this.#backlog.isEmpty) return
    this.#backlog.begin(this.#settler.removal)
    this.#deps.tell({ kind: 'begun' })
  }

  #slice(): void {
    this.#sync('normal')
    const number = this.#backlog.settled(this.#rows(this.#settleSlice))
    if (number !== undefined) this.#noteSettled(number)
  }

  #noteSettled(number: number): void {
    this.#settled = number
    this.#deps.tell({ kind: 'settled', number })
  }

  /** Does a slice of the cleaner's work, and tells a waiting compaction when that is done. Returns whether there was any. */
  #clean(): boolean {
    if (this.#compactsUpTo !== undefined && this.#cleaned >= this.#compactsUpTo) {
      this.#compactsUpTo = undefined
      this.#settler.keepsRecords = true
      this.#deps.tell({ kind: 'cleaned' })
    }
    if (this.#settler.keepsRecords || this.#cleaned === this.#settled) return false
    if (this.#cleaning === undefined && !this.#cleaner.hasWork) {
      this.#cleaned = this.#settled
      return true
    }
    this.#cleaning ??= this.#settled
    this.#sync('normal')
    try {
      if (this.#cleanSlice()) {
        this.#cleaned = this.#cleaning
        this.#cleaning = undefined
        this.#deps.tell({ kind: 'freed' })
      }
    } catch (error) {
      this.#isStalled = true
      this.#cleaner.rewind()
      throw error
    }
    if (this.#wal.isLong) this.#checkpoint()
    return true
  }

  #vacuum(upTo: number): number {
    const { db } = this.#deps
    db.exec('VACUUM')
    if (!this.#wal.empty()) return 0
    // A log whose truncation is lost in a power failure would bring the bytes back.
    syncFile(`${db.name}-wal`)
    clearErasureMark(db, upTo)
    return 1
  }

  /** A transaction that writes rows of actors. */
  #rows<Result>(write: () => Result): Result {
    try {
      return write()
    } catch (error) {
      this.#kinds.forget()
      throw error
    }
  }

  #asFarAsThereIsRoom(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (!isJournalFull(translated(error, this.#deps.journal))) throw error
    }
  }

  /** What the next transactions wait for. */
  #sync(durability: Durability): void {
    if (this.#synced === durability) return
    this.#deps.db.pragma(`synchronous = ${durability}`)
    this.#synced = durability
  }

  #checkpoint(): void {
    if (this.#wal.empty()) this.#markEnd()
  }

  /** After this, a journal that does not reach as far is known to have lost something. */
  #markEnd(): void {
    try {
      this.#mark.write(this.#end)
    } catch (error) {
      // The commit is durable all the same; the mark lags, which is always safe.
      this.#deps.tell({ kind: 'damaged', damage: { what: 'high-water', reason: String(error) } })
    }
  }
}
