/** Keeps a thread from being terminated while it loads SQLite's native module, which would abort the whole process. */
import { openDatabase } from '../files/database.js'

const STARTING = 0
const LOADING = 1
/** The module has been loaded, or never will be. */
const SETTLED = 2
const LOAD_MS_MAX = 10_000

/** A thread's state, shared with the thread that started it. */
export function loadingState(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
}

/** Called first in the thread. Returns false if the thread is about to be terminated, and must do nothing. */
export function loadSqlite(state: Int32Array): boolean {
  if (Atomics.compareExchange(state, 0, STARTING, LOADING) !== STARTING) return false
  try {
    openDatabase(':memory:', {}).close()
  } catch {
    // The thread gets the same error, and reports it.
  }
  Atomics.store(state, 0, SETTLED)
  Atomics.notify(state, 0)
  return true
}

/** Called before the thread is terminated. Blocks for the few milliseconds that a load in progress takes. */
export function settleLoading(state: Int32Array): void {
  if (Atomics.compareExchange(state, 0, STARTING, SETTLED) === LOADING)
    Atomics.wait(state, 0, LOADING, LOAD_MS_MAX)
}
