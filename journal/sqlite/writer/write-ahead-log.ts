/**
 * Checkpoints the write-ahead log: when it is long, or at a lower threshold when the writer is idle.
 *
 * A busy writer reuses the file, since overwriting and syncing blocks costs less than allocating them. A file that has
 * grown during a long read, such as a backup, shrinks in steps, since freeing it at once would hold up commits. While
 * commits keep coming, another thread does most of the copying (wal-copier.ts).
 */
import type { Limits } from '#actors/limits/limits.ts'
import {
  type Connection,
  checkpointWal,
  fileBytes,
  isDiskFull,
  isLocked,
  type Statement,
} from '../../files/database.ts'
import type { WalCopier } from './wal-copier.ts'

const SHRINK_BYTES = 4 * 1024 * 1024
/** See sqlite.org/fileformat.html, 4.1. */
const LOG_HEADER_BYTES = 32
const FRAME_HEADER_BYTES = 24

/** The result of `PRAGMA wal_checkpoint`. A frame is one page in the log, and `copied` of them are in the database. */
type Frames = [busy: number, frames: number, copied: number]

export class WriteAheadLog {
  readonly copier: WalCopier | undefined
  readonly #db: Connection
  readonly #file: string
  readonly #limits: Pick<Limits, 'walBytesMax' | 'walPauseBytesMax'>
  readonly #frames: Statement
  readonly #pageBytes: number
  /** Length of the log after the last WAL checkpoint. */
  #leftBytes = 0

  constructor(
    db: Connection,
    journal: string,
    limits: Pick<Limits, 'walBytesMax' | 'walPauseBytesMax'>,
    copier?: WalCopier,
  ) {
    this.copier = copier
    this.#db = db
    this.#file = `${journal}-wal`
    this.#limits = limits
    this.#frames = db.prepare('PRAGMA wal_checkpoint(NOOP)').raw()
    this.#pageBytes = db.pragma('page_size', { simple: true }) as number
  }

  /**
   * Whether the log has grown by `walBytesMax` since the last checkpoint was tried. If not, this also resets the
   * copier, so that it copies again when the log is next long.
   */
  get isLong(): boolean {
    const used = this.#usedBytes()
    // SQLite restarts a checkpointed log by itself once the readers are gone.
    if (used < this.#leftBytes) this.#leftBytes = 0
    if (used - this.#leftBytes >= this.#limits.walBytesMax) return true
    this.copier?.forget()
    return false
  }

  /**
   * Asks another thread to copy a long log. Returns true while that thread is starting or copying, so that the
   * checkpoint can wait, but false once the log has grown to four times its limit.
   */
  isLeftToCopier(): boolean {
    return (
      this.copier?.copies() === true && this.#usedBytes() - this.#leftBytes < 4 * this.#limits.walBytesMax
    )
  }

  /** Whether a WAL checkpoint would take several times as long as usual. */
  get isFarBehind(): boolean {
    const [, frames, copied] = this.#frames.get() as Frames
    return (frames - copied) * this.#pageBytes > 4 * this.#limits.walBytesMax
  }

  /** Where the last transaction ends in the file. Undefined if the log is empty, or while another connection checkpoints. */
  endOffset(): number | undefined {
    const [, frames] = this.#frames.get() as Frames
    return frames > 0 ? LOG_HEADER_BYTES + frames * (FRAME_HEADER_BYTES + this.#pageBytes) : undefined
  }

  get needsIdleCheckpoint(): boolean {
    return fileBytes(this.#file) >= this.#limits.walPauseBytesMax
  }

  /** Whether the file is too large to be truncated in one step. */
  get isOversized(): boolean {
    return fileBytes(this.#file) > 2 * this.#limits.walBytesMax + SHRINK_BYTES
  }

  /** Checkpoints the log and truncates its file. Returns false if a reader or a full disk prevented that. */
  empty(): boolean {
    this.copier?.finish()
    return this.#tried(checkpointWal(this.#db))
  }

  /** As `empty`, but keeps the file for the next commits. */
  restart(): boolean {
    this.copier?.finish()
    if (!checkpointWal(this.#db, 'RESTART')) return this.#tried(false)
    // At the next write, SQLite cuts the file to `journal_size_limit`. This shrinks a large file by one step.
    const keptBytes = Math.max(2 * this.#limits.walBytesMax, fileBytes(this.#file) - SHRINK_BYTES)
    this.#db.pragma(`journal_size_limit = ${keptBytes}`)
    try {
      // Setting `user_version` to its own value makes that write now. The first write also invalidates the old frames.
      // Until then, a log that lost its end would bring old pages back.
      this.#db.pragma(`user_version = ${this.#db.pragma('user_version', { simple: true })}`)
    } catch (error) {
      if (!isDiskFull(error, this.#db.name) && !isLocked(error)) throw error
      return this.empty()
    } finally {
      // Otherwise a log that SQLite restarts by itself would be cut to this size at once, however large it is by then.
      this.#db.pragma('journal_size_limit = -1')
    }
    return this.#tried(true)
  }

  /** The next try comes after another `walBytesMax` bytes, also if this one has failed. */
  #tried(isDone: boolean): boolean {
    this.#leftBytes = this.#usedBytes()
    return isDone
  }

  #usedBytes(): number {
    const [, frames] = this.#frames.get() as Frames
    // Unknown while another connection checkpoints.
    return frames < 0 ? this.#leftBytes : frames * this.#pageBytes
  }
}
