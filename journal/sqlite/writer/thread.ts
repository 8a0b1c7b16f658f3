/**
 * The thread that writes journals, each on a connection of its own. It takes one order after the other, and while none
 * waits it settles, a slice of one journal at a time. Commits that are durable elsewhere come many at once, and are
 * written with their rows as one transaction.
 */
import { type MessagePort, parentPort, receiveMessageOnPort } from 'node:worker_threads'
import { isJournalFull } from '../../../actors/errors.js'
import type { JournalPlace } from '../../journal-place.js'
import type { PackedSegment } from '../../segment/segment.js'
import { type Connection, connect, translated } from '../database.js'
import { failureOf } from './failure.js'
import type { CommitOrder, Message, Order, SentSegment, ThreadSetup } from './messages.js'
import type { Report } from './orders.js'
import { Writer } from './writer.js'

/**
 * What is told of several journals at once, those of one turn together: commits that came together go on together, and
 * whoever waits for them is woken once.
 */
const reports: { readonly port: MessagePort; readonly message: Message }[] = []
let journals = 0

/** Journals that have something to settle, in the order of their turns. */
const restless = new Set<WrittenJournal>()
let isSettling = false

class WrittenJournal {
  readonly #setup: ThreadSetup
  readonly #port: MessagePort
  #db: Connection
  #writer: Writer
  /** Commits that may wait, for which there was no room, and where the journal stands with them. */
  #waiting: PackedSegment[] = []
  #place: JournalPlace | undefined
  #isOver = false

  constructor(setup: ThreadSetup) {
    this.#setup = setup
    this.#port = setup.port
    this.#db = this.#connect()
    this.#writer = this.#newWriter()
    setup.port.on('message', (order: Order) => this.#orFail(() => this.#obeyAll(order)))
    journals++
  }

  #connect(): Connection {
    const { files, durability, bytesMax } = this.#setup
    return connect(files.journal, { readOnly: false, durability, bytesMax })
  }

  #newWriter(): Writer {
    const { files, durability, limits } = this.#setup
    const tell = (report: Report) => this.#tell(report)
    return new Writer({ ...files, db: this.#db, durability, limits, tell, journals: () => journals })
  }

  /** Settles a slice. Answers whether there is more to do. */
  work(): boolean {
    let isMore = false
    this.#orFail(() => {
      isMore = this.#db.open && this.#settleSlice()
    })
    return isMore
  }

  /** Obeys, then what else has come; then it settles for as long as nothing comes. */
  #obeyAll(first: Order): void {
    this.#obey(first)
    while (!this.#isOver) {
      const next = receiveMessageOnPort(this.#port) as { readonly message: Order } | undefined
      if (next === undefined) return settleLater(this)
      this.#obey(next.message)
    }
  }

  #obey(order: Order): void {
    switch (order.kind) {
      case 'commit':
        return this.#commit(order)
      case 'write':
        return this.#write()
      case 'settle':
        this.#write()
        // It may have been sent while the answer to `disconnect` was awaited.
        return this.#db.open ? this.#writer.settle() : undefined
      case 'run':
        this.#write()
        return this.#answer(() => this.#writer.run(order.maintenanceTask))
      case 'run-later':
        return this.#asFarAsThereIsRoom(() => this.#writer.run(order.maintenanceTask))
      case 'begin-compaction':
        return this.#writer.beginCompaction(order.upTo)
      case 'end-compaction':
        return this.#writer.endCompaction()
      case 'disconnect':
        this.#writer.release()
        this.#db.close()
        return this.#answer(() => 0)
      case 'connect':
        this.#db = this.#connect()
        this.#writer = this.#newWriter()
        return
      case 'close':
        this.#write()
        return this.#close()
    }
  }

  /** Writes what waits for room, and those, all or nothing. */
  #commit({ segments, bytes, place, mayWait, asRows }: CommitOrder): void {
    this.#waiting.push(...packedIn(segments, bytes))
    this.#place = place ?? this.#place
    try {
      if (asRows) this.#writer.commitAsRows(this.#waiting, this.#place)
      else this.#writer.commit(this.#waiting, this.#place)
      this.#forgetWaiting()
    } catch (error) {
      if (!mayWait || !isJournalFull(translated(error, this.#setup.files.journal))) this.#forgetWaiting()
      this.#tell({ kind: 'refused', error })
    }
  }

  /** Tries once more what waits for room. */
  #write(): void {
    if (this.#waiting.length > 0) this.#commit(NOTHING_MORE)
  }

  #forgetWaiting(): void {
    this.#waiting = []
    this.#place = undefined
  }

  #settleSlice(): boolean {
    let isMore = false
    this.#asFarAsThereIsRoom(() => {
      isMore = this.#writer.work()
    })
    return isMore
  }

  #asFarAsThereIsRoom(work: () => void): void {
    try {
      work()
    } catch (error) {
      if (!isJournalFull(translated(error, this.#setup.files.journal))) throw error
      this.#tell({ kind: 'stalled', error })
    }
  }

  #close(): void {
    journals--
    this.#isOver = true
    this.#answer(() => {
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
      this.#isOver = true
      this.#tell({ kind: 'failed', error })
      tellAll()
      this.#wake()
      this.#port.close()
      this.#db.close()
    }
  }

  #tell(report: Report): void {
    const message: Message =
      'error' in report
        ? { kind: report.kind, failure: failureOf(report.error, this.#setup.files.journal) }
        : report
    if (reports.length === 0) {
      if (journals === 1) return this.#port.postMessage(message)
      setImmediate(tellAll)
    }
    reports.push({ port: this.#port, message })
  }

  #answer(work: () => number): void {
    let answer: Message
    try {
      answer = { kind: 'answer', value: work() }
    } catch (error) {
      answer = { kind: 'answer', failure: failureOf(error, this.#setup.files.journal) }
    }
    // Whoever waits for it hears first what happened before.
    tellAll()
    this.#port.postMessage(answer)
    this.#wake()
  }

  #wake(): void {
    Atomics.add(this.#setup.signal, 0, 1)
    Atomics.notify(this.#setup.signal, 0)
  }
}

/** Bytes come as a plain array. */
function packedIn(segments: readonly SentSegment[], bytes: Uint8Array): PackedSegment[] {
  let at = bytes.byteOffset
  const next = (length: number) => {
    at += length
    return Buffer.from(bytes.buffer, at - length, length)
  }
  return segments.map(({ entriesBytes, recordsBytes, ...rest }) => ({
    ...rest,
    entries: next(entriesBytes),
    records: next(recordsBytes),
  }))
}

const NOTHING_MORE: CommitOrder = {
  kind: 'commit',
  segments: [],
  bytes: new Uint8Array(),
  place: undefined,
  mayWait: true,
  asRows: false,
}

function tellAll(): void {
  for (const { port, message } of reports.splice(0)) port.postMessage(message)
}

/** Between two slices whatever has come is obeyed, of whichever journal. */
function settleLater(journal: WrittenJournal): void {
  restless.add(journal)
  if (isSettling) return
  isSettling = true
  setImmediate(settleInTurn)
}

function settleInTurn(): void {
  const [next] = restless
  if (next === undefined) {
    isSettling = false
    return
  }
  restless.delete(next)
  if (next.work()) restless.add(next)
  setImmediate(settleInTurn)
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
