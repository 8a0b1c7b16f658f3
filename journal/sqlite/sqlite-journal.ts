/**
 * The journal in one SQLite file: segments are the truth, rows are made from them in the background.
 *
 * A commit is one transaction, and one sync, that writes its segment; `append` resolves after it. The writing is
 * done in writer/, here or in a thread of its own; this class asks for it, hears how it went, and answers.
 *
 * Invariants: while a commit is on its way every answer is as of the one before; what is in rows already and not
 * known to be is hidden by what is unsettled here; a reader (`readOnly`) writes nothing and sees what was durable
 * when it asked.
 */

import type { Address } from '../../actors/address.js'
import type { Command } from '../../actors/command.js'
import type { Commit, InboxPosition, Loss } from '../../actors/commit.js'
import { SetupError } from '../../actors/errors.js'
import type {
  ActorCount,
  AttributesEntered,
  AttributesEntry,
  BackedUp,
  CommitEvents,
  Compacted,
  DueActor,
  EndedActor,
  Journal,
  KeptLetter,
  ListedActor,
  ListFilter,
  ListQuery,
  LogPosition,
  Shares,
  StoredCommit,
  StoredRecord,
  WorkCursor,
} from '../../actors/journal.js'
import { limits } from '../../actors/limits.js'
import type { ActorRecord } from '../../actors/record.js'
import { backupJournal, type CopyOptions } from '../backup/backup.js'
import { checkCommit } from '../commit-check.js'
import { replaceByCopy } from '../compaction/compact-copy.js'
import { Compaction } from '../compaction/compaction.js'
import { fileSpace, hasErasureMark } from '../compaction/file-space.js'
import { directoryBytes, type JournalFiles } from '../files/directory.js'
import type { HighWaterMark } from '../files/high-water.js'
import { type JournalPlace, nowhere, placeAfter } from '../journal-place.js'
import { atOnce } from '../query.js'
import { packSegment, pendingBytes, type SegmentStub, tailOf, unpackPending } from '../segment/segment.js'
import type { Damage } from './actor-table.js'
import { ActorsWithWork } from './actors-with-work.js'
import type { CommitFlight, MadeCommit } from './commit-flight.js'
import { CopyLag } from './copy-lag.js'
import { type Connection, translating } from './database.js'
import { keptCommits } from './kept-commits.js'
import { endOf, readSettled } from './load.js'
import { Tables } from './tables.js'
import type { DueKind } from './unsettled.js'
import type { JournalLimits } from './writer/backlog.js'
import type { MaintenanceTask, Report, Writing } from './writer/orders.js'

/** What a journal works on, and how to let go of it. */
export interface OpenedFiles {
  readonly files: JournalFiles
  readonly db: Connection
  /** Closes the connection and opens the file that has the journal's name now. */
  reconnect(): Connection
  readonly wasKilled: boolean
  /** Of a log that has its commits, written by a thread. */
  readonly isCopy: boolean
  readonly limits: JournalLimits
  readonly onDamage: (damage: Damage) => void
  /**
   * Once the tail is known to be whole: checks it against the high-water mark, and begins to write; a reader gets
   * nothing to write with.
   * @throws SetupError `JournalTruncated`.
   */
  begin(tell: (report: Report) => void): Writing | undefined
  close(): void
}

export class SqliteJournal implements Journal {
  readonly #opened: OpenedFiles
  readonly #writing: Writing | undefined
  readonly #compaction: Compaction | undefined
  #tables: Tables
  #end: Omit<HighWaterMark, 'hash'> = endOf(undefined)
  #flight: CommitFlight | undefined
  readonly #lag: CopyLag
  /** Why nothing can be written any more. */
  #failure: unknown
  #dataVersion: unknown
  #place: JournalPlace = nowhere
  #isOpen = true
  readonly historyFrom: number

