/**
 * The writer of a journal that is a copy of a cluster's log. Its commits are already durable there, so they are visible
 * immediately, and are buffered to be written together: only each actor's last record then becomes a row.
 *
 * The buffer is bounded in commits, bytes and time. So is the lag of the file; beyond that, `append` waits.
 */
import { isJournalFull } from '#actors/errors/errors.ts'
import { required } from '#actors/util/invariant.ts'
import type { JournalMetadata } from '../../common/commits.ts'
import type { PackedSegment } from '../../segment/segment.ts'
import type { CommitMode, JournalLimits, Report, WriterRequest } from './journal-writer.ts'
import { type JournalThread, ThreadWriter, type WriterSetup } from './thread-writer.ts'

/** An idle journal writes its buffer once no further commit has come for this long. */
const IDLE_FLUSH_MS = 100

/** The fractional parts of its multiples are evenly spread, for any number of journals. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

interface CommitBuffer {
  readonly segments: PackedSegment[]
  metadata: JournalMetadata
  bytes: number
  timer: NodeJS.Timeout
  /** Whether `materialize` has shortened the timer to `IDLE_FLUSH_MS`. */
  isHastened: boolean
}

export class CopyWriter extends ThreadWriter {
  readonly lag: CopyLag
  readonly #limits: JournalLimits
  readonly #notify: (report: Report) => void
  /** Undefined while it is empty. */
  #buffer: CommitBuffer | undefined
  /** When a buffer was last sent to the writer's thread; undefined before the first. */
  #sentAt: number | undefined
  /** Number of the last commit that was given to `add`. The process stays alive until it is written. */
  #last: number | undefined
  /** Materialization was requested, and no commit has arrived since. */
  #isIdle = false

  constructor(setup: WriterSetup, notify: (report: Report) => void, thread?: JournalThread) {
    super(setup, notify, thread)
    this.lag = new CopyLag(setup.limits)
    this.#limits = setup.limits
    this.#notify = notify
  }

  override commit(segments: readonly PackedSegment[], metadata: JournalMetadata | undefined): void {
    this.#isIdle = false
    super.commit(segments, metadata)
  }

