/** Stops the runtimes and workers of the process at a SIGTERM that would otherwise end it at once. */

import { sharedByCopies } from '#actors/util/other-copies.ts'
import { setRealTimeout } from './real-timers.ts'

/** The exit code that a shell reports for a process that SIGTERM has ended. */
const TERMINATED = 143
/** How much longer than its own limits a stop may take, before the process ends nevertheless. */
const STOP_MARGIN_MS = 5_000
/** How long a program has to begin its own stop, if SIGTERM is repeated after its `once` listener has run. */
const OWN_STOP_MS = 5_000

/** A runtime or a worker. */
interface Stoppable {
  /** If a stop has begun, this only waits for its end. */
  stop(): Promise<void>
  readonly hasStopBegun: boolean
}

/** Stops a runtime or a worker, and never rejects. */
type Stop = (() => Promise<unknown>) & { readonly beginGracePeriod?: () => void }

interface Sigterm {
  readonly stops: Set<Stop>
  /** Removes the listeners. It is undefined while there are none. */
  stopListening: (() => void) | undefined
}

/** The copies of Perdure share one listener. Otherwise each would take the other's for that of the program. */
const sigterm = sharedByCopies<Sigterm>('sigterm', { stops: new Set(), stopListening: undefined })

/**
 * Stops a runtime or a worker at a SIGTERM that would end the process. Returns a function that undoes this.
 * @param stopMsMax how long a stop with the default grace period may take
 * @param beginGracePeriod for a runtime, which stops only after the workers: lets it begin no activity meanwhile
 */
export function stopAtSigterm(
  running: Stoppable,
  stopMsMax: number,
  beginGracePeriod?: () => void,
): () => void {
  const stopInTime = () =>
    new Promise(resolve => {
      // The stop's own limits do not pass if a test has left its fake timers installed. But a stop that the program has
      // begun may have any grace period, so that one gets no limit here.
      if (!running.hasStopBegun) setRealTimeout(resolve, Math.min(stopMsMax + STOP_MARGIN_MS, 2 ** 31 - 1))
      running.stop().then(resolve, resolve)
    })
  const stop = Object.assign(stopInTime, { beginGracePeriod })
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
 *
 * A program that listens with `once` also leaves the next signal to this listener, and `npm start` often delivers the
 * signal twice. That program may close its server before it calls `stop` with its grace period, so it gets time for
 * that.
 */
function listen(): () => void {
  // A listener from `prependOnceListener` runs even earlier, and is already removed when this one counts the listeners.
  let isJustRemoved = false
  let hasOnceListenerRun = false
  const onSigterm = () => {
    hasOnceListenerRun ||= isJustRemoved || process.rawListeners('SIGTERM').some(raw => 'listener' in raw)
    if (process.listenerCount('SIGTERM') > 1) return void process.off('SIGTERM', onSigterm)
    if (isJustRemoved) return
    if (hasOnceListenerRun) setRealTimeout(stopAndExit, OWN_STOP_MS).unref()
    else void stopAndExit()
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
  // The workers stop first, because they may report their results to a runtime of this process.
  const { workers = [], runtimes = [] } = Object.groupBy(sigterm.stops, stop =>
    stop.beginGracePeriod ? 'runtimes' : 'workers',
  )
  if (workers.length > 0) for (const stop of runtimes) stop.beginGracePeriod?.()
  for (const stops of [workers, runtimes]) await Promise.all(stops.map(stop => stop()))
  sigterm.stopListening?.()
  process.off('SIGTERM', ignore)
  // The signal now ends the process, as its supervisor expects. Only the first process of a container outlives it.
  process.kill(process.pid, 'SIGTERM')
  process.exit(TERMINATED)
}
