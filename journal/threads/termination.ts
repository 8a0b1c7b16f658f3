/**
 * Keeps a thread from being terminated at a moment at which that would abort the whole process: while it loads SQLite's native
 * module, or sets up a stream of `node:zlib`. The thread and its parent share a lock, which the parent takes before it ends the thread.
 *
 * Also keeps a thread that is being terminated from acting on SQLite's results.
 */
import type { Connection, Statement } from '../files/database.ts'

/** The bits of the lock. The thread sets `HELD` during uninterrupted work, and the parent adds `ENDING`. */
const [FREE, HELD, ENDING] = [0, 1, 2]
/** How long either thread waits for the other. */
const WAIT_MS_MAX = 10_000

/** Undefined outside the journal's threads. */
let ownLock: Int32Array | undefined
/** Returns a row for as long as this thread's statements run. Undefined outside the journal's threads. */
let probe: Statement | undefined

export function terminationLock(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
}

/** Called first in the thread. */
export function setTerminationLock(lock: Int32Array): void {
  ownLock = lock
}

/** @param db stays open until the thread ends. */
export function setTerminationProbe(db: Connection): void {
  probe = db.prepare('SELECT 1').pluck()
}

/**
 * Returns only if all earlier statements have run. Call it before a result of SQLite goes into a file or a message.
 *
 * When Node.js terminates a thread, as at `process.exit`, it disables Node-API a moment before it stops JavaScript.
 * In between, better-sqlite3 13 skips each statement without an error, even a COMMIT.
 */
export function haltIfTerminating(): void {
  // Nobody can notify this new buffer, so the wait lasts until the thread is stopped.
  if (probe !== undefined && probe.get() === undefined)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)), 0, 0)
}

/** Runs `work` to its end. A thread that is about to be terminated waits for that instead. Calls must not be nested. */
export function uninterrupted<Result>(work: () => Result): Result {
  const lock = ownLock
  if (lock === undefined) return work()
  while (Atomics.compareExchange(lock, 0, FREE, HELD) !== FREE) {
    // The parent has set `ENDING`, so wait to be terminated. If that does not happen in time, the thread goes on: a
    // later listener of the process's `exit` may be waiting for it.
    Atomics.wait(lock, 0, ENDING, WAIT_MS_MAX)
    Atomics.store(lock, 0, FREE)
  }
  try {
    return work()
  } finally {
    // Clear `HELD`. If the lock also had `ENDING`, the parent is waiting in `prepareTermination`.
    if (Atomics.and(lock, 0, ~HELD) !== HELD) Atomics.notify(lock, 0)
  }
}

/** Called in the parent before the thread is terminated. Blocks for the few milliseconds that uninterrupted work takes. */
export function prepareTermination(lock: Int32Array): void {
  Atomics.or(lock, 0, ENDING)
  Atomics.wait(lock, 0, HELD | ENDING, WAIT_MS_MAX)
}
