/**
 * Converts the signals that interrupt a command to one AbortSignal.
 */

/** Milliseconds that interrupted work has for its clean-up. */
const graceMs = 2_000

/**
 * Runs `work` until it ends or a signal interrupts it. @throws InterruptedError after a signal, whatever the result of
 * `work`.
 */
export async function interruptible<Result>(work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
  const interruption = new AbortController()
  const { signal } = interruption
  const interrupt = () => interruption.abort(new InterruptedError())
  process.once('SIGINT', interrupt)
  process.once('SIGTERM', interrupt)
  try {
    const result = await Promise.race([work(signal), afterGrace(signal)])
    signal.throwIfAborted()
    return result
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    process.off('SIGINT', interrupt)
    process.off('SIGTERM', interrupt)
  }
}

function afterGrace(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    signal.addEventListener('abort', () => setTimeout(() => reject(signal.reason), graceMs).unref(), {
      once: true,
    })
  })
}

/**
 * The error of a command that was interrupted by a signal.
 */
export class InterruptedError extends Error {
  constructor() {
    super('interrupted')
    this.name = 'InterruptedError'
  }
}
