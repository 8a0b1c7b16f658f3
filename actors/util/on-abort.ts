/**
 * Listeners for an AbortSignal. One signal may end thousands of waits; they share one event listener, since Node warns about a leak from the eleventh on.
 *
 * Invariant: when the last listener is removed, nothing remains on the signal.
 */
import { ListenerList } from './listener-list.js'

interface Waiting {
  readonly listeners: ListenerList<() => void>
  readonly notify: () => void
}

const waitingBy = new WeakMap<AbortSignal, Waiting>()

/** Calls the listener once when the signal aborts, not if it has aborted already. Returns a function that removes it. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  const { listeners, notify } = waitingBy.get(signal) ?? begin(signal)
  const leave = listeners.add(listener)
  return () => {
    leave()
    if (listeners.size > 0 || waitingBy.get(signal)?.listeners !== listeners) return
    waitingBy.delete(signal)
    signal.removeEventListener('abort', notify)
  }
}

function begin(signal: AbortSignal): Waiting {
  const listeners = new ListenerList<() => void>()
  const notify = () => {
    waitingBy.delete(signal)
    for (const listener of listeners.all()) listener()
  }
  const waiting = { listeners, notify }
  waitingBy.set(signal, waiting)
  signal.addEventListener('abort', notify, { once: true })
  return waiting
}
