/**
 * Sends writes to the writer thread and forwards its reports. Only calls that return a result block, with a timeout.
 *
 * Invariants: the thread keeps the process alive exactly while a commit or task is pending. If the thread exits, `failed` is
 * reported and nothing more is written.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { SetupError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { JournalMetadata } from '../../common/journal-metadata.js'
import type { PackedSegment } from '../../segment/segment.js'
import { startThread } from '../../threads/start-thread.js'
import { JournalThread, type ThreadChannel } from './journal-thread.js'
import type { JournalWriter, MaintenanceTask, Report } from './journal-writer.js'
import {
  type CommitRequest,
  errorOf,
  type Message,
  type SentSegment,
  type ThreadSetup,
  type WriterRequest,
} from './messages.js'
import type { CopierTask } from './wal-copier.js'

/** Timeout for the writer thread when pruning, erasing and closing. */
const WRITER_TIMEOUT_MS = 120_000
/** A copy writes its buffered commits once no further one has come for this long. */
const IDLE_FLUSH_MS = 100

export class ThreadWriter implements JournalWriter {
  readonly #directory: string
  readonly #replyMsMax: number
  readonly #thread: JournalThread
  /** The thread has timed out and may still be writing. */
  #isUnresponsive = false
  readonly #channel: ThreadChannel
  readonly #port: MessagePort
  readonly #signal = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  readonly #requests = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  readonly #notify: (report: Report) => void
  #reply: Extract<Message, { kind: 'reply' }> | undefined
  #failure: Error | undefined
  /** Callers of `runAsync`, oldest first. */
  readonly #tasks: { resolve(): void; reject(error: Error): void }[] = []
  /** Number of the last commit that was sent. */
  #sent = 0
  readonly #buffer: CommitBuffer
  /** Materialization was requested, and no commit has arrived since. */
  #isIdle = false
  #isClosed = false
  #isCompacting = false
  /** Number of the last commit that was written or refused. */
  #lastCompleted = 0

  /** @param shared a thread shared with other journals; if absent, a dedicated one is started. */
  constructor(
    setup: Omit<ThreadSetup, 'port' | 'signal' | 'requests' | 'preparesLazily'>,
    notify: (report: Report) => void,
    shared?: JournalThread,
  ) {
    this.#directory = setup.files.directory
    this.#replyMsMax = WRITER_TIMEOUT_MS
    this.#notify = notify
    this.#thread = shared ?? new JournalThread()
    const preparesLazily = shared !== undefined
    this.#channel = this.#thread.open(
      { ...setup, preparesLazily, signal: this.#signal, requests: this.#requests },
      reason => this.#fail(this.#lost(reason)),
    )
    this.#port = this.#channel.port
    this.#buffer = new CommitBuffer(setup.limits, this.#channel.turn, () => this.write())
    this.#port.on('message', (message: Message) => this.#handle(message))
    this.#allowExit()
  }

