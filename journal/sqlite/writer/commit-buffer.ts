/**
 * Buffers commits that are already durable in the log, to write them together: only each actor's last record then
 * becomes a row. Bounded in commits, bytes and time.
 *
 * The first interval is shortened by a different amount for each journal, which staggers the writes of one process.
 */
import type { Limits } from '../../../actors/limits.js'
import type { JournalMetadata } from '../../journal-metadata.js'
import type { PackedSegment } from '../../segment/segment.js'
import type { CommitRequest } from './messages.js'

type BufferLimits = Pick<
  Limits,
  'copyHeldCommitsMax' | 'copyHeldBytesMax' | 'copyHeldMs' | 'copyHeldInPauseMs'
>

/** The fractional parts of its multiples are evenly spread, for any number of journals. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

export class CommitBuffer {
  readonly #limits: BufferLimits
  readonly #due: () => void
  #segments: PackedSegment[] = []
  #metadata: JournalMetadata | undefined
  #bytes = 0
  #ms: number
  #timer: NodeJS.Timeout | undefined
  #isHastened = false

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

  /** Shortens the wait when the journal is idle. */
  hasten(): void {
    if (this.#isHastened || this.isEmpty) return
    this.#isHastened = true
    this.#wait(this.#limits.copyHeldInPauseMs)
  }

  /** Empties the buffer into one request for the writer thread. */
  take(asRows: boolean): CommitRequest {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#isHastened = false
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
export function commitRequest(
  segments: readonly PackedSegment[],
  metadata: JournalMetadata | undefined,
  how: Pick<CommitRequest, 'mayWait' | 'asRows'>,
): CommitRequest {
  const total = segments.reduce((sum, { entries, records }) => sum + entries.length + records.length, 0)
  const bytes = Buffer.allocUnsafeSlow(total)
  let at = 0
  const sent = segments.map(({ entries, records, ...rest }) => {
    at += entries.copy(bytes, at)
    at += records.copy(bytes, at)
    return { ...rest, entriesBytes: entries.length, recordsBytes: records.length }
  })
  return { kind: 'commit', segments: sent, bytes, metadata, ...how }
}
