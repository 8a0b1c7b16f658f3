/**
 * Tracks how far a replica's file lags behind its memtables. Commits that are already durable in the log are visible
 * immediately and written later. The lag is bounded in commits and bytes; beyond that, `append` waits.
 */
import { isJournalFull } from '../../actors/errors/errors.js'
import type { Limits } from '../../actors/limits/limits.js'
import type { PackedSegment } from '../segment/segment.js'

type LagLimits = Pick<Limits, 'copyHeldCommitsMax' | 'copyHeldBytesMax'>

interface Behind {
  readonly number: number
  readonly bytes: number
}

interface Waiting {
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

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

  /** The bound is twice the write buffer, so one buffer can fill while another is written. */
  get isLong(): boolean {
    const { copyHeldCommitsMax, copyHeldBytesMax } = this.#limits
    return (
      this.#isRefused || this.#behind.length >= 2 * copyHeldCommitsMax || this.#bytes >= 2 * copyHeldBytesMax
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
    this.#behind = this.#behind.filter(one => one.number > number)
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
