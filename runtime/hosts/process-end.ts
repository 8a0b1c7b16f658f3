/** How the process ends at SIGTERM or after a failure of its runtime, if the program has not taken care of that. */

import type { Limits } from '#actors/limits/limits.ts'
import { sharedByCopies } from '#actors/util/other-copies.ts'
import { setRealImmediate, setRealTimeout } from '#runtime/core/util/real-timers.ts'

/** The exit code that a shell reports for a process that SIGTERM has ended. */
const TERMINATED = 143
/** How much longer than its own limits a stop may take, before the process ends nevertheless. */
const STOP_MARGIN_MS = 5_000
/** How long a listener for uncaught errors has to report a failure, before the process ends nevertheless. */
const REPORT_MS = 5_000

interface Sigterm {
  /** For each running runtime, a function that stops it and never rejects. */
  readonly stops: Set<() => Promise<unknown>>
  /** Removes the listeners. It is undefined while there are none. */
  stopListening: (() => void) | undefined
}

/** The copies of Perdure share one listener. Otherwise each would take the other's for that of the program. */
const sigterm = sharedByCopies<Sigterm>('sigterm', { stops: new Set(), stopListening: undefined })

/** Stops the runtime at a SIGTERM that would end the process. Returns a function that undoes this. */
export function stopAtSigterm(
  runtime: { stop(): Promise<void> },
  { onceGraceMs, stopMsMax, leaveMsMax }: Limits,
): () => void {
  // The runtime's own limits do not pass if a test has left its fake timers installed.
  const limitMs = Math.min(onceGraceMs + stopMsMax + leaveMsMax + STOP_MARGIN_MS, 2 ** 31 - 1)
  const stop = () =>
    new Promise(resolve => {
      setRealTimeout(resolve, limitMs)
      runtime.stop().then(resolve, resolve)
    })
  sigterm.stops.add(stop)
  sigterm.stopListening ??= listen()
  return () => {
    sigterm.stops.delete(stop)
    if (sigterm.stops.size === 0) sigterm.stopListening?.()
  }
}

/**
 * Many libraries listen for SIGTERM only to clean up. If such a listener is the last one, it removes itself and raises
 * the signal again. So when the signal comes, this listener runs first, and withdraws if there are others. It returns
 * when the last of those is removed, in time for the repeated signal.
 */
function listen(): () => void {
  // A listener from `prependOnceListener` runs even earlier, and is already removed when this one counts the listeners.
  let isJustRemoved = false
  const onSigterm = () => {
    if (process.listenerCount('SIGTERM') > 1) process.off('SIGTERM', onSigterm)
    else if (!isJustRemoved) void stopAndExit()
  }
  const onRemoved = (event: string | symbol) => {
    if (event !== 'SIGTERM') return
    isJustRemoved = true
    void Promise.resolve().then(() => (isJustRemoved = false))
    if (process.listenerCount('SIGTERM') === 0) process.prependListener('SIGTERM', onSigterm)
  }
  process.prependListener('SIGTERM', onSigterm)
  // This comes before Node's own listener, which would give the signal its default effect again.
  const emitter: NodeJS.EventEmitter = process
  emitter.prependListener('removeListener', onRemoved)
  return () => {
    sigterm.stopListening = undefined
    emitter.off('removeListener', onRemoved)
    process.off('SIGTERM', onSigterm)
  }
}

async function stopAndExit(): Promise<void> {
  // A wrapper such as npm passes on a signal that the process has already got from its supervisor.
  const ignore = () => {}
  process.on('SIGTERM', ignore)
  await Promise.all(Array.from(sigterm.stops, stop => stop()))
  sigterm.stopListening?.()
  process.off('SIGTERM', ignore)
  // The signal now ends the process, as its supervisor expects. Only the first process of a container outlives it.
  process.kill(process.pid, 'SIGTERM')
  process.exit(TERMINATED)
}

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
