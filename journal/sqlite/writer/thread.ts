/**
 * The writer thread, with one connection per journal. It handles requests in order and materializes while none are
 * waiting, one slice of one journal at a time. Commits that are already durable in the log arrive in groups, and are
 * written and materialized in one transaction.
 */
import { type MessagePort, parentPort, receiveMessageOnPort } from 'node:worker_threads'
import { isJournalFull } from '../../../actors/errors/errors.js'
import type { JournalMetadata } from '../../common/journal-metadata.js'
import { type Connection, connect, translated } from '../../files/database.js'
import type { PackedSegment } from '../../segment/segment.js'
import type { MaintenanceTask, Report } from './journal-writer.js'
import {
  type CommitRequest,
  failureOf,
  type Message,
  type SentSegment,
  type ThreadSetup,
  type WriterRequest,
} from './messages.js'
import { Pauses, QUIET_MS } from './pauses.js'
import type { CopierTask } from './wal-copier.js'
import { Writer } from './writer.js'

/**
 * With several journals, the reports of one event loop turn are sent together. Commits that arrived together then
 * complete together, and the main thread wakes once.
 */
const reports: { readonly port: MessagePort; readonly message: Message }[] = []
let journals = 0

/** Journals with background work, in round-robin order. */
const withWork = new Set<WrittenJournal>()
let isMaterializing = false

/** Most pages are written once and not read again, and a transaction that splits a page scans the whole cache. */
const CACHE_KIB = 8 * 1024

class WrittenJournal {
  readonly #setup: ThreadSetup
  readonly #port: MessagePort
  #db: Connection
  #writer: Writer
  /** `mayWait` commits that did not fit on the disk, and the metadata after them. */
  #waiting: PackedSegment[] = []
  #metadata: JournalMetadata | undefined
  #hasEnded = false
  readonly #pauses = new Pauses()
  /** Resumes the work that was left for after the next commit, if none comes. */
  #quietTimer: NodeJS.Timeout | undefined

  constructor(setup: ThreadSetup) {
    this.#setup = setup
    this.#port = setup.port
    this.#db = this.#connect()
    this.#writer = this.#newWriter()
    setup.port.on('message', (request: WriterRequest) => this.#orFail(() => this.#handleAll(request)))
    journals++
  }

  #connect(): Connection {
    const { files, durability, bytesMax, preparesLazily } = this.#setup
    return connect(files.journal, {
      readOnly: false,
      durability,
      bytesMax,
      preparesLazily,
      cacheKib: CACHE_KIB,
    })
  }

  #newWriter(): Writer {
    const { files, durability, limits, requests } = this.#setup
    const startCopier = (task: CopierTask) =>
      this.#port.postMessage({ kind: 'start-copier', task } satisfies Message)
    return new Writer({
      ...files,
      db: this.#db,
      durability,
      limits,
      notify: report => this.#notify(report),
      journals: () => journals,
      isAwaited: () => journals > 1 || Atomics.load(requests, 0) > 0,
      // Nobody waits for the commits of a copy.
      ...(durability === 'full' && { startCopier, pauses: this.#pauses }),
    })
  }

  /** Materializes one slice. Returns whether there is more to do. */
  work(): boolean {
    // Asked first: the pause may become long during the work.
    const { expectsCommit } = this.#pauses
    let isMore = false
    this.#orFail(() => {
      isMore = this.#db.open && this.#materializeSlice()
    })
    if (!isMore && expectsCommit && this.#writer.isMaterializing)
      this.#quietTimer = this.#quietTimer?.refresh() ?? setTimeout(() => materializeLater(this), QUIET_MS)
    return isMore
  }

  /** Handles this request and all queued ones, then schedules materialization. */
  #handleAll(first: WriterRequest): void {
    this.#handle(first)
    while (!this.#hasEnded) {
      const next = receiveMessageOnPort(this.#port) as { readonly message: WriterRequest } | undefined
      if (next === undefined) return materializeLater(this)
      this.#handle(next.message)
    }
  }

  #handle(request: WriterRequest): void {
    Atomics.sub(this.#setup.requests, 0, 1)
    switch (request.kind) {
      case 'commit':
        return this.#commit(request)
      case 'write':
        return this.#write()
      case 'materialize':
        this.#write()
        // It may have been sent while the reply to `disconnect` was awaited.
        return this.#db.open ? this.#writer.materialize() : undefined
      case 'run':
        this.#write()
        return this.#reply(() => this.#writer.run(request.maintenanceTask))
      case 'run-later':
        return this.#ignoringDiskFull(() => this.#writer.run(request.maintenanceTask))
      case 'run-async':
        return this.#runAsync(request.maintenanceTask)
      case 'begin-compaction':
        return this.#writer.beginCompaction(request.upTo)
      case 'end-compaction':
        return this.#writer.endCompaction()
      case 'disconnect':
        this.#writer.release()
        this.#db.close()
        return this.#reply(() => 0)
      case 'connect':
        this.#db = this.#connect()
        this.#writer = this.#newWriter()
        return
      case 'close':
        this.#write()
        return this.#close()
    }
  }