  /** Use `openJournal`, which checks first. */
  constructor(opened: OpenedFiles) {
    this.#opened = opened
    const { db, files, limits, onDamage } = opened
    this.#tables = new Tables(db, onDamage, limits)
    this.historyFrom = (this.#tables.segments.base()?.last ?? 0) + 1
    this.#lag = new CopyLag(limits)
    // Of one state of the file: beside a reader that opens, a writer may be at work.
    db.transaction(() => this.#load())()
    this.#writing = opened.begin(report => this.#hear(report))
    this.#compaction =
      this.#writing &&
      new Compaction({
        files,
        limits,
        writing: this.#writing,
        end: () => this.#end.number,
        space: () => fileSpace(this.#tables.db),
        hasErasure: () => this.hasErasure,
        settle: () => this.settle(),
        replace: directory => this.#replaceFile(directory),
        onFailed: error => onDamage({ what: 'compaction', reason: (error as Error).message }),
      })
    if (this.hasErasure) this.#compaction?.runIfDue()
  }

  get position(): number {
    return this.#read(() => this.#end.position)
  }

  get wasKilled(): boolean {
    return this.#opened.wasKilled
  }

  append(commit: Commit, at?: LogPosition): Promise<void> {
    if (at !== undefined && this.#opened.isCopy) return this.#copy(commit, at)
    return new Promise((landed, lost) => {
      if (this.#flight !== undefined)
        throw new Error(
          `a commit begins at position ${commit.first} while that at ${this.#flight.segment.first} is on its way`,
        )
      const writing = this.#writer()
      const made = this.#made(commit, at)
      this.#flight = { ...made, landed, lost }
      try {
        writing.commit(made.segment, made.place === this.#place ? undefined : made.place, false)
      } catch (error) {
        this.#flight = undefined
        throw error
      }
    })
  }

  /** Known at once: the log has it. It is written soon, and read again from there when the process ends before. */
  async #copy(commit: Commit, at: LogPosition): Promise<void> {
    const writing = this.#writer()
    if (this.#lag.isLong && this.#failure === undefined) {
      writing.write()
      await this.#lag.shorter()
    }
    const made = this.#made(commit, at)
    writing.commit(made.segment, made.place, true)
    this.#lag.sent(made.segment)
    this.#know(made)
    if (this.#tables.unsettled.statesBytes >= this.#opened.limits.unsettledStatesBytesMax) writing.write()
  }

  #made(commit: Commit, at: LogPosition | undefined): MadeCommit {
    if (this.#failure !== undefined) throw this.#failure
    checkCommit(commit, this.#end.position, id => this.#tables.letters.find(id) !== undefined)
    const before = (address: Address) => this.#tables.unsettled.find(address)?.stateAt
    const segment = packSegment(this.#end.number + 1, commit, before)
    return { segment, commit, place: placeAfter(this.#place, commit, at) }
  }

  pending(): readonly Command[] {
    return this.#read(() => {
      const newest = this.#tables.unsettled.newestSegment()
      const bytes = newest === undefined ? readSettled(this.#tables.db).pending : pendingBytes(newest.records)
      return bytes === undefined ? [] : unpackPending(bytes)
    })
  }

  taken(): readonly InboxPosition[] {
    return this.#read(() => this.#place.taken)
  }

  losses(): readonly Loss[] {
    return this.#read(() => this.#place.losses)
  }

  get logPosition(): LogPosition | undefined {
    return this.#read(() => this.#place.log)
  }

  read(address: Address): StoredRecord | undefined {
    return this.#read(() => this.#tables.records.read(address))
  }

  stateOf(address: Address) {
    return this.#read(() => this.#tables.records.stateOf(address))
  }

  due(kind: DueKind, until: number, limit: number): readonly DueActor[] {
    return this.#read(() => this.#tables.due.upTo(kind, until, limit))
  }

  nextDueAt(kind: DueKind): number | undefined {
    return this.#read(() => this.#tables.due.earliest(kind))
  }

  owing(): WorkCursor {
    let [tables, after] = [this.#tables, '']
    const open = () => new ActorsWithWork(tables.actors, tables.records, () => tables.unsettled, after)
    let cursor = this.#read(open)
    const next = (limit: number) => {
      if (tables !== this.#tables) {
        tables = this.#tables
        cursor = open()
      }
      const page = cursor.next(limit)
      after = page.at(-1)?.record.address ?? after
      return page
    }
    return { next: limit => this.#readAsOne(() => next(limit)) }
  }

  entries(address: Address, after: number, limit: number, bytesMax = limits.pageBytesMax) {
    return this.#read(() => this.#tables.history.entries(address, after, limit, bytesMax))
  }

  recordAt(address: Address, seq: number): ActorRecord | undefined {
    return this.#read(() => this.#tables.records.recordAt(address, seq))
  }

  list(query: ListQuery): readonly ListedActor[] {
    return this.#read(() => atOnce(this.#tables.lists.listing(query)))
  }

  count(query: ListFilter): number {
    return this.#readAsOne(() => atOnce(this.#tables.lists.counting(query)))
  }

  listing(query: ListQuery): Shares<readonly ListedActor[]> {
    return this.#inShares(() => this.#tables.lists.listing(query))
  }

  counting(query: ListFilter): Shares<number> {
    return this.#inShares(() => this.#tables.lists.counting(query))
  }

  counts(): readonly ActorCount[] {
    return this.#readAsOne(() => this.#tables.lists.counts())
  }

  attributesEntered(type: string, version: string): AttributesEntered | undefined {
    return this.#read(() => this.#tables.attributePlace.read(type, version))
  }

  enterAttributes(entry: AttributesEntry): void {
    this.#writer().runLater({ kind: 'attributes', entry })
    this.#compaction?.noteAttributes(entry)
  }

  deadLetters(after: string | undefined, limit: number): readonly KeptLetter[] {
    return this.#read(() => this.#tables.letters.page(after, limit))
  }

  deadLetter(id: string): KeptLetter | undefined {
    return this.#read(() => this.#tables.letters.find(id))
  }

  countDeadLetters(): number {
    return this.#readAsOne(() => this.#tables.letters.count())
  }

  commits(after: number): IterableIterator<StoredCommit> {
    return keptCommits(this.#walk(after, stub => this.#tables.segments.kept(stub)))
  }

  published(after: number): IterableIterator<CommitEvents> {
    return this.#walk(after, stub => {
      const entries = this.#tables.segments.readEntries(stub)
      return { last: stub.last, published: entries === undefined ? [] : tailOf(entries).published }
    })
  }

  /** Reads each kept segment that reaches past a position. */
  *#walk<Item>(after: number, read: (stub: SegmentStub) => Item): IterableIterator<Item> {
    this.flush()
    let stub = this.#read(() =>
      this.#tables.segments.next(this.#tables.segments.at(after)?.number ?? Number.MAX_SAFE_INTEGER),
    )
    // A commit in flight is in the file already, but not visible to its writer.
    while (stub !== undefined && stub.number <= this.#end.number) {
      const current = stub
      if (stub.first > after || stub.last > after) yield this.#read(() => read(current))
      stub = this.#read(() => this.#tables.segments.next(current.number + 1))
    }
  }

  fingerprint(type: string, version: string, found: string): string {
    const before = this.#read(() => this.#tables.fingerprints.find(type, version))
    if (before !== undefined || this.#writing === undefined) return before ?? found
    this.#run({ kind: 'fingerprint', type, version, fingerprint: found })
    return found
  }

  ended(type: string, until: number, limit: number, from = Number.NEGATIVE_INFINITY): readonly EndedActor[] {
    return this.#read(() => this.#tables.lists.ended(type, until, limit, from))
  }

  get hasErasure(): boolean {
    return this.#read(() => this.#tables.unsettled.hasErasure || hasErasureMark(this.#tables.db))
  }

  async compact(): Promise<Compacted> {
    this.#writer()
    return await this.#compaction!.run()
  }

  #replaceFile(directory: string): void {
    const { files, onDamage, limits } = this.#opened
    this.flush()
    if (!this.#lag.isNone)
      throw new SetupError('JournalFull', `no room to compact ${files.journal}`, { file: files.journal })
    this.#writer().reopen?.(() => {
      try {
        translating(files.journal, () => replaceByCopy(this.#tables.db, directory))
      } finally {
        this.#tables = new Tables(this.#opened.reconnect(), onDamage, limits)
        this.#load()
      }
    })
  }

  bytes(): number {
    return directoryBytes(this.#opened.files.directory)
  }

  /** Reads every commit that is kept and checks it against the chain; answers how many positions hold. */
  verifyChain(): number {
    let last = this.#tables.segments.base()?.last ?? 0
    const segments = this.#tables.segments.walkFrom(1)
    for (;;) {
      const { value, done } = this.#read(() => segments.next())
      if (done) return last
      last = value.stub.last
    }
  }

  unsettled() {
    return this.#read(() => this.#tables.unsettled.load())
  }

  backup(directory: string, options?: CopyOptions): Promise<BackedUp> {
    if (!this.#isOpen) return Promise.reject(new Error(`${this.#opened.files.directory} is closed`))
    return backupJournal(this.#opened.files.directory, directory, options)
  }

  settle(): void {
    // With a commit on its way there is no pause.
    if (this.#writing !== undefined && this.#flight === undefined) this.#writer().settle()
  }

  flush(): void {
    if (!this.#lag.isNone && this.#failure === undefined) this.#run({ kind: 'catch-up' })
  }

  close(): void {
    if (!this.#isOpen) return
    this.#compaction?.stop()
    try {
      if (this.#writing === undefined) this.#opened.close()
      else this.#writing.close(() => this.#opened.close())
    } finally {
      this.#isOpen = false
      this.#lose(new Error(`${this.#opened.files.directory} was closed`))
    }
  }

  /** What the writer tells, in the order in which it happened. */
  #hear(report: Report): void {
    switch (report.kind) {
      case 'committed':
        this.#lag.written(report.number)
        return this.#land()
      case 'refused':
        this.#failure ??= this.#lag.refused(report.error)
        return this.#lose(report.error)
      case 'begun':
        return this.#tables.unsettled.close()
      case 'settled':
        this.#tables.unsettled.drop(report.number)
        return this.#tables.due.reset()
      case 'freed':
        return this.#compaction?.runIfDue()
      case 'cleaned':
        return this.#compaction?.cleaned()
      case 'stalled':
        return this.#compaction?.fail(report.error)
      case 'damaged':
        return this.#opened.onDamage(report.damage)
      case 'failed':
        this.#failure ??= report.error
        this.#compaction?.fail(report.error)
        return this.#lose(report.error)
    }
  }

  #land(): void {
    const flight = this.#flight
    if (flight === undefined) return
    this.#flight = undefined
    this.#know(flight)
    // A compaction does not wait for a pause. A writer in this thread has settled when it was asked.
    const isAwaited = this.#writing?.reopen !== undefined && this.#compaction!.settlesUpTo > 0
    if (isAwaited && this.#tables.unsettled.firstNumber <= this.#compaction!.settlesUpTo) this.settle()
    flight.landed()
  }

  #know({ segment, commit, place }: MadeCommit): void {
    this.#tables.unsettled.add(segment, commit)
    this.#tables.records.know(commit)
    this.#end = { number: segment.number, position: segment.last }
    this.#place = place
    if (commit.removals?.isErasure === true) this.#compaction?.runIfDue()
  }

  #lose(error: unknown): void {
    const flight = this.#flight
    this.#flight = undefined
    flight?.lost(error)
    this.#lag.lost(error)
  }

  #run(maintenanceTask: MaintenanceTask): number {
    const writing = this.#writer()
    if (this.#failure !== undefined) throw this.#failure
    try {
      return writing.run(maintenanceTask)
    } finally {
      this.#tables.due.reset()
    }
  }

  #load(): void {
    this.#tables.load()
    this.#end = endOf(this.#tables.segments.newest())
    this.#place = this.#tables.placeFact.read()
    this.#dataVersion = this.#tables.db.pragma('data_version', { simple: true })
  }

  /**
   * A reader sees one state of the file for the length of a question, and what was committed until then. Beside a
   * writer rows only ever change for actors that are hidden: most questions need no state of their own.
   */
  #read<T>(question: () => T): T {
    this.#assertOpen()
    if (this.#writing === undefined) return this.#readAsOne(question)
    return translating(this.#opened.files.journal, question)
  }

  /** Of one state of the file, for questions that go there more than once. */
  #readAsOne<T>(question: () => T): T {
    this.#assertOpen()
    return translating(this.#opened.files.journal, () =>
      this.#tables.db.transaction(() => {
        const isReader = this.#writing === undefined
        if (isReader && this.#tables.db.pragma('data_version', { simple: true }) !== this.#dataVersion)
          this.#load()
        return question()
      })(),
    )
  }

  /** Begins again when the file was replaced meanwhile. */
  *#inShares<Result>(begin: () => Shares<Result>): Shares<Result> {
    for (let tables = this.#tables, shares = begin(); ; ) {
      if (tables !== this.#tables) [tables, shares] = [this.#tables, begin()]
      const share = this.#readAsOne(() => shares.next())
      if (share.done === true) return share.value
      yield
    }
  }

  #writer(): Writing {
    this.#assertOpen()
    if (this.#writing === undefined)
      throw new Error(`${this.#opened.files.directory} is open for reading: nothing can be written`)
    return this.#writing
  }

  #assertOpen(): void {
    if (!this.#isOpen) throw new Error(`${this.#opened.files.directory} is closed`)
  }
}
