/** Limits how many tasks run at the same time. The others begin in the order of their calls. */
import { onAbort } from './listeners.ts'

/** A task whose signal aborts while it waits does not begin, and its call rejects with the signal's reason. */
export function limitConcurrency(
  max: number,
): <Result>(task: () => Promise<Result>, signal?: AbortSignal) => Promise<Result> {
  const waiting = new Set<() => void>()
  let running = 0
  async function takeSlot(signal: AbortSignal | undefined): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    waiting.add(resolve)
    await promise.finally(signal && onAbort(signal, () => waiting.delete(resolve) && reject(signal.reason)))
  }
  return async (task, signal) => {
    signal?.throwIfAborted()
    if (running < max) running++
    else await takeSlot(signal)
    try {
      return await task()
    } finally {
      // A waiting task takes over this task's slot, so `running` falls only if no task waits.
      const [begin] = waiting
      if (begin === undefined) running--
      else {
        waiting.delete(begin)
        begin()
      }
    }
  }
}
