/**
 * Converts the signals that interrupt a command to one AbortSignal.
 */

/** Windows sends no SIGTERM. There Ctrl+Break gives SIGBREAK, and closing the console SIGHUP. */
export const STOP_SIGNALS: readonly NodeJS.Signals[] =
  process.platform === 'win32' ? ['SIGINT', 'SIGBREAK', 'SIGHUP'] : ['SIGINT', 'SIGTERM']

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
  for (const name of STOP_SIGNALS) process.once(name, interrupt)
  try {
    const result = await Promise.race([work(signal), afterGrace(signal)])
    signal.throwIfAborted()
    return result
  } catch (error) {
    signal.throwIfAborted()
    throw error
  } finally {
    for (const name of STOP_SIGNALS) process.off(name, interrupt)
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