  commit(segment: PackedSegment, metadata: JournalMetadata | undefined, mayWait: boolean): void {
    if (this.#failure !== undefined) throw this.#failure
    this.#sent = segment.number
    this.#channel.keepAlive(true)
    this.#isIdle = false
    if (!mayWait) return this.#sendCommits(commitRequest([segment], metadata, { mayWait, asRows: false }))
    // Flush before adding: the caller has only the earlier commits in its memtable yet.
    if (this.#buffer.isFull) this.write()
    this.#buffer.add(segment, metadata)
  }

  write(): void {
    if (this.#failure !== undefined) return
    this.#channel.keepAlive(true)
    if (this.#buffer.isEmpty) return this.#send({ kind: 'write' })
    this.#notify({ kind: 'begun' })
    this.#sendCommits(this.#buffer.take(true))
    if (this.#isIdle) this.#send({ kind: 'materialize' })
  }

  materialize(): void {
    this.#isIdle = true
    this.#buffer.hasten()
    if (this.#failure === undefined && this.#buffer.isEmpty) this.#send({ kind: 'materialize' })
  }

  run(maintenanceTask: MaintenanceTask): number {
    return this.#request({ kind: 'run', maintenanceTask })
  }

  runAsync(maintenanceTask: MaintenanceTask): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) throw this.#failure
      this.#send({ kind: 'run-async', maintenanceTask })
      this.#tasks.push({ resolve, reject })
      this.#channel.keepAlive(true)
    })
  }

  runLater(maintenanceTask: MaintenanceTask): void {
    if (this.#failure === undefined) this.#send({ kind: 'run-later', maintenanceTask })
  }

  beginCompaction(upTo: number): void {
    if (this.#failure !== undefined) throw this.#failure
    this.#isCompacting = true
    this.write()
    this.#send({ kind: 'begin-compaction', upTo })
  }

  endCompaction(): void {
    this.#isCompacting = false
    if (this.#failure === undefined) this.#send({ kind: 'end-compaction' })
    if (this.#lastCompleted === this.#sent) this.#allowExit()
  }

  reopen(between: () => void): void {
    this.#request({ kind: 'disconnect' })
    try {
      between()
    } finally {
      this.#send({ kind: 'connect' })
    }
  }

  close(then: () => void): void {
    try {
      // A failed thread will not reply. The next open materializes what it left.
      if (this.#failure === undefined) this.#request({ kind: 'close' })
    } finally {
      this.#isClosed = true
      // Before closing the channel: closing the last one terminates the thread without a promise to wait for.
      const isEnded = this.#isUnresponsive ? this.#thread.end() : undefined
      this.#channel.close(this.#failure === undefined)
      if (isEnded === undefined) then()
      else void isEnded.then(then)
    }
  }

  /** Sends a request and blocks until its reply. Reports that arrive meanwhile are handled in order. */
  #request(request: Exclude<WriterRequest, CommitRequest>): number {
    if (this.#failure !== undefined) throw this.#failure
    this.#reply = undefined
    // The caller is blocked, so buffered commits are materialized only on close.
    const isBuffered = !this.#buffer.isEmpty
    if (isBuffered) this.#sendCommits(this.#buffer.take(request.kind === 'close'))
    this.#send(request)
    // An idle journal would have materialized them when the buffer was due.
    if (isBuffered && this.#isIdle && request.kind === 'run') this.#send({ kind: 'materialize' })
    for (;;) {
      const signalCount = Atomics.load(this.#signal, 0)
      this.#drain()
      const reply = this.#reply as Extract<Message, { kind: 'reply' }> | undefined
      if (reply !== undefined) {
        if ('failure' in reply) throw errorOf(reply.failure)
        return reply.value
      }
      if (this.#failure !== undefined) throw this.#failure
      if (Atomics.wait(this.#signal, 0, signalCount, this.#replyMsMax) !== 'timed-out') continue
      this.#isUnresponsive = true
      this.#fail(this.#lost(`it did not respond within ${this.#replyMsMax} ms`))
    }
  }

  #sendCommits(request: CommitRequest): void {
    Atomics.add(this.#requests, 0, 1)
    this.#port.postMessage(request, [request.bytes.buffer as ArrayBuffer])
  }

  #send(request: Exclude<WriterRequest, CommitRequest>): void {
    Atomics.add(this.#requests, 0, 1)
    this.#port.postMessage(request)
  }

  #drain(): void {
    for (;;) {
      const next = receiveMessageOnPort(this.#port) as { readonly message: Message } | undefined
      if (next === undefined) return
      this.#handle(next.message)
    }
  }

  #handle(message: Message): void {
    switch (message.kind) {
      case 'reply':
        this.#reply = message
        return
      case 'start-copier':
        return startCopier(message.task)
      case 'done': {
        const task = this.#tasks.shift()
        if (this.#lastCompleted === this.#sent) this.#allowExit()
        return message.failure === undefined ? task?.resolve() : task?.reject(errorOf(message.failure))
      }
      case 'failed':
        return this.#fail(errorOf(message.failure))
      case 'refused':
        this.#allowExit()
        return this.#notify({ kind: 'refused', error: errorOf(message.failure) })
      case 'stalled':
        return this.#notify({ kind: 'stalled', error: errorOf(message.failure) })
      case 'committed':
        if (message.number === this.#sent) this.#allowExit()
        return this.#notify(message)
      default:
        return this.#notify(message)
    }
  }

  #fail(error: Error): void {
    if (this.#failure !== undefined || this.#isClosed) return
    // Reports sent before the failure are still valid.
    this.#drain()
    this.#failure = error
    for (const { reject } of this.#tasks.splice(0)) reject(error)
    this.#allowExit()
    this.#notify({ kind: 'failed', error })
  }

  /** No write is pending, so the process may exit. */
  #allowExit(): void {
    this.#lastCompleted = this.#sent
    this.#channel.keepAlive(this.#isCompacting || this.#tasks.length > 0)
  }

  #lost(reason: string): SetupError {
    return new SetupError(
      'JournalFailed',
      `the writer thread of ${this.#directory} has failed: ${reason}. Committed data is intact; restart the runtime`,
      { directory: this.#directory, reason },
    )
  }
}

/** If the thread cannot start, the writer goes on copying the log itself. */
function startCopier(task: CopierTask): void {
  try {
    startThread({ job: 'wal', task })
      .on('error', () => {})
      .unref()
  } catch {}
}

type BufferLimits = Pick<Limits, 'copyHeldCommitsMax' | 'copyHeldBytesMax' | 'copyHeldMs'>

/** The fractional parts of its multiples are evenly spread, for any number of journals. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

/**
 * Buffers commits that are already durable in the log, to write them together: only each actor's last record then
 * becomes a row. Bounded in commits, bytes and time.
 *
 * The first interval is shortened by a different amount for each journal, which staggers the writes of one process.
 */
class CommitBuffer {
  readonly #limits: BufferLimits
  readonly #due: () => void
  #segments: PackedSegment[] = []
  #metadata: JournalMetadata | undefined
  #bytes = 0
  #ms: number
  #timer: NodeJS.Timeout | undefined
  #isHastened = false
  #takenAt = Number.NEGATIVE_INFINITY

  /**
   * @param turn the number of journals opened earlier on the same thread
   * @param due called when the oldest commit has waited for the maximum time
   */
  constructor(limits: BufferLimits, turn: number, due: () => void) {
    this.#limits = limits
    this.#due = due
    this.#ms = limits.copyHeldMs * ((turn * GOLDEN_RATIO) % 1 || 1)
  }

  get isEmpty(): boolean {
    return this.#segments.length === 0
  }

  get isFull(): boolean {
    const { copyHeldCommitsMax, copyHeldBytesMax } = this.#limits
    return this.#segments.length >= copyHeldCommitsMax || this.#bytes >= copyHeldBytesMax
  }

  add(segment: PackedSegment, metadata: JournalMetadata | undefined): void {
    this.#segments.push(segment)
    this.#bytes += segment.entries.length + segment.records.length
    this.#metadata = metadata ?? this.#metadata
    if (this.#timer !== undefined) return
    this.#wait(this.#ms)
    this.#ms = this.#limits.copyHeldMs
  }

  /** Shortens the wait when the journal is idle, unless it was written recently: a shard with little load has many pauses. */
  hasten(): void {
    if (this.#isHastened || this.isEmpty || performance.now() - this.#takenAt < this.#limits.copyHeldMs)
      return
    this.#isHastened = true
    this.#wait(IDLE_FLUSH_MS)
  }

  /** Empties the buffer into one request for the writer thread. */
  take(asRows: boolean): CommitRequest {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#isHastened = false
    this.#takenAt = performance.now()
    const request = commitRequest(this.#segments, this.#metadata, { mayWait: true, asRows })
    this.#segments = []
    this.#metadata = undefined
    this.#bytes = 0
    return request
  }

  #wait(ms: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#due, ms)
    this.#timer.unref()
  }
}

/** Copies the bytes so that they can be transferred: the memtables still read the originals. */
function commitRequest(
  segments: readonly PackedSegment[],
  metadata: JournalMetadata | undefined,
  how: Pick<CommitRequest, 'mayWait' | 'asRows'>,
): CommitRequest {
  const total = segments.reduce((sum, { entries, records }) => sum + entries.length + records.length, 0)
  const bytes = Buffer.allocUnsafeSlow(total)
  let end = 0
  const sent = segments.map(({ number, first, last, at, hasLetters, entries, records }): SentSegment => {
    end += entries.copy(bytes, end)
    end += records.copy(bytes, end)
    return [number, first, last, at, hasLetters, entries.length, records.length]
  })
  return { kind: 'commit', segments: sent, bytes, metadata, ...how }
}
