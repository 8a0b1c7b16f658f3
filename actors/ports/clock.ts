/**
 * The engine's clock and timers. Nothing else in the engine may read a clock or set a timer, so tests and the simulation can control time.
 */
export interface Clock {
  /** Milliseconds since 1970, never running backwards. Commands are stamped with it. */
  now(): number
  /** Milliseconds of a steady clock, for durations only. */
  elapsed(): number
  /** Runs `task` once, after at least `delayMs`. Returns a function that cancels it. */
  after(delayMs: number, task: () => void): () => void
  /** As `after`, for maintenance: the process may end meanwhile, and a long delay may end early. Absent: use `after`. */
  inBackground?(delayMs: number, task: () => void): () => void
  /**
   * As `after`, for the timeout of a caller that waits for a state; a test's clock advances meanwhile. Absent: use `after`.
   * @param fail may get a reason other than that the time has passed
   */
  timeout?(delayMs: number, fail: (reason?: string) => void, isDefault: boolean): () => void
  /** As `after`, for the poll of a worker, which has a clock of its own: a test's clock also counts real time. Absent: use `after`. */
  forWorker?(delayMs: number, task: () => void): () => void
  /** Runs `task` once the current turn and its microtasks are done. */
  soon(task: () => void): void
}
