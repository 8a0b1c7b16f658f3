/** Polls for an asynchronous condition. */
import { setTimeout as delay } from 'node:timers/promises'
import { TIMEOUT_MS } from './timeouts.js'

/** The polling interval backs off, to leave CPU for the work that is awaited. */
const LOOK_MS = { first: 2, last: 40, factor: 1.2 }
const COSTLY_LOOK_MS = { first: 20, last: 250, factor: 1.6 }

/**
 * Calls `look` until it returns something other than undefined, and resolves with that. An error counts as undefined,
 * since a server may be down or a leader not yet elected.
 *
 * @param seen returns context for the failure message.
 */
export async function until<T extends object | string | number | bigint | true | null>(
  look: () => Promise<T | undefined> | T | undefined,
  seen?: () => string,
  { first, last, factor } = LOOK_MS,
): Promise<T> {
  const end = performance.now() + TIMEOUT_MS
  for (let pauseMs = first; ; pauseMs = Math.min(last, pauseMs * factor)) {
    let cause: unknown
    try {
      const found = await look()
      if (found !== undefined) return found
    } catch (error) {
      cause = error
    }
    if (performance.now() > end) {
      const instead = seen === undefined ? '' : `\nlast seen:\n${seen()}`
      throw new Error(`the awaited condition did not hold in time: ${look.toString()}${instead}`, { cause })
    }
    await delay(pauseMs)
  }
}

/** Like `until`, with longer pauses. For a look that takes many requests or a process, and a condition that stays true. */
export const untilCostly: typeof until = (look, seen) => until(look, seen, COSTLY_LOOK_MS)

/** Awaits a promise, and fails instead of hanging if it never settles. */
export async function ended<T>(promise: Promise<T>): Promise<T> {
  let hasSettled: true | undefined
  const settled = () => {
    hasSettled = true
  }
  promise.then(settled, settled)
  await until(() => hasSettled)
  return await promise
}