  /** Writes these commits atomically, together with any that wait for disk space. */
  #commit({ segments, bytes, metadata, mayWait, asRows }: CommitRequest): void {
    this.#pauses.end()
    this.#waiting.push(...packedIn(segments, bytes))
    this.#metadata = metadata ?? this.#metadata
    try {
      if (asRows) this.#writer.commitAsRows(this.#waiting, this.#metadata)
      else this.#writer.commit(this.#waiting, this.#metadata)
      this.#forgetWaiting()
    } catch (error) {
      if (!mayWait || !isJournalFull(translated(error, this.#setup.files.journal))) this.#forgetWaiting()
      this.#notify({ kind: 'refused', error })
    }
  }

  #runAsync(maintenanceTask: MaintenanceTask): void {
    try {
      this.#writer.run(maintenanceTask)
      this.#port.postMessage({ kind: 'done' } satisfies Message)
    } catch (error) {
      this.#port.postMessage({
        kind: 'done',
        failure: failureOf(error, this.#setup.files.journal),
      } satisfies Message)
    }
  }

  /** Retries the commits that wait for disk space. */
  #write(): void {
    if (this.#waiting.length > 0) this.#commit(EMPTY_COMMIT_REQUEST)
  }

  #forgetWaiting(): void {
    this.#waiting = []
    this.#metadata = undefined
  }

  #materializeSlice(): boolean {
    let isMore = false
    this.#ignoringDiskFull(() => {
      isMore = this.#writer.work()
    })
    return isMore
  }

  #ignoringDiskFull(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (!isJournalFull(translated(error, this.#setup.files.journal))) throw error
      this.#notify({ kind: 'stalled', error })
    }
  }

  #close(): void {
    journals--
    this.#hasEnded = true
    this.#reply(() => {
      try {
        this.#writer.close()
      } finally {
        this.#db.close()
      }
      return 0
    })
    this.#port.close()
  }

  #orFail(work: () => void): void {
    try {
      work()
    } catch (error) {
      journals--
      this.#hasEnded = true
      this.#notify({ kind: 'failed', error })
      flushReports()
      this.#wake()
      this.#port.close()
      this.#db.close()
    }
  }

  #notify(report: Report): void {
    // With several journals the thread has no pauses that one of them could predict.
    if (report.kind === 'committed' && journals === 1) this.#pauses.begin()
    const message: Message =
      'error' in report
        ? { kind: report.kind, failure: failureOf(report.error, this.#setup.files.journal) }
        : report
    if (reports.length === 0) {
      if (journals === 1) return this.#port.postMessage(message)
      setImmediate(flushReports)
    }
    reports.push({ port: this.#port, message })
  }

  #reply(work: () => number): void {
    let reply: Message
    try {
      reply = { kind: 'reply', value: work() }
    } catch (error) {
      reply = { kind: 'reply', failure: failureOf(error, this.#setup.files.journal) }
    }
    // Earlier reports must arrive before the reply.
    flushReports()
    this.#port.postMessage(reply)
    this.#wake()
  }

  #wake(): void {
    Atomics.add(this.#setup.signal, 0, 1)
    Atomics.notify(this.#setup.signal, 0)
  }
}

/** A transferred Buffer arrives as a plain Uint8Array. */
function packedIn(segments: readonly SentSegment[], bytes: Uint8Array): PackedSegment[] {
  let end = bytes.byteOffset
  const next = (length: number) => {
    end += length
    return Buffer.from(bytes.buffer, end - length, length)
  }
  return segments.map(([number, first, last, at, hasLetters, entriesBytes, recordsBytes]) => ({
    number,
    first,
    last,
    at,
    hasLetters,
    entries: next(entriesBytes),
    records: next(recordsBytes),
  }))
}

const EMPTY_COMMIT_REQUEST: CommitRequest = {
  kind: 'commit',
  segments: [],
  bytes: new Uint8Array(),
  metadata: undefined,
  mayWait: true,
  asRows: false,
}

function flushReports(): void {
  for (const { port, message } of reports.splice(0)) port.postMessage(message)
}

/** Yields to the event loop between slices, so that requests of any journal are handled first. */
function materializeLater(journal: WrittenJournal): void {
  withWork.add(journal)
  if (isMaterializing) return
  isMaterializing = true
  setImmediate(materializeInTurn)
}

function materializeInTurn(): void {
  const [next] = withWork
  if (next === undefined) {
    isMaterializing = false
    return
  }
  withWork.delete(next)
  if (next.work()) withWork.add(next)
  setImmediate(materializeInTurn)
}

function open(setup: ThreadSetup): void {
  try {
    new WrittenJournal(setup)
  } catch (error) {
    const { files, port, signal } = setup
    port.postMessage({ kind: 'failed', failure: failureOf(error, files.journal) } satisfies Message)
    Atomics.add(signal, 0, 1)
    Atomics.notify(signal, 0)
    port.close()
  }
}

parentPort!.on('message', open)
