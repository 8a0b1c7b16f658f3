/** How the process ends after a failure of its runtime, if the program has not taken care of that. */

import { setRealImmediate, setRealTimeout } from '#runtime/core/util/real-timers.ts'

/** How long a listener for uncaught errors has to report a failure, before the process ends nevertheless. */
const REPORT_MS = 5_000

/**
 * Ends the process with the runtime's failure as an uncaught error, so that a supervisor starts a new one. A test
 * runner or a development server goes on, since it has no supervisor, and the failure is in the log.
 * @param isReloaded whether the runtime was started as for a hot reload
 */
export function exitWithFailure(error: Error, isReloaded: boolean): void {
  if (isTestOrDevelopment(isReloaded)) return
  setRealTimeout(() => process.exit(1), REPORT_MS)
  setRealImmediate(() => {
    throw error
  })
}

function isTestOrDevelopment(isReloaded: boolean): boolean {
  const { NODE_ENV } = process.env
  if (NODE_ENV === 'production') return false
  if (NODE_ENV === 'test' || NODE_ENV === 'development') return true
  // Node's own test runner and Mocha set no NODE_ENV, but they catch uncaught errors.
  return isReloaded || process.listenerCount('uncaughtException') > 0
}
