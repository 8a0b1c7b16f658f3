/**
 * Decides when to checkpoint the write-ahead log: when it is large, or at a lower threshold when the writer is idle.
 */
import type { Limits } from '../../../actors/limits.js'
import { fileBytes } from '../../files/directory.js'
import { type Connection, checkpoint } from '../database.js'

export class WriteAheadLog {
  readonly #db: Connection
  readonly #file: string
  readonly #limits: Pick<Limits, 'walBytesMax' | 'walPauseBytesMax'>
  #emptiedAtBytes: number

  constructor(db: Connection, journal: string, limits: Pick<Limits, 'walBytesMax' | 'walPauseBytesMax'>) {
    this.#db = db
    this.#file = `${journal}-wal`
    this.#limits = limits
    this.#emptiedAtBytes = limits.walBytesMax
  }

  get isLong(): boolean {
    return fileBytes(this.#file) >= this.#emptiedAtBytes
  }

  get needsIdleCheckpoint(): boolean {
    return fileBytes(this.#file) >= this.#limits.walPauseBytesMax
  }

  /** Returns whether the log was truncated. */
  empty(): boolean {
    const isEmpty = checkpoint(this.#db)
    // A reader may have prevented truncation. Try again after another `walBytesMax` bytes.
    this.#emptiedAtBytes = fileBytes(this.#file) + this.#limits.walBytesMax
    return isEmpty
  }
}
