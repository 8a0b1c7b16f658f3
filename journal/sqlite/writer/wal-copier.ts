/**
 * Copies the write-ahead log into the database in a thread of its own, while commits continue. The writer's WAL checkpoint
 * then covers only what was written meanwhile. That is still what makes the log reusable, so a copier that is
 * slow or absent costs only time.
 *
 * The two threads share one number, the state. The copier has a connection only while the state is `COPYING`.
 */
import { type Connection, isDiskFull, openDatabase } from '../../files/database.ts'

/**
 * The writer moves the state from `ABSENT` (no thread) to `STARTING`, and the new thread moves it to `READY`. For each
 * long log, the writer sets `COPYING`, and the thread answers with `COPIED` or `FAILED`. When it makes its own
 * checkpoint, the writer goes from `COPIED` back to `READY`. Either side sets `ABSENT` to end the thread.
 */
const [ABSENT, STARTING, READY, COPYING, COPIED, FAILED] = [0, 1, 2, 3, 4, 5]

/** The thread is started for a long log, and ends when it has had no work for this long. */
const IDLE_MS = 120_000
const COPY_MS_MAX = 60_000
/**
 * SQLite syncs the database only in a pass during which nothing is committed. Each pass covers what was committed during
 * the one before, so the later ones are short enough for that.
 */
const PASSES = 4

export interface CopierJob {
  readonly journal: string
  readonly state: Int32Array
}

/** The writer's side. */
export class WalCopier {
  readonly #job: CopierJob
  readonly #start: (job: CopierJob) => void

  /** @param start runs `copyWhenAsked` in a new thread. */
  constructor(journal: string, start: (job: CopierJob) => void) {
    this.#job = { journal, state: new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)) }
    this.#start = start
  }

  /**
   * Asks the thread to copy a long log. Returns whether it is starting or copying, in which case the WAL checkpoint
   * should wait.
   */
  copies(): boolean {
    const { state } = this.#job
    const before = Atomics.compareExchange(state, 0, READY, COPYING)
    if (before === READY) Atomics.notify(state, 0)
    if (before === ABSENT) {
      Atomics.store(state, 0, STARTING)
      this.#start(this.#job)
    }
    return before !== COPIED && before !== FAILED
  }

  /** Waits until the thread has closed its connection. @throws if the disk has failed: the log must then be kept. */
  finish(): void {
    const { state, journal } = this.#job
    Atomics.wait(state, 0, COPYING, COPY_MS_MAX)
    this.forget()
    if (Atomics.load(state, 0) === FAILED)
      throw new Error(`cannot copy the write-ahead log into ${journal}: disk I/O error`)
  }

  /** The log that was copied is gone, so the next long one needs a new copy. */
  forget(): void {
    const { state } = this.#job
    if (Atomics.compareExchange(state, 0, COPIED, READY) === COPIED) Atomics.notify(state, 0)
  }

  /** Ends the thread. */
  stop(): void {
    const { state } = this.#job
    Atomics.wait(state, 0, COPYING, COPY_MS_MAX)
    Atomics.store(state, 0, ABSENT)
    Atomics.notify(state, 0)
  }
}

/** The thread's program. */
export function copyWhenAsked({ journal, state }: CopierJob): void {
  Atomics.compareExchange(state, 0, STARTING, READY)
  for (let now = Atomics.load(state, 0); now !== ABSENT && now !== FAILED; now = Atomics.load(state, 0)) {
    if (now === COPYING) {
      Atomics.compareExchange(state, 0, COPYING, copy(journal) ? COPIED : FAILED)
      Atomics.notify(state, 0)
    } else if (Atomics.wait(state, 0, now, IDLE_MS) === 'timed-out') {
      if (Atomics.compareExchange(state, 0, now, ABSENT) === now) return
    }
  }
}

/** Returns false after an I/O error, which the system may report only once. The writer meets any other error itself. */
function copy(journal: string): boolean {
  let db: Connection | undefined
  try {
    db = openDatabase(journal, { fileMustExist: true })
    db.pragma('synchronous = full')
    for (let pass = 0; pass < PASSES; pass++) db.pragma('wal_checkpoint(PASSIVE)')
    return true
  } catch (error) {
    const isOfDisk = /^SQLITE_IOERR/.test(String((error as { code?: unknown }).code))
    return !isOfDisk || isDiskFull(error, journal)
  } finally {
    db?.close()
  }
}