  /** Takes a commit that is durable in the log. If the disk is full, it is kept for a retry. */
  add(segment: PackedSegment, metadata: JournalMetadata): void {
    const { copyBufferCommitsMax, copyBufferBytesMax, copyBufferMs } = this.#limits
    this.expect(segment.number)
    this.#last = segment.number
    this.#isIdle = false
    const before = this.#buffer
    // A full buffer is written before this commit is added, since the caller's memtable does not have this commit yet.
    if (before && (before.segments.length >= copyBufferCommitsMax || before.bytes >= copyBufferBytesMax))
      this.write()
    // The first interval is shortened by a different amount for each journal, which staggers the writes of one process.
    // `turn` numbers the journals from 0, and `|| 1` gives the first of them a whole interval.
    const share = this.#sentAt === undefined ? (this.turn * GOLDEN_RATIO) % 1 || 1 : 1
    this.#buffer ??= {
      segments: [],
      metadata,
      bytes: 0,
      timer: this.#writeIn(copyBufferMs * share),
      isHastened: false,
    }
    this.#buffer.segments.push(segment)
    this.#buffer.metadata = metadata
    this.#buffer.bytes += segment.entries.length + segment.records.length
    this.lag.sent(segment)
  }

  /** Writes the buffer now, or else retries the commits that were refused. The outcome is reported as for a commit. */
  write(): void {
    if (this.failure !== undefined) return
    if (!this.lag.isNone) this.expect(this.#last)
    if (this.#buffer === undefined) return this.send({ kind: 'retry' })
    // The thread materializes these commits as it writes them, and does not report `begun` for that. It is reported
    // here, so that the journal puts later commits into a new memtable.
    this.#notify({ kind: 'begun' })
    this.#sendBuffer('copy-as-rows')
    if (this.#isIdle) super.materialize()
  }

  /**
   * Called in a pause between commits. Buffered commits are then written sooner, unless a buffer was written recently:
   * a shard with little load has many pauses, and would otherwise write after each commit.
   */
  override materialize(): void {
    const buffer = this.#buffer
    this.#isIdle = true
    if (buffer === undefined) return super.materialize()
    const isRecent =
      this.#sentAt !== undefined && performance.now() - this.#sentAt < this.#limits.copyBufferMs
    if (buffer.isHastened || isRecent) return
    clearTimeout(buffer.timer)
    buffer.timer = this.#writeIn(IDLE_FLUSH_MS)
    buffer.isHastened = true
  }

  override beginCompaction(upTo: number): void {
    this.write()
    super.beginCompaction(upTo)
  }

  protected override call(request: WriterRequest): number {
    if (this.#buffer === undefined) return super.call(request)
    // The buffered commits must be written before the request. The caller is blocked meanwhile, so they are written
    // only as segments (`copy`), unless the journal is being closed.
    this.#sendBuffer(request.kind === 'close' ? 'copy-as-rows' : 'copy')
    try {
      return super.call(request)
    } finally {
      // If the journal is idle, their materialization was waiting for the buffer's timer, so it is requested now.
      if (this.#isIdle && request.kind === 'run') super.materialize()
    }
  }

  #sendBuffer(mode: CommitMode): void {
    const { segments, metadata, timer } = required(this.#buffer, 'commits are buffered')
    clearTimeout(timer)
    this.#buffer = undefined
    this.#sentAt = performance.now()
    this.sendCommits(segments, metadata, mode)
  }

  #writeIn(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.write(), ms).unref()
  }
}

type LagLimits = Pick<JournalLimits, 'copyBufferCommitsMax' | 'copyBufferBytesMax'>

interface Behind {
  readonly number: number
  readonly bytes: number
}

interface Waiting {
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** How far the file lags behind the memtables. */
export class CopyLag {
  readonly #limits: LagLimits
  #behind: Behind[] = []
  #bytes = 0
  /** Whether the last write was refused, as on a full disk. */
  #isRefused = false
  #waiting: Waiting | undefined

  constructor(limits: LagLimits) {
    this.#limits = limits
  }

  get isNone(): boolean {
    return this.#behind.length === 0
  }

  /**
   * Whether `append` must wait. The bound is twice the buffer, so that one buffer can fill while another is written.
   */
  get isLong(): boolean {
    const { copyBufferCommitsMax, copyBufferBytesMax } = this.#limits
    return (
      this.#isRefused ||
      this.#behind.length >= 2 * copyBufferCommitsMax ||
      this.#bytes >= 2 * copyBufferBytesMax
    )
  }

  sent({ number, entries, records }: PackedSegment): void {
    const bytes = entries.length + records.length
    this.#behind.push({ number, bytes })
    this.#bytes += bytes
  }

  /** Resolves when the lag is within bounds again. Rejects with the writer's error if the disk is still full. */
  shorter(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject }
    })
  }

  /** All commits up to `number` are in the file. */
  written(number: number): void {
    this.#isRefused = false
    this.#behind = this.#behind.filter(commit => commit.number > number)
    this.#bytes = this.#behind.reduce((sum, { bytes }) => sum + bytes, 0)
    if (!this.isLong) this.#end()?.resolve()
  }

  /**
   * Records a refused write, and returns the error if it is fatal. Returns undefined if there is no lag, or if the disk
   * is full, in which case the write is retried.
   */
  refused(error: unknown): unknown {
    if (this.isNone) return undefined
    this.#isRefused = true
    return isJournalFull(error) ? undefined : error
  }

  /** Rejects the waiting `append`, if any. */
  reject(error: unknown): void {
    this.#end()?.reject(error)
  }

  #end(): Waiting | undefined {
    const waiting = this.#waiting
    this.#waiting = undefined
    return waiting
  }
}
